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

/// Runs a scan of eight tasks on four peers, in an order that follows from the seed. A task reads its file unless its
/// peer has run it before, and `caches` are kept. Returns the tasks that have read, and the homes.
fn scan(seed: usize, homes: &Option<ScanHomes>, caches: &mut BTreeSet<(u32, PeerId)>) -> (usize, Option<ScanHomes>) {
    let (mut plan, mut running, mut read) = (JobPlan { stages: vec![stage(8, 1, vec![])], ..plan() }, vec![], 0);
    plan.stages[0].chunks = vec![vec![ChunkId::from_bytes([1; 32])]; 8];
    let holders = |_, partition: usize| vec![peer(1 + partition as u8 % 3)];
    let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), holders).unwrap();
    job.set_time(Duration::from_secs(5));
    if let Some(ScanHomes::At(homes)) = homes {
        job.return_to_homes(StageId(0), homes);
    }
    apply(&mut running, job.handle(up(&[(1, 1), (2, 1), (3, 1), (4, 1)])));
    while !running.is_empty() {
        let (output, peer, _) = running.remove(seed % running.len());
        let reads = caches.insert((output.task.partition, peer));
        read += usize::from(reads);
        let report = TaskReport { elapsed_ms: 10, scanned_local_bytes: reads.into(), ..TaskReport::default() };
        apply(&mut running, job.handle(Event::Finished { output, peer, report }));
    }
    (read, job.homes(StageId(0)))
}

#[test]
fn a_repeated_scan_reads_nothing_in_whatever_order_its_tasks_end() {
    let mut caches = BTreeSet::new();
    let (read, homes) = scan(0, &None, &mut caches);
    assert!(read == 8 && homes.is_some());
    for seed in 0..12 {
        assert_eq!(scan(seed, &homes, &mut caches), (0, homes.clone()), "{seed}");
    }
    assert_eq!(scan(0, &homes, &mut BTreeSet::new()).1, Some(ScanHomes::Uncached));
}

#[test]
fn an_uneven_share_is_not_repeated() {
    assert_eq!(scan(11, &None, &mut BTreeSet::new()).1, None);
}
