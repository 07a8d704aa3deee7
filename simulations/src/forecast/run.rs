//! Drives the real scheduler through one join, as a coordinator does.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_job::{Action, Event, Job, JobConfig, PinnedInputs, Relay, in_runs};
use shoal_types::{Error, FragmentId, JobId, OutputId, PeerId, Result, StageId, TaskReport, TaskSpec, wire};

use super::machine::{Machine, Work};
use super::plan::{JoinPlan, plan};
use super::{JoinCourse, LargeJoin, StageCourse};
use crate::heap::{EventHeap, EventKey};

/// The interval at which the scheduler looks for slow tasks.
const TICK: Duration = Duration::from_secs(1);

/// The seconds of a core that it takes to open and serve a flow.
const TRANSFER_SECONDS: f64 = 200e-6;

/// The length of a task's order without pins.
const ORDER_BYTES: usize = 120;

enum Happening {
    /// A peer has the order, the fragment and the pins of a task.
    Starts(PeerId, OutputId),
    Ends(PeerId, OutputId),
    /// The coordinator has come to the task's report.
    Heard(PeerId, OutputId),
    Tick,
}

/// What all tasks of a stage share: its fragment and its pins.
struct Briefing {
    bytes: usize,
    /// The flows of each task.
    transfers: u64,
    relay: Relay,
    /// When each peer has it.
    arrivals: BTreeMap<PeerId, Duration>,
}

struct Run {
    join: LargeJoin,
    plan: JoinPlan,
    job: Job,
    heap: EventHeap<Happening>,
    machines: BTreeMap<PeerId, (Machine, Option<EventKey>)>,
    briefings: BTreeMap<StageId, Briefing>,
    /// Until when each peer sends fragments. `None` is the coordinator.
    sending: BTreeMap<Option<PeerId>, Duration>,
    coordinator_busy_until: Duration,
    course: JoinCourse,
}

pub(super) fn run(join: LargeJoin) -> Result<JoinCourse> {
    let peer = |n: u32| PeerId::from_bytes(*blake3::hash(&n.to_le_bytes()).as_bytes());
    let slots: BTreeMap<PeerId, u32> = (0..join.peers).map(|n| (peer(n), join.cores)).collect();
    let plan = plan(&join);
    let runs: Vec<_> = plan.job.stages.iter().map(|stage| in_runs(&slots, stage.partitions as usize)).collect();
    let job = Job::new(JobId::from_bytes([0; 10]), &plan.job, JobConfig::default(), |at, task| vec![runs[at][task]]);
    let mut job = job.map_err(|error| Error::bug(error.0))?;
    job.allow_races();
    job.share_long_pins();
    let planning = join.per_file.mul_f64(plan.files as f64);
    let stages = plan.job.stages.iter();
    let stages = stages.map(|it| StageCourse { title: it.title.clone(), tasks: it.partitions, done_seconds: 0.0 });
    let mut run = Run {
        machines: slots.keys().map(|peer| (*peer, (Machine::new(&join), None))).collect(),
        heap: EventHeap::default(),
        briefings: BTreeMap::new(),
        sending: BTreeMap::new(),
        coordinator_busy_until: planning,
        course: JoinCourse { planning_seconds: planning.as_secs_f64(), stages: stages.collect(), ..Default::default() },
        join,
        plan,
        job,
    };
    run.heap.pop_until(planning);
    run.job.set_time(planning);
    run.heap.push(TICK, Happening::Tick);
    let mut actions = run.job.handle(Event::PeersUp { slots });
    while !run.perform(actions)? {
        let happening = run.heap.pop_until(Duration::MAX).ok_or_else(|| Error::bug("a forecast that stands still"))?;
        actions = run.handle(happening);
    }
    Ok(JoinCourse { seconds: run.heap.now().as_secs_f64(), ..run.course })
}

