//! The state machine of one job.

mod adoption;
mod answer_stream;
mod cache_affinity;
mod deaths;
mod early_stop;
mod failures;
mod guests;
mod idle_tasks;
mod offload;
mod prefetch;
mod queues;
mod races;
mod shared_pins;
mod sites;
mod stage_limits;
mod task_placement;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_types::{
    Error, InputPin, JobEvent, JobId, JobPlan, OutputId, PeerId, StageId, StageProgress, TaskId, TaskReport,
};

pub use self::answer_stream::AnswerRun;
pub use self::cache_affinity::ScanHomes;
pub(crate) use self::early_stop::RowSearch;
pub use self::failures::FailureTolerance;
pub use self::prefetch::PrefetchOrder;
pub use self::sites::{Location, SiteId};
pub use self::stage_limits::StageLimit;
use self::task_placement::{EligiblePeers, spread};
pub use self::task_placement::{SCATTERED_TASKS_MAX, in_runs};
use crate::graph::{self, GraphError};
use crate::stage::Stage;
use crate::task::{Attempt, Proof, TaskState};

/// The remedy for a user's task that gives other values each time.
pub const IMPURE_TASK_HINT: &str = "a task must give the same values for the same input: seed random numbers from \
                                    the input, read no clock, and sort what comes out of a HashMap";

/// How many failures a job survives.
#[derive(Debug, Clone, Copy)]
pub struct JobConfig {
    /// Attempts at one task that may fail by themselves, or with their peer,
    /// before the job fails with the first cause. 1–10.
    pub attempts_max: u32,
    /// Times that one task's output, or an input under its hands, may be lost
    /// with another peer. Bounds a job on a mesh that falls apart. 4–100.
    pub losses_max: u32,
    /// The number of each task's first attempt. A job that is planned again
    /// counts on from there, so that nobody takes an output of its plan before
    /// for one of this.
    pub first_attempt: u32,
}

impl Default for JobConfig {
    fn default() -> Self {
        Self { attempts_max: 4, losses_max: 16, first_attempt: 0 }
    }
}

/// An event for a [`Job`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Peers that can run tasks, each with its number of slots. Repeated when that changes:
    /// running tasks beyond it continue, and no new one begins there. Pass peers that are
    /// available together in one event: tasks are assigned at once, wherever there is room.
    PeersUp {
        slots: BTreeMap<PeerId, u32>,
    },
    /// A peer is gone, with its running tasks and its outputs.
    PeerLost {
        peer: PeerId,
    },
    Finished {
        output: OutputId,
        peer: PeerId,
        report: TaskReport,
    },
    Failed {
        output: OutputId,
        peer: PeerId,
        error: Error,
    },
    /// The answer could not be read from its holder.
    AnswerLost {
        output: OutputId,
    },
    Cancel,
}

/// The attempts that a task reads: per input, its producers by partition.
pub type PinnedInputs = Vec<Vec<InputPin>>;

/// An action that the owner of a [`Job`] must perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Run {
        output: OutputId,
        peer: PeerId,
        inputs: PinnedInputs,
    },
    /// The attempt is no longer needed.
    Abort {
        output: OutputId,
        peer: PeerId,
    },
    /// For clients that follow the job.
    Happened(JobEvent),
    /// The last stage is done; its outputs, in the order of the answer.
    Answered(Vec<InputPin>),
    /// The job is over without an answer.
    Failed(Error),
}

#[derive(Debug, Default)]
struct Worker {
    slots: u32,
    running: u32,
    /// When it last began a task.
    started: Duration,
    /// It has lost a race, or failed a task as a guest, and gets no tasks until then.
    slow_until: Option<Duration>,
}

impl Worker {
    fn is_usable(&self) -> bool {
        self.slots > 0 && self.slow_until.is_none()
    }

