use super::*;

fn limit(job: &mut Job, by_peer: &[(u8, u32)], in_all: u32) {
    let by_peer = by_peer.iter().map(|(n, most)| (peer(*n), *most)).collect();
    job.limit_stage(StageId(0), Some(StageLimit { by_peer, in_all }));
}

#[test]
fn a_limited_stage_waits_for_a_fit_peer_and_the_next_stage_runs_anywhere() {
    let (mut job, mut running) = (job(|_, _| vec![peer(1)]), vec![]);
    limit(&mut job, &[], u32::MAX);
    apply(&mut running, job.handle(up(&[(1, 4), (2, 4)])));
    assert!(running.is_empty() && job.has_ready_tasks(StageId(0)));
    limit(&mut job, &[(2, 1)], u32::MAX);
    apply(&mut running, job.tick());
    for _ in 0..4 {
        assert_eq!((running.len(), running[0].1), (1, peer(2)));
        finish(&mut job, &mut running, 0);
    }
    assert_eq!((running.len(), running[0].1), (2, peer(1)));
}

#[test]
fn tasks_follow_their_process_rather_than_their_chunks() {
    let (mut job, mut running) = (job(|_, partition| vec![peer(1 + partition as u8 % 2)]), vec![]);
    limit(&mut job, &[(1, 4), (2, 4)], 1);
    apply(&mut running, job.handle(up(&[(1, 4), (2, 4)])));
    for _ in 0..4 {
        assert_eq!((running.len(), running[0].1), (1, peer(1)));
        finish(&mut job, &mut running, 0);
    }
}

#[test]
fn the_failures_of_a_guest_count_if_no_member_fits() {
    let mut job = job(|_, _| vec![]);
    job.set_guest(peer(2), true);
    limit(&mut job, &[(2, 1)], u32::MAX);
    job.handle(up(&[(1, 4), (2, 4)]));
    assert!(!job.is_dispensable(peer(2)));
    limit(&mut job, &[(1, 1), (2, 1)], u32::MAX);
    assert!(job.is_dispensable(peer(2)));
}
