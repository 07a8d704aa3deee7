use shoal_types::StageTraits;

use super::*;

/// Two scans, a stage of 460 tasks that share their input, and perhaps one more. Returns it once the scans have ended.
fn scanned(stages: usize, rows: u64) -> (Job, Running) {
    let all = [
        stage(2, 460, vec![]),
        stage(460, 1, vec![StageInput::Partitioned(StageId(0))]),
        stage(1, 1, vec![StageInput::Broadcast(StageId(1))]),
    ];
    let plan = JobPlan { stages: all[..stages].to_vec(), ..plan() };
    let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), |_, _| vec![]).unwrap();
    let (mut traits, mut running) = (StageTraits::default(), vec![]);
    traits.task_bytes_min = 1_000;
    job.describe_stage(StageId(1), &traits);
    apply(&mut running, job.handle(up(&[(1, 500), (2, 500)])));
    for (output, peer, _) in std::mem::take(&mut running) {
        let report = TaskReport { fingerprint: Fingerprint { rows, sum: 0 }, ..TaskReport::default() };
        apply(&mut running, job.handle(Event::Finished { output, peer, report }));
    }
    (job, running)
}

#[test]
fn an_answer_has_as_many_tasks_as_its_input_needs() {
    let told = [1, 49, 5_001, 1 << 40];
    assert_eq!(told.map(|rows| scanned(2, rows).1.len()), [1, 1, 32, 460]);
    assert_eq!(scanned(2, 0).1.len(), 460, "producers that tell no size");
}

#[test]
fn one_idle_task_stands_for_all_and_runs_again_if_it_is_lost() {
    let (mut job, mut running) = scanned(3, 49);
    assert_eq!(running.len(), 2);
    (0..2).for_each(|_| _ = finish(&mut job, &mut running, 0));
    let (output, peer, inputs) = running.remove(0);
    let partitions = Vec::from_iter(inputs[0].iter().map(|pin| pin.output.task.partition));
    assert_eq!(partitions, [vec![0], vec![1; 459]].concat());

    let error = Error::OutputLost { output: inputs[0][7].output, holder: inputs[0][7].holder };
    apply(&mut running, job.handle(Event::Failed { output, peer, error }));
    finish(&mut job, &mut running, 0);
    assert!(running[0].2[0][1..].iter().all(|pin| pin.output.attempt == 1));
    assert!(answered(&finish(&mut job, &mut running, 0)));
}

/// The next stage kept too few tasks, and lost rows.
#[test]
fn the_output_of_an_idle_task_counts_for_each_that_it_stands_for() {
    let shuffled = |from| vec![StageInput::Partitioned(StageId(from))];
    let plan = JobPlan {
        stages: vec![stage(1, 460, vec![]), stage(460, 460, shuffled(0)), stage(460, 1, shuffled(1))],
        ..plan()
    };
    let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), |_, _| vec![]).unwrap();
    let (mut traits, mut running) = (StageTraits::default(), vec![]);
    traits.task_bytes_min = 1_000;
    (1..3).for_each(|at| job.describe_stage(StageId(at), &traits));
    apply(&mut running, job.handle(up(&[(1, 500)])));
    for _ in 0..3 {
        let (output, peer, _) = running.remove(0);
        let report = TaskReport { fingerprint: Fingerprint { rows: 17, sum: 0 }, ..TaskReport::default() };
        apply(&mut running, job.handle(Event::Finished { output, peer, report }));
    }
    assert_eq!(running.len(), traits.tasks_with_input(460, 460 * 16));
}
