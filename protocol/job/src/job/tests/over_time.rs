//! What depends on the time: races, pauses, and tasks that kill their peers. And adoption.

use shoal_types::{ChunkId, JobWait};

use super::*;

/// A job of one stage whose owner tells the time.
struct Timed {
    job: Job,
    running: Running,
    now_ms: u64,
}

impl Timed {
    fn new(tasks: u32, peers: &[(u8, u32)]) -> Self {
        let plan = JobPlan { stages: vec![stage(tasks, 1, vec![])], ..plan() };
        let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), |_, _| vec![]).unwrap();
        job.set_time(Duration::ZERO);
        let mut timed = Self { job, running: vec![], now_ms: 0 };
        timed.handle(up(peers));
        timed
    }

    fn handle(&mut self, event: Event) -> Vec<Action> {
        apply(&mut self.running, self.job.handle(event))
    }

    fn pass(&mut self, ms: u64) {
        self.now_ms += ms;
        self.job.set_time(Duration::from_millis(self.now_ms));
        apply(&mut self.running, self.job.tick());
    }

    fn finish_on(&mut self, n: u8) -> Vec<Action> {
        let at = self.running.iter().position(|(_, on, _)| *on == peer(n)).unwrap();
        finish(&mut self.job, &mut self.running, at)
    }

    /// Kills the peer of the first running task.
    fn kill(&mut self) -> Option<Error> {
        let dead = self.running[0].1;
        self.running.retain(|(_, on, _)| *on != dead);
        failed(&self.handle(Event::PeerLost { peer: dead })).cloned()
    }

    fn fail(&mut self, error: Error) -> Option<Error> {
        let (output, peer, _) = self.running.remove(0);
        failed(&self.handle(Event::Failed { output, peer, error })).cloned()
    }
}

const FIVE: [(u8, u32); 5] = [(1, 1), (2, 1), (3, 1), (4, 1), (5, 1)];

#[test]
fn a_slow_task_is_raced_only_where_that_is_allowed_and_the_loser_is_stopped() {
    let mut timed = Timed::new(3, &FIVE[..3]);
    timed.pass(1_000);
    timed.finish_on(1);
    timed.finish_on(2);
    timed.pass(600);
    assert_eq!(timed.running.len(), 1);
    timed.job.allow_races();
    timed.pass(1);
    let [(slow, _, _), (rival, on, _)] = timed.running[..] else { panic!("{:?}", timed.running) };
    assert!(slow.task == rival.task && on != peer(3));
    timed.pass(1_000);
    assert!(answered(&finish(&mut timed.job, &mut timed.running, 1)));
    assert_eq!((timed.running.len(), timed.job.progress()[0].reruns), (0, 0));
}

#[test]
fn a_peer_that_lost_a_race_gets_no_tasks_while_another_can_run_them() {
    let mut timed = Timed::new(2, &FIVE[..2]);
    timed.job.allow_races();
    timed.pass(1_000);
    timed.finish_on(1);
    timed.pass(600);
    timed.pass(1_000);
    let Some(Action::Answered(pins)) = timed.finish_on(1).pop() else { panic!("no answer") };
    for pin in pins {
        timed.handle(Event::AnswerLost { output: pin.output });
    }
    assert_eq!(timed.running.iter().map(|(_, on, _)| *on).collect::<Vec<_>>(), [peer(1)]);
    timed.kill();
    assert_eq!(timed.running[0].1, peer(2));
}

#[test]
fn a_task_that_kills_peers_at_the_same_point_fails_its_job_by_name() {
    for (ran_ms, deaths) in [(5, 2), (60_000, 3)] {
        let mut timed = Timed::new(1, &FIVE);
        for _ in 1..deaths {
            timed.pass(ran_ms);
            assert_eq!(timed.kill(), None);
            assert_eq!(timed.running.len(), 0, "the next peer may have died with this one");
            timed.pass(250);
        }
        timed.pass(ran_ms + 20);
        let error = timed.kill().unwrap();
        assert!(matches!(&error, Error::Invalid { what, .. } if what.starts_with("task 0.0 ")), "{error}");
    }
}

#[test]
fn a_task_under_peers_that_die_at_random_has_four_attempts() {
    let mut timed = Timed::new(1, &FIVE);
    for (n, ran_ms) in [1_000, 7_000, 3_000, 20_000].into_iter().enumerate() {
        timed.pass(ran_ms);
        assert_eq!(timed.kill().is_some(), n == 3, "death {n}");
        timed.pass(250);
    }
}

