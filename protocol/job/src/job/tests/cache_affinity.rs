use shoal_types::ChunkId;

use super::*;

/// Returns a scan of four tasks on two peers, of which the first has finished its two like this.
fn half_scanned(elapsed_ms: u64, scanned_local_bytes: u64) -> (Job, Running) {
    let (mut plan, mut running) = (plan(), vec![]);
    plan.stages[0].chunks = vec![vec![ChunkId::from_bytes([1; 32])]; 4];
    let mut job =
        Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), |_, _| vec![peer(1), peer(2)]).unwrap();
    job.set_time(Duration::from_secs(5));
    apply(&mut running, job.handle(up(&[(1, 1), (2, 1)])));
    for _ in 0..2 {
        let (output, peer, _) = running.remove(running.iter().position(|(_, on, _)| *on == peer(1)).unwrap());
        let report = TaskReport { elapsed_ms, scanned_local_bytes, ..TaskReport::default() };
        apply(&mut running, job.handle(Event::Finished { output, peer, report }));
    }
    (job, running)
}

fn places(running: &Running) -> Vec<(u32, PeerId)> {
    running.iter().map(|(output, on, _)| (output.task.partition, *on)).collect()
}

#[test]
fn a_short_task_of_a_cached_scan_waits_for_its_peer() {
    let (mut job, mut running) = half_scanned(20, 0);
    assert_eq!(places(&running), [(2, peer(2))]);
    finish(&mut job, &mut running, 0);
    assert_eq!(places(&running), [(3, peer(2))]);
}

#[test]
fn an_idle_peer_takes_a_task_that_is_long_or_reads_its_files_anyway() {
    for (elapsed_ms, bytes) in [(20, 1_000), (300, 0)] {
        assert_eq!(places(&half_scanned(elapsed_ms, bytes).1), [(2, peer(2)), (3, peer(1))]);
    }
}

#[test]
fn no_task_waits_for_a_peer_that_hangs_or_is_lost() {
    let (mut job, mut running) = half_scanned(20, 0);
    job.set_time(Duration::from_millis(5_200));
    apply(&mut running, job.tick());
    assert_eq!(places(&running), [(2, peer(2)), (3, peer(1))]);

    let (mut job, mut running) = half_scanned(20, 0);
    apply(&mut running, job.handle(Event::PeerLost { peer: peer(2) }));
    assert!(running.iter().any(|(_, on, _)| *on == peer(1)), "{running:?}");
}
