use super::*;
use crate::seeds;

const SECOND: Duration = Duration::from_secs(1);

const MS: Duration = Duration::from_millis(1);

/// A mesh in which everybody knows everybody.
fn settled(count: usize, seed: u64) -> SwimWorld {
    let mut world = SwimWorld::new(count, NetworkConditions::default(), seed);
    world.run_until(3 * SECOND);
    assert!((0..count).all(|n| world.living(n) == count - 1), "{count} peers do not know each other (seed {seed})");
    world
}

fn run_for(world: &mut SwimWorld, time: Duration) {
    world.run_until(world.now() + time);
}

/// How many see `of` so.
fn seeing(world: &SwimWorld, of: usize, health: Health) -> usize {
    world.observers(of, |seen| seen == Some(health))
}

#[test]
fn the_same_seed_gives_the_same_run_and_another_seed_another() {
    let run = |seed| {
        let mut world = SwimWorld::new(30, NetworkConditions { lost_per_mille: 20, ..Default::default() }, seed);
        world.run_until(5 * SECOND);
        world.delay(3, 100 * MS..700 * MS);
        world.run_until(10 * SECOND);
        world.kill(7);
        world.pause(8);
        world.run_until(30 * SECOND);
        world.resume(8);
        world.run_until(40 * SECOND);
        world.trace()
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

/// Deaths were found by probes at random alone: of five peers one in sixteen
/// was suspected after more than three seconds, of a hundred some after nine.
#[test]
fn a_death_is_suspected_within_three_seconds_and_known_to_all_within_ten() {
    for (count, seeds, deaths) in [(2, 10, 1), (3, 20, 1), (5, 40, 1), (10, 20, 2), (50, 1, 5), (100, 1, 3)] {
        for seed in 0..seeds {
            let mut world = settled(count, seed);
            for victim in (0..deaths).map(|n| n * 7 % count) {
                let moment = world.random.time_below(SECOND);
                run_for(&mut world, moment);
                let living = (0..count).filter(|n| !world.hosts[*n].dead).count() - 1;
                world.kill(victim);
                run_for(&mut world, 3 * SECOND);
                assert!(seeing(&world, victim, Health::Alive) < living, "nobody of {count} suspects it (seed {seed})");
                run_for(&mut world, 7 * SECOND);
                assert_eq!(seeing(&world, victim, Health::Dead), living, "of {count} (seed {seed})");
            }
            for n in (0..count).filter(|n| !world.hosts[*n].dead) {
                assert_eq!(world.incarnation(n), 1, "nobody else of {count} was held to be dead (seed {seed})");
            }
        }
    }
}

#[test]
fn those_who_die_together_are_found_out_together() {
    for seed in seeds::any(0..5) {
        let mut world = settled(20, seed);
        (0..8).for_each(|n| world.kill(n));
        run_for(&mut world, 16 * SECOND);
        for n in 0..20 {
            assert_eq!(seeing(&world, n, Health::Dead), if n < 8 { 12 } else { 0 }, "peer {n} (seed {seed})");
        }
    }
}

#[test]
fn one_that_answers_late_is_not_declared_dead_and_hardly_suspected() {
    for (count, late, seeds) in [(5, 1, 2), (5, 2, 2), (30, 1, 1)] {
        for seed in seeds::any(0..seeds) {
            let mut world = settled(count, seed);
            (1..=late).for_each(|n| world.delay(n, 300 * MS..800 * MS));
            let mut suspected = 0;
            for _ in 0..600 {
                run_for(&mut world, SECOND);
                suspected += (0..count).filter(|n| seeing(&world, *n, Health::Suspected) > 0).count();
            }
            assert!(suspected <= 6, "for {suspected} of 600 s (of {count}, seed {seed})");
            for n in 0..count {
                assert_eq!(
                    (world.incarnation(n), seeing(&world, n, Health::Dead)),
                    (1, 0),
                    "{n} of {count} (seed {seed})"
                );
            }
        }
    }
}

/// It is suspected again and again, and objects each time.
#[test]
fn one_that_answers_later_than_anybody_waits_is_not_declared_dead() {
    for seed in seeds::any(0..3) {
        let mut world = settled(5, seed);
        world.delay(1, 1200 * MS..1600 * MS);
        run_for(&mut world, 300 * SECOND);
        assert!((0..5).all(|n| world.incarnation(n) == 1), "seed {seed}");
        world.delay(1, Duration::ZERO..Duration::ZERO);
        run_for(&mut world, 10 * SECOND);
        assert_eq!(seeing(&world, 1, Health::Alive), 4, "seed {seed}");
    }
}

#[test]
fn one_that_stood_still_comes_back_as_a_later_incarnation_and_blames_nobody() {
    for (count, seeds) in [(2, 5), (5, 10), (30, 2)] {
        for seed in seeds::any(0..seeds) {
            let mut world = settled(count, seed);
            world.pause(1);
            run_for(&mut world, 30 * SECOND);
            assert_eq!(seeing(&world, 1, Health::Dead), count - 1, "of {count} (seed {seed})");
            world.resume(1);
            run_for(&mut world, 20 * SECOND);
            assert!(world.incarnation(1) > 1);
            for n in 0..count {
                assert_eq!(seeing(&world, n, Health::Alive), count - 1, "{n} of {count} (seed {seed})");
                assert!(n == 1 || world.incarnation(n) == 1, "{n} of {count} was held to be dead (seed {seed})");
            }
        }
    }
}

/// Two seconds are too few to be declared dead.
#[test]
fn one_that_stood_still_for_a_moment_stays_the_same() {
    for seed in 0..10 {
        let mut world = settled(5, seed);
        world.pause(1);
        run_for(&mut world, 2 * SECOND);
        world.resume(1);
        run_for(&mut world, 10 * SECOND);
        for n in 0..5 {
            assert_eq!((world.incarnation(n), seeing(&world, n, Health::Alive)), (1, 4), "{n} (seed {seed})");
        }
    }
}

#[test]
fn five_packets_in_a_hundred_lost_kill_nobody() {
    for seed in seeds::any(0..3) {
        let network = NetworkConditions { lost_per_mille: 50, ..Default::default() };
        let mut world = SwimWorld::new(20, network, seed);
        world.run_until(120 * SECOND);
        for n in 0..20 {
            assert_eq!(seeing(&world, n, Health::Dead), 0, "peer {n}, seed {seed}");
        }
    }
}
