use shoal_types::RemoteFile;

use super::*;

/// Returns a stage of so many tasks on two peers with one slot each, after the first has taken so long.
fn begun(tasks: u32, elapsed_ms: u64) -> (Job, Running) {
    let (plan, mut running) = (JobPlan { stages: vec![stage(tasks, 1, vec![])], ..plan() }, vec![]);
    let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), |_, _| vec![]).unwrap();
    job.allow_queues();
    apply(&mut running, job.handle(up(&[(1, 1), (2, 1)])));
    assert_eq!(running.len(), 2, "nothing is known of its tasks");
    let (output, peer, _) = running.remove(0);
    let report = TaskReport { elapsed_ms, ..TaskReport::default() };
    apply(&mut running, job.handle(Event::Finished { output, peer, report }));
    (job, running)
}

#[test]
fn the_shorter_the_tasks_the_more_of_them_wait_at_each_peer() {
    assert_eq!([0, 2, 5].map(|elapsed_ms| begun(100, elapsed_ms).1.len()), [18, 6, 2]);
}

#[test]
fn the_last_tasks_wait_for_a_free_slot() {
    assert_eq!(begun(7, 0).1.len(), 4);
}

#[test]
fn the_queue_of_a_lost_peer_runs_elsewhere() {
    let (mut job, mut running) = begun(30, 0);
    running.retain(|(_, on, _)| *on != peer(2));
    let mut actions = apply(&mut running, job.handle(Event::PeerLost { peer: peer(2) }));
    while !running.is_empty() {
        actions = finish(&mut job, &mut running, 0);
    }
    assert!(answered(&actions));
}

#[test]
fn each_slot_has_a_second_scan_of_remote_files_until_they_prove_cached() {
    for (scanned_local_bytes, expected) in [(1_000, 4), (0, 3)] {
        let (mut plan, mut running) = (JobPlan { stages: vec![stage(5, 1, vec![])], ..plan() }, vec![]);
        plan.stages[0].chunks = vec![vec![RemoteFile::unversioned("s3://b/a", 9).block_id(0)]; 5];
        let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), |_, _| vec![peer(1)]).unwrap();
        job.allow_queues();
        apply(&mut running, job.handle(up(&[(1, 2)])));
        assert_eq!(running.len(), 4);
        let (output, peer, _) = running.remove(0);
        let report = TaskReport { elapsed_ms: 50, scanned_local_bytes, ..TaskReport::default() };
        apply(&mut running, job.handle(Event::Finished { output, peer, report }));
        assert_eq!(running.len(), expected);
    }
}
