use shoal_types::StageTraits;

use super::*;

/// A stage of 100 tasks and a reader of its first rows, on one peer with two slots.
fn search(rows: u64) -> (Job, Running) {
    let stages = vec![stage(100, 1, vec![]), stage(1, 1, vec![StageInput::Broadcast(StageId(0))])];
    let (plan, mut running) = (JobPlan { stages, ..plan() }, vec![]);
    let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), |_, _| vec![]).unwrap();
    let mut traits = StageTraits::default();
    traits.rows_wanted = Some(rows);
    job.describe_stage(StageId(0), &traits);
    apply(&mut running, job.handle(up(&[(1, 2)])));
    (job, running)
}

/// Ends the running task of a partition with so many rows, or with an error.
fn end(job: &mut Job, running: &mut Running, partition: u32, rows: Result<u64, Error>) -> Vec<Action> {
    let (output, peer, _) = running.remove(running.iter().position(|it| it.0.task.partition == partition).unwrap());
    let event = match rows {
        Ok(rows) => {
            let report = TaskReport { fingerprint: Fingerprint { rows, sum: 0 }, ..TaskReport::default() };
            Event::Finished { output, peer, report }
        }
        Err(error) => Event::Failed { output, peer, error },
    };
    apply(running, job.handle(event))
}

/// The partitions that the reader takes, if nothing else runs.
fn partitions_read(running: &Running) -> Vec<u32> {
    let [(output, _, inputs)] = &running[..] else { panic!("{running:?}") };
    assert_eq!(output.task.stage, StageId(1));
    inputs[0].iter().map(|pin| pin.output.task.partition).collect()
}

#[test]
fn a_search_waits_for_earlier_partitions_and_runs_few_later_ones() {
    let (mut job, mut running) = search(2);
    for partition in 1..4 {
        end(&mut job, &mut running, partition, Ok(1));
    }
    assert_eq!(running.len(), 1, "{running:?}");
    end(&mut job, &mut running, 0, Ok(0));
    assert_eq!(partitions_read(&running), [0, 1, 2]);
    assert!(job.has_task(StageId(0), 2) && !job.has_task(StageId(0), 3));
    assert!(answered(&finish(&mut job, &mut running, 0)));
}

#[test]
fn a_search_without_enough_rows_runs_all_partitions() {
    let (mut job, mut running) = search(1);
    for partition in 0..100 {
        end(&mut job, &mut running, partition, Ok(0));
    }
    assert_eq!(partitions_read(&running), Vec::from_iter(0..100));
}

#[test]
fn an_error_fails_a_search_only_if_it_precedes_the_answer() {
    for rows in [0, 1] {
        let (mut job, mut running) = search(1);
        let error = Error::invalid("a bad row", "");
        assert_eq!(failed(&end(&mut job, &mut running, 1, Err(error.clone()))), None);
        let actions = end(&mut job, &mut running, 0, Ok(rows));
        assert_eq!(failed(&actions), (rows == 0).then_some(&error));
    }
}

#[test]
fn the_partitions_of_a_search_stay_the_same_when_their_peer_is_lost() {
    let (mut job, mut running) = search(1);
    end(&mut job, &mut running, 0, Ok(0));
    end(&mut job, &mut running, 1, Ok(1));
    running.clear();
    apply(&mut running, job.handle(Event::PeerLost { peer: peer(1) }));
    apply(&mut running, job.handle(up(&[(2, 4)])));
    end(&mut job, &mut running, 1, Ok(1));
    end(&mut job, &mut running, 0, Ok(0));
    assert_eq!(partitions_read(&running), [0, 1]);
}