#[test]
fn no_task_is_blamed_early_once_an_idle_peer_has_died_or_a_link_has_broken_or_for_a_peer_that_left() {
    let mut timed = Timed::new(1, &FIVE);
    timed.handle(Event::PeerLost { peer: peer(5) });
    for _ in 0..2 {
        assert_eq!(timed.kill(), None);
        timed.pass(250);
    }
    let mut timed = Timed::new(1, &FIVE);
    timed.kill();
    timed.pass(250);
    timed.job.doubt_deaths();
    assert_eq!(timed.kill(), None);
    let mut timed = Timed::new(1, &FIVE);
    for _ in 0..4 {
        let (_, on, _) = timed.running.remove(0);
        assert_eq!(failed(&apply(&mut timed.running, timed.job.peer_left(on))), None);
    }
}

#[test]
fn a_job_waits_to_learn_whether_unreachable_peers_have_died_before_it_blames_a_task() {
    let lose_two = || {
        let mut timed = Timed::new(1, &FIVE);
        let lost = [(); 2].map(|()| {
            let (_, on, _) = timed.running.remove(0);
            assert_eq!(failed(&timed.job.peer_unreachable(on)), None);
            timed.pass(250);
            on
        });
        assert_eq!(failed(&timed.job.confirm_death(lost[0])), None);
        timed.pass(5_000);
        assert_eq!(timed.running.len(), 0, "it might kill a third peer");
        assert_eq!((timed.job.suspects().len(), timed.job.unconfirmed_suspects().len()), (1, 1));
        (timed, lost[1])
    };
    let (mut timed, second) = lose_two();
    assert!(failed(&timed.job.confirm_death(second)).unwrap().to_string().contains("takes down"));
    let (mut timed, second) = lose_two();
    apply(&mut timed.running, timed.job.refute_death(second));
    assert_eq!(timed.running.len(), 1);
    let (mut timed, _) = lose_two();
    timed.pass(10_000);
    assert_eq!(timed.running.len(), 1, "nobody has told");
}

#[test]
fn broken_links_cost_a_task_none_of_its_four_attempts_but_are_bounded() {
    let mut timed = Timed::new(1, &FIVE);
    for n in 0..=16 {
        let (_, on, _) = timed.running.remove(0);
        assert_eq!(failed(&timed.job.peer_unreachable(on)).is_some(), n == 16, "loss {n}");
        apply(&mut timed.running, timed.job.refute_death(on));
        timed.handle(up(&FIVE));
        timed.pass(250);
    }
}

#[test]
fn a_task_that_has_killed_a_coordinator_is_a_suspect_to_the_next() {
    let first = Timed::new(1, &FIVE);
    let mut next = Timed::new(1, &[]);
    assert_eq!(next.job.inherit_suspects(&first.job.running_on(first.running[0].1)), []);
    assert_eq!(next.job.suspects().len(), 1);
    next.handle(up(&FIVE[1..]));
    assert!(next.kill().is_some());
}

#[test]
fn a_patient_job_waits_for_a_lost_chunk_and_says_so() {
    let chunk = ChunkId::from_bytes([7; 32]);
    let mut timed = Timed::new(1, &FIVE[..1]);
    timed.job.set_patience(FailureTolerance::Endless);
    for _ in 0..2_000 {
        assert_eq!(timed.fail(Error::ChunkLost { chunk }), None);
        assert!(matches!(timed.job.waits()[..], [JobWait::Chunk { chunk: named, .. }] if named == chunk));
        timed.pass(2_000);
    }
    assert!(timed.running[0].0.attempt < 1_000);
    assert!(timed.fail(Error::invalid("division by zero", "")).is_some());
}

#[test]
fn adopted_attempts_are_not_run_again_and_their_consumers_pin_them() {
    let output = |partition| {
        let task = TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(0), partition };
        OutputId { task, attempt: 7 }
    };
    let (mut job, mut running) = (job(|_, _| vec![]), vec![]);
    for partition in [0, 1] {
        assert_eq!(job.adopt_finished(output(partition), peer(1), TaskReport::default()).len(), 1);
    }
    assert_eq!(job.adopt_finished(output(9), peer(1), TaskReport::default()), []);
    assert_eq!(job.adopt_running(output(1), peer(2)), []);
    assert_eq!(job.adopt_running(output(2), peer(2)).len(), 1);
    apply(&mut running, job.handle(up(&[(1, 4), (2, 4)])));
    assert_eq!(running.iter().map(|(output, ..)| output.task.partition).collect::<Vec<_>>(), [3]);
    running.push((output(2), peer(2), vec![]));
    finish(&mut job, &mut running, 0);
    finish(&mut job, &mut running, 0);
    assert_eq!(running[0].2[0].iter().map(|pin| pin.output.attempt).collect::<Vec<_>>(), [7, 7, 7, 0]);
}

#[test]
fn a_hundred_thousand_tasks_are_scheduled_in_linear_time() {
    let mut timed = Timed::new(100_000, &FIVE);
    while !answered(&finish(&mut timed.job, &mut timed.running, 0)) {}
    assert_eq!(timed.job.progress()[0].done, 100_000);
}
