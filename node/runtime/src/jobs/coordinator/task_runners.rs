//! Limits the job of a Rust task to the peers that have its name and version, in a build that it admits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_job::Action;
use shoal_messages::Capability;
use shoal_types::{BuildRule, Error, JobWork, PeerId, Result};

use super::CoordinatorState;
use super::permissions::RUNNER_WAIT;
use crate::capabilities::executors::Executor;

/// How long a job waits for its first peer: links and capabilities may be on their way.
pub(super) const FIRST_RUNNER_WAIT: Duration = Duration::from_secs(2);

/// The most tasks of other peers that an error names.
const TASKS_NAMED_MAX: usize = 8;

/// The task of a job, and how long the job waits for a peer that has it.
pub(super) struct TaskRunners {
    task: Capability,
    builds: BuildRule,
    /// Whether any peer has had the task during this job.
    had_runner: bool,
    /// When the job fails, unless such a peer comes.
    waits_until: Option<Duration>,
}

impl TaskRunners {
    /// `None` for a job of the engine.
    pub(super) fn of(work: &JobWork, is_taken_over: bool) -> Option<Self> {
        let job = work.as_rust()?;
        let (task, builds) = (Capability::task_of(job), job.builds.clone());
        Some(Self { task, builds, had_runner: is_taken_over, waits_until: None })
    }
}

impl CoordinatorState {
    /// The live peers that can run this job's tasks.
    pub(super) fn executors(&self) -> BTreeMap<PeerId, Executor> {
        if let Some(shipped) = &self.shipped {
            return self.jobs.survey_fitness(&shipped.shipment).ready;
        }
        match &self.task_runners {
            Some(runners) => self.jobs.capabilities.peers_admitted(&runners.task, &runners.builds),
            None => self.jobs.capabilities.same_build(),
        }
    }

    /// Fails if no peer has the task. If one had, the job waits for it, and a detached job without limit.
    pub(super) fn require_task_runner(&mut self, present: &BTreeMap<PeerId, Executor>) -> Result<()> {
        let (now, Some(runners)) = (self.jobs.ports.clock.now(), &mut self.task_runners) else { return Ok(()) };
        if !present.is_empty() {
            (runners.had_runner, runners.waits_until) = (true, None);
            return Ok(());
        }
        if runners.had_runner && self.record.options.is_detached {
            return Ok(());
        }
        let wait = if runners.had_runner { RUNNER_WAIT } else { FIRST_RUNNER_WAIT };
        if now < *runners.waits_until.get_or_insert(now + wait) {
            return Ok(());
        }
        let task = runners.task.clone();
        let had_runner = runners.had_runner;
        if let Some(error) = self.missing_build(&task) {
            return Err(error);
        }
        if had_runner {
            let what = format!("all peers that have {task} have been away for a minute");
            return Err(Error::invalid(what, "start one again; a detached job waits for them"));
        }
        let what = format!("no peer has {task}; {}", self.tasks_of_peers());
        Err(Error::invalid(what, "start a peer of this release of Shoal whose Tasks have that name and version"))
    }

    /// Ends a job that has waited too long for a peer with its task.
    pub(super) fn give_up_on_task_runners(&mut self) -> Vec<Action> {
        let until = self.task_runners.as_ref().and_then(|runners| runners.waits_until);
        if until.is_some_and(|until| until <= self.jobs.ports.clock.now()) { self.members(None) } else { Vec::new() }
    }

    /// Says which tasks the live peers have.
    fn tasks_of_peers(&self) -> String {
        let builds = self.jobs.capabilities.builds();
        let mut versions: BTreeSet<String> = self
            .jobs
            .members
            .look(|table| table.live().filter_map(|(_, entry)| Some(entry.info.as_ref()?.version.clone())).collect());
        versions.insert(self.jobs.config.info.version.clone());
        let capabilities = versions.iter().filter_map(|version| builds.of(version)).flat_map(|all| all.iter());
        let tasks: BTreeSet<(&str, u32)> = capabilities.filter_map(Capability::as_task).collect();
        let named = tasks.iter().take(TASKS_NAMED_MAX).map(|(name, version)| format!("'{name}' (version {version})"));
        match named.collect::<Vec<_>>().join(", ") {
            _ if tasks.is_empty() => "the live peers have no tasks".into(),
            named if tasks.len() > TASKS_NAMED_MAX => format!("the live peers have {named} and others"),
            named => format!("the live peers have {named}"),
        }
    }
}
