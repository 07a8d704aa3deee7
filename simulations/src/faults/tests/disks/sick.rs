//! A member whose disk is sick does no more harm than a dead one, and recovers with its disk.

use shoal_types::RoleChange;

use super::*;
use crate::faults::{Direction, Partition};
use crate::invariants::{self, Moment};
use crate::scenario::Share;

const SICK: u32 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sickness {
    ReadOnly,
    ChunksReadOnly,
    Full,
    Hanging,
}

const ALL: [Sickness; 4] = [Sickness::ReadOnly, Sickness::ChunksReadOnly, Sickness::Full, Sickness::Hanging];

fn set(trial: &Trial, host: u32, sickness: Sickness, is_sick: bool) {
    let disk = trial.world.state().hosts[host as usize].disk.clone();
    match sickness {
        Sickness::ReadOnly => disk.set_read_only(is_sick),
        Sickness::ChunksReadOnly => disk.set_chunks_read_only(is_sick),
        Sickness::Full => disk.set_free_bytes(is_sick.then_some(0)),
        Sickness::Hanging if is_sick => trial.world.hang_disk(HostId(host)),
        Sickness::Hanging => trial.world.resume_disk(HostId(host)),
    }
}

#[test]
fn a_mesh_with_a_sick_disk_takes_puts_and_a_newcomer_and_the_member_recovers_without_a_restart() {
    for sickness in ALL {
        trial_of(Scenario { peers: 4, latecomers: 1, ..scenario() }, |trial| async move {
            let incarnations = trial.world.state().hosts[SICK as usize].incarnations;
            set(&trial, SICK, sickness, true);
            put_some(&trial, 20_000..20_003).await;
            assert!(copies_of_each(&trial).iter().all(|copies| *copies >= 2), "{sickness:?}");
            for host in [0, SICK] {
                let found = checkup(&trial, host).await;
                assert!(
                    !found.is_full() && disk_of(&found, trial.id(SICK)) != DiskState::Fine,
                    "{sickness:?}: {found:?}"
                );
            }

            trial.strike(Join { within: Span(ms(1)) }, &[3], None);
            trial.seconds(45).await;
            for host in [0, SICK] {
                let layout = trial.peer(host).layout().unwrap();
                assert!(!layout.is_joint() && layout.members.len() == 4, "{sickness:?} at {host}: {layout:?}");
            }
            assert!(copies_of_each(&trial).iter().all(|copies| *copies >= 3), "{sickness:?}");
            assert_eq!(trial.put(SICK, "t/small", 10).await.0, Ok(()), "{sickness:?}");
            // A simulated hang also holds up the hashing of chunks. Real processes cover that case.
            if sickness != Sickness::Hanging {
                assert_eq!(trial.get(SICK, "t/20000").await.0.map(|bytes| bytes.len()), Ok(20_000), "{sickness:?}");
                assert_eq!(trial.put(SICK, "t/entered", 20_050).await.0, Ok(()), "{sickness:?}");
            }

            set(&trial, SICK, sickness, false);
            trial.seconds(45).await;
            let after = checkup(&trial, 0).await;
            assert!(after.is_full(), "{sickness:?}: {after:?}");
            assert!(copies_of_each(&trial).iter().all(|copies| *copies == 3), "{sickness:?}");
            assert_eq!(trial.world.state().hosts[SICK as usize].incarnations, incarnations, "{sickness:?}");
            trial.strike(Crash { by: Death::Kill, within_changes: 0 }, &[2], None);
            assert_eq!(trial.put(0, "t/voted", 10).await.0, Ok(()), "{sickness:?}: the quorum needs its vote");
        });
    }
}

#[test]
fn a_sick_member_restarts_with_the_layout_that_it_has_stored_and_catches_up() {
    for sickness in ALL {
        trial_of(Scenario { peers: 4, latecomers: 1, ..scenario() }, |trial| async move {
            let mut same_owners = invariants::all().into_iter().find(|found| found.name() == "same-owners").unwrap();
            let version = |host| trial.peer(host).layout().unwrap().version;
            let first = version(SICK);
            same_owners.check(&trial.world, Moment::Tick);

            set(&trial, SICK, sickness, true);
            trial.strike(Join { within: Span(ms(1)) }, &[3], None);
            trial.seconds(60).await;
            let store = trial.world.state().hosts[SICK as usize].running.as_ref().unwrap().store.clone();
            let latest = version(SICK);
            let stored = match sickness {
                Sickness::ReadOnly | Sickness::Hanging => first,
                Sickness::ChunksReadOnly => latest,
                // It stores the layouts that fit into the last page of its log.
                Sickness::Full => shoal_runtime::remembered_layout(&*store).unwrap().unwrap().version,
            };
            drop(store);
            assert!(latest > first, "{sickness:?}");
            assert_eq!(trial.peer(SICK).is_layout_unstored(), stored < latest, "{sickness:?}");
            same_owners.check(&trial.world, Moment::Tick);
            assert_eq!(trial.put(SICK, "t/small", 10).await.0, Ok(()), "{sickness:?}");

            // The partition keeps it from learning the layout again at once.
            trial.strike(Partition { direction: Direction::Both, links: Share(1.0) }, &[SICK], Some(30));
            trial.world.crash(HostId(SICK), Death::Power);
            set(&trial, SICK, sickness, false);
            trial.world.start(HostId(SICK));
            trial.seconds(1).await;
            assert_eq!(version(SICK), stored, "{sickness:?}");
            same_owners.check(&trial.world, Moment::Tick);

            trial.seconds(90).await;
            assert_eq!(version(SICK), version(0), "{sickness:?}");
            assert_eq!(trial.get(SICK, "t/small").await.0.map(|bytes| bytes.len()), Ok(10), "{sickness:?}");
            assert!(checkup(&trial, 0).await.is_full(), "{sickness:?}");
        });
    }
}

#[test]
fn a_member_leaves_beside_a_sick_disk_and_every_chunk_keeps_three_replicas() {
    for sickness in ALL {
        trial(|trial| async move {
            set(&trial, SICK, sickness, true);
            let leaver = trial.peer(4);
            let id = leaver.id();
            let leave = RoleChange { leaves: Some(true), ..RoleChange::default() };
            trial.world.hold(HostId(4));
            trial.ask(async move { leaver.change_role(id, leave).await }).await.0.unwrap();
            trial.seconds(60).await;
            assert!(!trial.peer(0).layout().unwrap().involves(id) && !trial.is_up(4), "{sickness:?}");
            assert_eq!(checkup(&trial, 0).await.copies_missing, 0, "{sickness:?}");
        });
    }
}

#[test]
fn a_put_is_never_acknowledged_with_one_replica() {
    trial_of(Scenario { peers: 3, ..scenario() }, |trial| async move {
        set(&trial, 1, Sickness::ChunksReadOnly, true);
        set(&trial, 2, Sickness::ChunksReadOnly, true);
        for moment in ["before the disks are reported", "afterwards"] {
            let (put, _) = trial.put(0, "t/alone", 20_000).await;
            assert!(matches!(put, Err(Error::DiskFailed { .. })), "{moment}: {put:?}");
            trial.seconds(6).await;
        }
    });
}
