//! Members finish what guests lose or fail. Peer 1 is the member.

use super::*;

/// A job whose tasks all prefer the guest 2, and run there.
fn on_a_guest(member_slots: u32) -> (Job, Running) {
    let (mut job, mut running) = (job(|_, _| vec![peer(2)]), vec![]);
    job.set_time(Duration::ZERO);
    (2..=3).for_each(|guest| job.set_guest(peer(guest), true));
    apply(&mut running, job.handle(up(&[(1, member_slots), (2, 4)])));
    (job, running)
}

fn fail_first(job: &mut Job, running: &mut Running, error: &Error) -> Option<Error> {
    let (output, peer, _) = running.remove(0);
    failed(&apply(running, job.handle(Event::Failed { output, peer, error: error.clone() }))).cloned()
}

#[test]
fn a_task_that_fails_on_a_guest_fails_its_job_only_if_it_fails_on_a_member() {
    let (mut job, mut running) = on_a_guest(1);
    job.allow_races();
    let error = Error::invalid("the row group is too large for this peer", "");
    for _ in 0..4 {
        assert_eq!(fail_first(&mut job, &mut running, &error), None);
    }
    assert!(matches!(running[..], [(_, on, _)] if on == peer(1)), "{running:?}");
    assert_eq!(fail_first(&mut job, &mut running, &error), Some(error));
}

#[test]
fn a_guest_with_a_full_disk_fails_no_job() {
    let (mut job, mut running) = on_a_guest(1);
    let error = Error::DiskFull { peer: peer(2), free_bytes: 0, needed_bytes: 1 };
    for _ in 0..4 {
        assert_eq!(fail_first(&mut job, &mut running, &error), None);
    }
    while !answered(&finish(&mut job, &mut running, 0)) {
        assert!(running.iter().all(|(_, on, _)| *on == peer(1)), "{running:?}");
    }
}

#[test]
fn a_failure_on_a_guest_counts_if_it_is_a_programs_or_no_member_takes_tasks() {
    let error = Error::invalid("it failed", "");
    let (mut program, mut running) = on_a_guest(1);
    assert!(fail_first(&mut program, &mut running, &error).is_some());
    let (mut query, mut running) = on_a_guest(0);
    query.allow_races();
    assert!(fail_first(&mut query, &mut running, &error).is_some());
}

#[test]
fn guests_take_the_lost_tasks_that_members_have_no_slots_for_and_all_once_the_members_are_gone() {
    let (mut job, _) = on_a_guest(1);
    let mut running = vec![];
    // The member takes one task at the first loss, and one is reserved at the second.
    for on_the_guest in [3, 2, 2] {
        job.peer_left(peer(2));
        running.clear();
        apply(&mut running, job.handle(up(&[(2, 4)])));
        assert_eq!(running.len(), on_the_guest);
    }
    apply(&mut running, job.peer_left(peer(1)));
    assert_eq!(running.len(), 4);
}

#[test]
fn a_job_ends_though_no_output_of_a_guest_can_ever_be_read() {
    let (mut job, mut running) = on_a_guest(1);
    job.config.losses_max = 1;
    for _ in 0..100 {
        match running[0].2.concat().into_iter().find(|pin| pin.holder == peer(2)) {
            Some(InputPin { output, holder }) => {
                assert_eq!(fail_first(&mut job, &mut running, &Error::OutputLost { output, holder }), None);
            }
            None if answered(&finish(&mut job, &mut running, 0)) => return,
            None => {}
        }
    }
    panic!("the job does not end");
}
