//! Follows the peers that can run a job's tasks, and ends the job if it has waited too long for one.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_job::Action;
use shoal_messages::Capability;
use shoal_objects::gc::holds::Hold;
use shoal_types::{Error, ErrorClass, Fitness, JobWait, JobWork, PeerId, Result, RustJob, StageId};

use super::CoordinatorState;
use super::permissions::RUNNER_WAIT;
use crate::capabilities::executors::Executor;
use crate::capabilities::runners::RunnerSurvey;
use crate::jobs::Jobs;

/// How long a job waits for its first peer: links and capabilities may be on their way.
const FIRST_RUNNER_WAIT: Duration = Duration::from_secs(2);

/// The most peers that `job why` names.
const PEERS_NAMED_MAX: usize = 8;

/// What the scheduler of a Rust job has been told of the peers. Other jobs always have their coordinator's own.
pub(super) struct Runners {
    survey: RunnerSurvey,
    had_runner: bool,
    /// Since when no peer is ready or preparing.
    lacking_since: Option<Duration>,
    _shipment: Option<Hold>,
}

impl Runners {
    pub(super) fn of(jobs: &Jobs, work: &JobWork, is_taken_over: bool) -> Self {
        let _shipment = work.shipment().map(|shipment| jobs.runner.hold_shipment(shipment));
        Self { survey: RunnerSurvey::default(), had_runner: is_taken_over, lacking_since: None, _shipment }
    }
}

impl CoordinatorState {
    pub(super) fn is_rust(&self) -> bool {
        self.work.as_rust().is_some()
    }

    /// The live peers that can run this job's tasks.
    pub(super) fn executors(&self) -> BTreeMap<PeerId, Executor> {
        self.jobs.capabilities.survey_runners(&self.work).ready
    }

    /// Like [`Self::executors`], but fails if there is none. If there was one, the job waits for it, and a detached job
    /// without limit.
    pub(super) fn require_executors(&mut self) -> Result<BTreeMap<PeerId, Executor>> {
        let (work, survey) = (self.work.clone(), self.jobs.capabilities.survey_runners(&self.work));
        let Some(job) = work.as_rust() else { return Ok(survey.ready) };
        if work.shipment().is_none() {
            self.warn_of_builds();
        }
        for (peer, reason) in survey.unfit.iter().filter(|(_, reason)| reason.class() != ErrorClass::Retry) {
            let warning = format!("skipped {}: {reason}", self.jobs.capabilities.describe_peer(*peer));
            self.jobs.capabilities.warn_once(&format!("{warning}; {}", reason.hint()));
            self.planning_report.warn(&warning);
        }
        let (now, runners) = (self.jobs.ports.clock.now(), &mut self.runners);
        let is_lacking = survey.ready.is_empty() && survey.preparing.is_empty();
        runners.had_runner |= !survey.ready.is_empty();
        runners.lacking_since = is_lacking.then(|| runners.lacking_since.unwrap_or(now));
        let wait = match runners.had_runner || survey.may_improve() {
            true if self.record.options.is_detached => Duration::MAX,
            true => RUNNER_WAIT,
            false => FIRST_RUNNER_WAIT,
        };
        runners.survey = survey;
        if runners.lacking_since.is_some_and(|since| now.saturating_sub(since) >= wait) {
            return Err(self.no_runner(job));
        }
        Ok(self.runners.survey.ready.clone())
    }

    /// Reacts to new answers about a shipment, and to the end of the wait for a peer.
    pub(super) fn review_runners(&mut self) -> Vec<Action> {
        let has_news = || self.runners.survey != self.jobs.capabilities.survey_runners(&self.work);
        let is_due = || self.runners.lacking_since.is_some() || self.work.shipment().is_some() && has_news();
        if self.job.is_some() && is_due() { self.members(None) } else { Vec::new() }
    }

    fn no_runner(&self, job: &RustJob) -> Error {
        let (known, task) = (&self.jobs.capabilities, Capability::task_of(job));
        if let Some(shipment) = job.builds.shipment() {
            return known.no_fit_peer(shipment, &self.runners.survey);
        }
        if let Some(error) = self.missing_build(&task) {
            return error;
        }
        if self.runners.had_runner {
            let what = format!("all peers that have {task} have been away for a minute");
            return Error::invalid(what, "start one again; a detached job waits for them");
        }
        let what = format!("no peer has {task}; {}", known.tasks_of_peers());
        Error::invalid(what, "start a peer of this release of Shoal whose Tasks have that name and version")
    }

    /// Adds the peers that are skipped or not ready yet.
    pub(super) fn with_skipped_peers(&self, mut waits: Vec<JobWait>) -> Vec<JobWait> {
        let survey = &self.runners.survey;
        let stage = self.running.keys().next().map_or(StageId(0), |output| output.task.stage);
        let unfit = survey.unfit.iter().map(|(peer, reason)| (*peer, Fitness::Unfit(reason.clone())));
        let preparing = survey.preparing.iter().map(|peer| (*peer, Fitness::Preparing));
        let skipped = unfit.chain(preparing).take(PEERS_NAMED_MAX);
        waits.extend(skipped.map(|(peer, fitness)| JobWait::Needs { stage, peer, fitness }));
        waits
    }
}