impl Run {
    fn handle(&mut self, happening: Happening) -> Vec<Action> {
        let now = self.heap.now();
        self.job.set_time(now);
        match happening {
            Happening::Starts(peer, output) if self.job.runs(output, peer) => {
                let (work, _) = self.plan.costs[output.task.stage.0 as usize];
                let transfers = self.briefings[&output.task.stage].transfers;
                self.course.transfers += transfers;
                let work = Work { seconds: work.seconds + transfers as f64 * TRANSFER_SECONDS, ..work };
                self.change(peer, |machine| machine.start(now, output, work));
            }
            Happening::Starts(..) => {}
            Happening::Ends(peer, output) => {
                self.change(peer, |machine| machine.stop(now, output));
                let heard = self.occupy_coordinator();
                self.heap.push_at(heard, Happening::Heard(peer, output));
            }
            Happening::Heard(peer, output) => {
                self.course.stages[output.task.stage.0 as usize].done_seconds = now.as_secs_f64();
                return self.job.handle(Event::Finished { output, peer, report: TaskReport::default() });
            }
            Happening::Tick => {
                // A join of days has no more ticks than one of an hour.
                self.heap.push(TICK.max(now / 1_000), Happening::Tick);
                return self.job.tick();
            }
        }
        Vec::new()
    }

    /// Returns whether the job has its answer.
    fn perform(&mut self, actions: Vec<Action>) -> Result<bool> {
        let now = self.heap.now();
        for action in actions {
            match action {
                Action::Run { output, peer, inputs } => {
                    let ordered = self.occupy_coordinator();
                    self.course.coordinator_bytes += ORDER_BYTES as u64;
                    let briefed = self.brief(peer, output, &inputs, ordered)?;
                    self.heap.push_at(ordered.max(briefed), Happening::Starts(peer, output));
                }
                Action::Abort { output, peer } => self.change(peer, |machine| machine.stop(now, output)),
                Action::Happened(_) => {}
                Action::Answered(_) => return Ok(true),
                Action::Failed(error) => return Err(error),
            }
        }
        Ok(false)
    }

    /// The coordinator does one thing at a time. Returns when it has done this half of a task's work.
    fn occupy_coordinator(&mut self) -> Duration {
        self.course.coordinator_seconds += self.join.per_task.as_secs_f64() / 2.0;
        self.coordinator_busy_until = self.coordinator_busy_until.max(self.heap.now()) + self.join.per_task / 2;
        self.coordinator_busy_until
    }

    /// Returns when a peer has the fragment and the pins of a task, for which it asks at `asked`.
    fn brief(&mut self, peer: PeerId, output: OutputId, inputs: &PinnedInputs, asked: Duration) -> Result<Duration> {
        let stage = output.task.stage;
        let briefing = match self.briefings.entry(stage) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let pins = self.job.shared_pins(stage).map_or(inputs, |pins| &**pins);
                new.insert(Briefing::new(output, peer, pins, self.plan.costs[stage.0 as usize].1)?)
            }
        };
        if let Some(arrival) = briefing.arrivals.get(&peer) {
            return Ok(*arrival);
        }
        let source = briefing.relay.refer(peer, briefing.bytes);
        self.course.coordinator_bytes += if source.is_none() { briefing.bytes as u64 } else { 0 };
        let is_there = source.map_or(asked, |source| briefing.arrivals[&source].max(asked));
        let sending = self.sending.entry(source).or_default();
        *sending = is_there.max(*sending) + Duration::from_secs_f64(briefing.bytes as f64 / self.join.network);
        briefing.arrivals.insert(peer, *sending);
        Ok(*sending)
    }

    /// Changes the tasks of a peer, and with them the time at which the next one ends.
    fn change(&mut self, peer: PeerId, change: impl FnOnce(&mut Machine)) {
        let Some((machine, next_end)) = self.machines.get_mut(&peer) else { return };
        change(machine);
        if let Some(outdated) = next_end.take() {
            self.heap.cancel(outdated);
        }
        *next_end = machine.next_end().map(|(at, output)| self.heap.push_at(at, Happening::Ends(peer, output)));
    }
}

impl Briefing {
    fn new(output: OutputId, coordinator: PeerId, pins: &PinnedInputs, fragment_bytes: usize) -> Result<Self> {
        let (fragment, inputs) = (FragmentId::of(&[]), pins.clone());
        let shared = wire::encode(&TaskSpec { output, coordinator, fragment, buckets: 1, inputs, memory_bytes: 0 })?;
        // An input comes by one flow from each peer that holds some of it.
        let holders = pins.iter().map(|pins| pins.iter().map(|pin| pin.holder).collect::<BTreeSet<_>>().len());
        let (bytes, transfers) = (fragment_bytes + shared.len(), holders.sum::<usize>() as u64);
        Ok(Self { bytes, transfers, relay: Relay::default(), arrivals: BTreeMap::new() })
    }
}
