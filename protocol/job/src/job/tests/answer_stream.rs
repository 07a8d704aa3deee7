use shoal_types::ResultOrder;

use super::*;

const LARGE: u64 = 40 << 20;

/// Returns a stage of ten tasks on two peers with one slot each.
fn begun() -> (Job, Running) {
    let (plan, mut running) = (JobPlan { stages: vec![stage(10, 1, vec![])], ..plan() }, vec![]);
    let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), |_, _| vec![]).unwrap();
    job.allow_answer_stream();
    apply(&mut running, job.handle(up(&[(1, 1), (2, 1)])));
    (job, running)
}

/// Finishes tasks until none runs, and returns their partitions.
fn drain(job: &mut Job, running: &mut Running, bytes: u64) -> Vec<u32> {
    let mut finished = Vec::new();
    while !running.is_empty() {
        let ((output, peer, _), report) = (running.remove(0), TaskReport { bytes: vec![bytes], ..Default::default() });
        apply(running, job.handle(Event::Finished { output, peer, report }));
        finished.push(output.task.partition);
    }
    finished
}

fn read(job: &mut Job, running: &mut Running) -> AnswerRun {
    let run = job.next_run().unwrap();
    apply(running, job.run_read(&run));
    run
}

#[test]
fn a_small_answer_leaves_as_a_whole() {
    let (mut job, mut running) = begun();
    assert_eq!(drain(&mut job, &mut running, 1 << 20).len(), 10);
    assert!(!job.streams_answer());
}

#[test]
fn one_output_more_than_there_are_slots_waits_for_the_reader() {
    let (mut job, mut running) = begun();
    assert_eq!(drain(&mut job, &mut running, LARGE), [0, 1, 2]);
    for partition in 0..10 {
        let run = read(&mut job, &mut running);
        assert_eq!((run.first, run.outputs.len(), run.is_last), (partition, 1, partition == 9));
        assert_eq!(drain(&mut job, &mut running, LARGE), Vec::from_iter((partition as u32 + 3..10).take(1)));
    }
}

#[test]
fn of_a_lost_peer_only_unread_outputs_are_made_again() {
    let (mut job, mut running) = begun();
    drain(&mut job, &mut running, LARGE);
    let holder = read(&mut job, &mut running).outputs[0].holder;
    drain(&mut job, &mut running, LARGE);
    let unread = job.pins(0).into_iter().skip(1).filter(|pin| pin.holder == holder);
    let unread: Vec<u32> = unread.map(|pin| pin.output.task.partition).filter(|partition| *partition < 3).collect();
    apply(&mut running, job.handle(Event::PeerLost { peer: holder }));
    assert_eq!(drain(&mut job, &mut running, LARGE), unread);
}

#[test]
fn another_reader_gets_what_was_dropped() {
    let (mut job, mut running) = begun();
    drain(&mut job, &mut running, LARGE);
    read(&mut job, &mut running);
    drain(&mut job, &mut running, LARGE);
    job.end_answer_stream();
    apply(&mut running, job.tick());
    assert_eq!(drain(&mut job, &mut running, LARGE), [0, 4, 5, 6, 7, 8, 9]);
    assert_eq!((job.streams_answer(), job.pins(0).len()), (false, 10));
}

#[test]
fn a_reader_that_asks_for_it_gets_small_outputs_in_either_order() {
    for (order, expected) in [(ResultOrder::Input, [0, 1, 2]), (ResultOrder::Completion, [1, 2, 0])] {
        let (mut job, mut running) = begun();
        job.stream_answer(order);
        finish(&mut job, &mut running, 1);
        finish(&mut job, &mut running, 1);
        let mut outputs = match order {
            ResultOrder::Input => job.next_run().map(|run| run.outputs).unwrap_or_default(),
            ResultOrder::Completion => read(&mut job, &mut running).outputs,
        };
        assert_eq!(outputs.len(), if order == ResultOrder::Input { 0 } else { 2 });
        finish(&mut job, &mut running, 0);
        outputs.extend(read(&mut job, &mut running).outputs);
        assert_eq!(Vec::from_iter(outputs.iter().map(|pin| pin.output.task.partition)), expected);
    }
}