    fn is_free(&self) -> bool {
        self.is_usable() && self.running < self.slots
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    Answered,
    Over,
}

/// A task by the numbers of its stage and its partition.
type Place = (usize, usize);

/// One job as its coordinator drives it.
#[derive(Debug)]
pub struct Job {
    id: JobId,
    config: JobConfig,
    stages: Vec<Stage>,
    workers: BTreeMap<PeerId, Worker>,
    /// Lost ones too.
    guests: BTreeSet<PeerId>,
    phase: Phase,
    /// `None` until the owner tells the time: nothing is delayed without it.
    time: Option<Duration>,
    races: bool,
    /// The peers whose slots other jobs have taken. They get no rivals.
    busy_peers: BTreeSet<PeerId>,
    queues: bool,
    shares_pins: bool,
    /// Whether the tasks are a user's code, so that a repeat with other rows is no bug of ours.
    may_be_impure: bool,
    patience: FailureTolerance,
    /// For each of the latest deaths, the tasks that the peer was running.
    deaths: Vec<Vec<Place>>,
    /// No task starts before then: one seems to kill its peers, whose deaths are not yet confirmed.
    paused_until: Duration,
    sites: sites::JobSites,
    offloads: offload::Offloads,
    answer: answer_stream::AnswerStream,
    prefetches: prefetch::Prefetches,
}

impl Job {
    /// `preferred(stage, partition)` names the peers where that task had best
    /// run, first choice first.
    pub fn new(
        id: JobId,
        plan: &JobPlan,
        config: JobConfig,
        preferred: impl Fn(usize, usize) -> Vec<PeerId>,
    ) -> Result<Self, GraphError> {
        graph::check(plan)?;
        let stages = plan.stages.iter().enumerate().map(|(at, stage)| {
            let preferred = spread((0..stage.partitions as usize).map(|partition| preferred(at, partition)).collect());
            Stage::new(stage, preferred, config.first_attempt)
        });
        Ok(Self {
            id,
            config,
            stages: stages.collect(),
            workers: BTreeMap::new(),
            guests: BTreeSet::new(),
            phase: Phase::Running,
            time: None,
            races: false,
            busy_peers: BTreeSet::new(),
            queues: false,
            shares_pins: false,
            may_be_impure: false,
            patience: FailureTolerance::None,
            deaths: Vec::new(),
            paused_until: Duration::ZERO,
            sites: Default::default(),
            offloads: Default::default(),
            answer: Default::default(),
            prefetches: Default::default(),
        })
    }

    /// Tells the time of the next events. An owner that does so must also call [`Job::tick`].
    pub fn set_time(&mut self, now: Duration) {
        self.time = Some(now);
    }

    /// Blames the user, and not Shoal, for a task that gives other rows when it runs again.
    pub fn expect_impure_tasks(&mut self) {
        self.may_be_impure = true;
    }

    /// Handles an event.
    pub fn handle(&mut self, event: Event) -> Vec<Action> {
        self.step(|job, actions| match event {
            Event::PeersUp { slots } => {
                for (peer, slots) in slots {
                    job.workers.entry(peer).or_default().slots = slots;
                }
                job.pardon_slow_peers();
            }
            Event::PeerLost { peer } => job.lose_peer(peer, Some(Proof::Confirmed), actions),
            Event::Finished { output, peer, report } => job.finish(output, peer, report, actions),
            Event::Failed { output, peer, error } => job.fail(output, peer, error, actions),
            Event::AnswerLost { output } => job.lose_output(output),
            Event::Cancel => job.give_up(Error::Cancelled, actions),
        })
    }

    /// Starts what is due by now: delayed tasks, and rivals of slow ones.
    pub fn tick(&mut self) -> Vec<Action> {
        let mut actions = self.step(|job, _| {
            job.end_delays();
            job.pardon_slow_peers();
        });
        self.race_slow_tasks(&mut actions);
        actions
    }

    /// Whether this attempt runs on `peer`, and was not given up.
    pub fn runs(&self, output: OutputId, peer: PeerId) -> bool {
        self.running_attempt(output, peer).is_some()
    }

    /// The number of running attempts on each peer that has any.
    pub fn attempts_by_peer(&self) -> BTreeMap<PeerId, u32> {
        let working = self.workers.iter().filter(|(_, worker)| worker.running > 0);
        working.map(|(peer, worker)| (*peer, worker.running)).collect()
    }

    /// Whether the job has this task, and has not dropped it as unneeded.
    pub fn has_task(&self, stage: StageId, partition: u32) -> bool {
        self.place_of(TaskId { job: self.id, stage, partition }).is_some()
    }

    /// How far each stage is.
    pub fn progress(&self) -> Vec<StageProgress> {
        self.stages.iter().map(Stage::progress).collect()
    }

    /// The reports of the accepted attempts, the last stage's last.
    pub fn reports(&self) -> impl Iterator<Item = (StageId, &TaskReport)> {
        self.stages.iter().zip(0u32..).flat_map(|(stage, at)| {
            stage.tasks.iter().filter_map(move |task| match &task.state {
                TaskState::Done { report, .. } => Some((StageId(at), report)),
                TaskState::Pending | TaskState::Delayed { .. } | TaskState::Running { .. } => None,
            })
        })
    }

    /// The seconds and the output bytes of all tasks of a stage, judging by those that have finished.
    pub(crate) fn extrapolated_costs(&self, stage: StageId) -> (Option<f64>, Option<f64>) {
        let Some(stage) = self.stages.get(stage.0 as usize) else { return (None, None) };
        let of_all = |mean: Option<f64>| mean.map(|mean| mean * stage.tasks.len() as f64);
        (of_all(stage.costs.duration()), of_all(stage.costs.output_bytes()))
    }

