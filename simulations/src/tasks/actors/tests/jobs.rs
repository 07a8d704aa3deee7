//! Actors run jobs from a repeating alarm, and remove themselves, while their peers fail.

use shoal_tasks::{Function, JobOutcome};

use super::*;

const SQUARE: Function<u64, u64> = Function::new("square");
const RUNS: u64 = 4;

/// Each alarm starts a job. A short-lived actor doubles its result, and reports back.
#[derive(Default, Serialize, Deserialize)]
struct Workflow {
    started: u64,
    reports: Vec<u64>,
}

#[derive(Serialize, Deserialize)]
enum Step {
    Start,
    Report(u64),
    Read,
}

impl Actor for Workflow {
    const CLASS: &'static str = "Workflow";
    type Message = Step;
    type Reply = Vec<u64>;

    fn handle(&mut self, step: Step, context: &mut ActorContext) -> Vec<u64> {
        match step {
            Step::Start => context.repeat_alarm(Duration::from_secs(5)),
            Step::Report(value) => self.reports.push(value),
            Step::Read => self.reports.sort_unstable(),
        }
        self.reports.clone()
    }

    fn alarm(&mut self, context: &mut ActorContext) {
        self.started += 1;
        context.start_task(&self.started.to_string(), SQUARE, [self.started]);
        if self.started == RUNS {
            context.cancel_alarm();
        }
    }

    fn job_ended(&mut self, outcome: JobOutcome, context: &mut ActorContext) {
        // The second message finds no actor, and so creates another.
        for value in [outcome.results(SQUARE).unwrap()[0], 0] {
            context.send::<Doubler>(&format!("flow/doubler/{}", outcome.tag()), value);
        }
    }
}

/// Counts its messages, which must be one.
#[derive(Default, Serialize, Deserialize)]
struct Doubler(u64);

impl Actor for Doubler {
    const CLASS: &'static str = "Doubler";
    type Message = u64;
    type Reply = ();

    fn handle(&mut self, value: u64, context: &mut ActorContext) {
        self.0 += 1;
        context.send::<Workflow>("flow/main", Step::Report(2 * value + self.0));
        context.remove();
    }
}

#[test]
fn each_scheduled_job_reports_once_through_actors_that_remove_themselves() {
    for seed in seeds::sample_of(1, 1..=100) {
        let tasks = Tasks::new().actor::<Workflow>().actor::<Doubler>().function(SQUARE, |n| n * n);
        let run = SimulatedMesh::new(tasks, seed).peers(4).faults(10).run_client(|world, faults| async move {
            world.until_formed().await;
            let (calm, clock_lead) = faults.schedule_chaos(&world);
            run_client::<Workflow>(&world, 1, vec![("flow/main".into(), Step::Start)]).await?.remove(0).reply?;
            world.sleep(calm.saturating_sub(world.now()) + AFTERMATH).await;
            world.hosts().into_iter().for_each(|host| world.set_clock(host, clock_lead.as_millis() as i64, 0));
            world.sleep(4 * AFTERMATH).await;
            let reports = run_client::<Workflow>(&world, 2, vec![("flow/main".into(), Step::Read)]).await?.remove(0);
            let span = shoal_types::RegisterSpan::under(shoal_types::RegisterKind::Object, ".shoal/actors/");
            let list = async move |peer: Peer| peer.backup_page(&span, None, false).await;
            let heads = at_any_peer(&world, &mut world.random(&[1]), list).await.ok_or(Error::Cancelled)??;
            Ok(vec![(reports.reply?, heads.records.len())])
        });
        let run = run.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(run.results, [(vec![1, 1, 1, 1, 3, 9, 19, 33], 1)], "seed {seed}\n{}", run.story);
    }
}
