use super::*;

const MIB: u64 = 1 << 20;

/// Runs four producers of so many bytes each on two peers. Returns the orders after each, and the consumers that run.
fn produced(plan: &JobPlan, bytes: u64) -> (Vec<Vec<PrefetchOrder>>, Running) {
    let job = Job::new(JobId::from_bytes([1; 10]), plan, JobConfig::default(), |_, _| vec![]);
    let (mut job, mut running) = (job.unwrap(), vec![]);
    (0..3).for_each(|stage| job.allow_prefetch(StageId(stage), MIB / 2));
    apply(&mut running, job.handle(up(&[(1, 1), (2, 1)])));
    let finish_next = |_| {
        let (output, peer, _) = running.remove(0);
        let report = TaskReport { bytes: vec![bytes], ..TaskReport::default() };
        apply(&mut running, job.handle(Event::Finished { output, peer, report }));
        job.take_prefetch_orders()
    };
    ((0..4).map(finish_next).collect(), running)
}

#[test]
fn each_consumer_runs_on_the_peer_that_has_heard_of_all_its_foreign_inputs() {
    let (orders, consumers) = produced(&plan(), MIB);
    assert!(orders.iter().all(|orders| orders.len() == 1), "one for the other peer, after each producer: {orders:?}");
    assert_eq!(consumers.len(), 2);
    for (output, peer, inputs) in consumers {
        let own = orders.iter().flatten().filter(|order| order.peer == peer);
        assert!(own.clone().all(|order| order.buckets == (output.task.partition..output.task.partition + 1)));
        assert!(own.clone().all(|order| order.bucket_bytes == MIB / 2));
        let foreign = inputs[0].iter().filter(|pin| pin.holder != peer);
        assert_eq!(Vec::from_iter(own.flat_map(|order| &order.outputs)), Vec::from_iter(foreign));
    }
}

#[test]
fn small_outputs_are_announced_together_and_a_small_shuffle_not_at_all() {
    let counts = |bytes| Vec::from_iter(produced(&plan(), bytes).0.iter().map(Vec::len));
    assert_eq!(counts(MIB / 4), [0, 2, 0, 2]);
    assert_eq!(counts(MIB / 9), [0; 4]);
}

#[test]
fn a_union_of_a_shuffle_and_a_scan_is_left_at_its_chunks() {
    let mut plan = plan();
    plan.stages[1].chunks = vec![vec![], vec![shoal_types::ChunkId::of(b"rows")]];
    assert!(produced(&plan, MIB).0.iter().all(Vec::is_empty));
}