    /// Makes a change, and starts the tasks that can run after it.
    fn step(&mut self, change: impl FnOnce(&mut Self, &mut Vec<Action>)) -> Vec<Action> {
        let mut actions = Vec::new();
        if self.phase != Phase::Over {
            change(self, &mut actions);
            self.schedule(&mut actions);
        }
        actions
    }

    fn now(&self) -> Duration {
        self.time.unwrap_or_default()
    }

    /// `None` for a task that the plan does not have.
    fn place_of(&self, task: TaskId) -> Option<Place> {
        let (at, partition) = (task.stage.0 as usize, task.partition as usize);
        (partition < self.stages.get(at)?.tasks.len()).then_some((at, partition))
    }

    fn task_id(&self, (at, partition): Place) -> TaskId {
        TaskId { job: self.id, stage: StageId(at as u32), partition: partition as u32 }
    }

    /// `None` for an attempt that was given up.
    fn running_attempt(&self, output: OutputId, peer: PeerId) -> Option<(Place, Attempt)> {
        let (at, partition) = self.place_of(output.task)?;
        Some(((at, partition), self.stages[at].tasks[partition].running(output.attempt, peer)?))
    }

    /// All attempts that run.
    fn running_attempts(&self) -> impl Iterator<Item = (Place, Attempt)> {
        self.stages.iter().enumerate().flat_map(|(at, stage)| {
            stage.running.iter().flat_map(move |&partition| {
                stage.tasks[partition].state.attempts().map(move |attempt| ((at, partition), attempt))
            })
        })
    }

    /// Changes the state of a task, and with it the slots that are taken. Returns the state before.
    fn set_state(&mut self, (at, partition): Place, state: TaskState) -> TaskState {
        for attempt in state.attempts() {
            self.workers.entry(attempt.peer).and_modify(|worker| worker.running += 1);
        }
        let before = self.stages[at].set_state(partition, state);
        for attempt in before.attempts() {
            self.workers.entry(attempt.peer).and_modify(|worker| worker.running = worker.running.saturating_sub(1));
        }
        self.end_offloads((at, partition));
        before
    }

    fn abort(&self, place: Place, attempt: Attempt) -> Action {
        Action::Abort { output: OutputId { task: self.task_id(place), attempt: attempt.number }, peer: attempt.peer }
    }

    fn finish(&mut self, output: OutputId, peer: PeerId, report: TaskReport, actions: &mut Vec<Action>) {
        let Some((place, winner)) = self.running_attempt(output, peer) else {
            // A late report of an attempt that was given up.
            actions.push(Action::Abort { output, peer });
            return;
        };
        // Consumers of both attempts could together lose or repeat rows. The last stage has none.
        let earlier = self.stages[place.0].tasks[place.1].fingerprint.filter(|_| place.0 + 1 < self.stages.len());
        if earlier.is_some_and(|earlier| earlier != report.fingerprint) {
            let what = format!("task {} gave other rows when it ran again", output.task);
            let error = if self.may_be_impure { Error::invalid(what, IMPURE_TASK_HINT) } else { Error::bug(what) };
            return self.give_up(error, actions);
        }
        self.measure_line(place, winner, &report);
        let (took, bytes) = (self.now().saturating_sub(winner.since), sum(&report.bytes));
        for loser in self.accept(place, output, peer, report, took, actions).attempts().filter(|it| *it != winner) {
            // A site whose peers lost to far ones would lose the job, and its data would follow.
            if self.is_at_site_of(place, winner.peer) {
                self.judge_race(winner, loser);
            }
            actions.push(self.abort(place, loser));
        }
        self.offer_for_prefetch(InputPin { output, holder: peer }, bytes);
    }

    /// Makes an output that of its task. Returns the task's state before.
    fn accept(
        &mut self,
        (at, partition): Place,
        output: OutputId,
        peer: PeerId,
        report: TaskReport,
        took: Duration,
        actions: &mut Vec<Action>,
    ) -> TaskState {
        let rows = sum(&report.rows);
        actions.push(Action::Happened(JobEvent::Finished { output, peer, rows, elapsed_ms: report.elapsed_ms }));
        let is_offloaded = !self.is_at_site_of((at, partition), peer);
        self.count_answer((at, partition), &report);
        let stage = &mut self.stages[at];
        if stage.tasks[partition].fingerprint.replace(report.fingerprint).is_none() {
            stage.durations.push(took);
            stage.costs.add(&report, is_offloaded);
        }
        self.set_state((at, partition), TaskState::Done { attempt: output.attempt, peer, report })
    }

    fn give_up(&mut self, error: Error, actions: &mut Vec<Action>) {
        self.phase = Phase::Over;
        for (place, attempt) in self.running_attempts().collect::<Vec<_>>() {
            actions.push(self.abort(place, attempt));
            self.set_state(place, TaskState::Pending);
        }
        actions.push(Action::Failed(error));
    }

    /// The stages whose tasks may run: their inputs are complete, and their outputs are still
    /// needed. Needed are the last stage, those whose counts are missing, and those that an unfinished needed stage reads.
    fn ready_stages(&self) -> Vec<usize> {
        let mut needed: Vec<bool> = self.stages.iter().map(|stage| stage.lacks_counts).collect();
        if let Some(last) = needed.last_mut() {
            *last = true;
        }
        let mut ready = Vec::new();
        for (at, stage) in self.stages.iter().enumerate().rev() {
            if !needed[at] || stage.is_done() {
                continue;
            }
            let inputs = || stage.inputs.iter().map(|input| input.stage().0 as usize);
            inputs().for_each(|input| needed[input] = true);
            if inputs().all(|input| self.stages[input].is_done()) {
                ready.push(at);
            }
        }
        ready.reverse();
        ready
    }

    /// Whether all outputs of the answer exist, and all counts are known.
    fn is_complete(&self) -> bool {
        self.stages.last().is_some_and(Stage::is_done) && !self.stages.iter().any(|stage| stage.lacks_counts)
    }

    fn schedule(&mut self, actions: &mut Vec<Action>) {
        if self.phase == Phase::Running {
            self.stop_stages_early(actions);
        }
        if self.phase != Phase::Running {
            return;
        }
        for stage in self.stages.iter_mut().filter(|stage| stage.lacks_counts) {
            stage.lacks_counts = stage.tasks.iter().rev().any(|task| task.fingerprint.is_none());
        }
        if self.is_complete() {
            self.phase = Phase::Answered;
            actions.push(Action::Answered(self.pins(self.stages.len() - 1)));
            return;
        }
        if self.is_paused() {
            return;
        }
        self.assign_sites();
        let ready = self.ready_stages();
        ready.iter().for_each(|&at| self.leave_out_idle_tasks(at));
        self.pace_answer();
        let (limited, ready): (Vec<usize>, Vec<usize>) =
            ready.into_iter().partition(|at| self.stages[*at].limit.is_some());
        limited.into_iter().for_each(|at| self.start_limited(at, actions));
        ready.iter().for_each(|&at| self.start_reserved(at, actions));
        // First every task where its data lies, then what is left wherever
        // its site has room: an idle peer that reads from another beats a queue.
        for reach in [EligiblePeers::First, EligiblePeers::Preferred, EligiblePeers::Anyone] {
            for &at in &ready {
                while let Some((partition, peer)) = self.next_task(at, reach)
                    && (reach == EligiblePeers::First || !self.waits_for_caches(at))
                {
                    let attempt = self.start((at, partition), peer, actions);
                    self.set_state((at, partition), TaskState::Running { attempt, rival: None });
                }
            }
        }
        ready.iter().for_each(|&at| self.fill_queues(at, actions));
        ready.into_iter().for_each(|at| self.offload_pending(at, actions));
    }

    /// Starts the next attempt at a task. The caller sets the task's state.
    fn start(&mut self, (at, partition): Place, peer: PeerId, actions: &mut Vec<Action>) -> Attempt {
        let task = &mut self.stages[at].tasks[partition];
        let number = task.next_attempt;
        task.next_attempt += 1;
        let output = OutputId { task: self.task_id((at, partition)), attempt: number };
        let since = self.now();
        self.workers.entry(peer).and_modify(|worker| worker.started = since);
        let inputs = self.pin_inputs(at);
        actions.push(Action::Happened(JobEvent::Started { output, peer }));
        actions.push(Action::Run { output, peer, inputs });
        Attempt { number, peer, since }
    }

    /// The accepted outputs of a stage, by partition.
    fn pins(&self, at: usize) -> Vec<InputPin> {
        let pin = |(partition, state): (usize, &TaskState)| match *state {
            TaskState::Done { attempt, peer, .. } => {
                Some(InputPin { output: OutputId { task: self.task_id((at, partition)), attempt }, holder: peer })
            }
            TaskState::Pending | TaskState::Delayed { .. } | TaskState::Running { .. } => None,
        };
        self.stages[at].tasks.iter().map(|task| &task.state).enumerate().filter_map(pin).collect()
    }
}

/// Peers report these numbers: an overflow is no reason to fail.
fn sum(counts: &[u64]) -> u64 {
    counts.iter().fold(0, |sum, count| sum.saturating_add(*count))
}

#[cfg(test)]
mod tests;
