//! Limits a job with shipped code to the peers that can run it, and explains why others are skipped.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use shoal_job::Action;
use shoal_objects::gc::holds::Hold;
use shoal_types::{ErrorClass, Fitness, JobWait, JobWork, PeerId, Result, Shipment, StageId};

use super::CoordinatorState;
use super::permissions::RUNNER_WAIT;
use super::shipment_fitness::FitnessSurvey;
use super::task_runners::FIRST_RUNNER_WAIT;
use crate::capabilities::executors::Executor;
use crate::jobs::Jobs;

/// The most peers that `job why` names.
const PEERS_NAMED_MAX: usize = 8;

/// The shipment of a job, and what its scheduler has been told of the peers.
pub(super) struct ShippedRunners {
    pub(super) shipment: Arc<Shipment>,
    survey: FitnessSurvey,
    had_runner: bool,
    /// Since when no peer is ready or preparing.
    lacking_since: Option<Duration>,
    _hold: Hold,
}

impl ShippedRunners {
    /// `None` unless the job ships its code.
    pub(super) fn of(jobs: &Jobs, work: &JobWork, is_taken_over: bool) -> Option<Self> {
        let shipment = work.shipment()?.clone();
        let _hold = jobs.hold_shipment(&shipment);
        Some(Self { shipment, survey: FitnessSurvey::default(), had_runner: is_taken_over, lacking_since: None, _hold })
    }
}

impl CoordinatorState {
    /// Returns the peers that can run the job's tasks now, or fails if the job has waited too long for one.
    pub(super) fn require_executors(&mut self) -> Result<BTreeMap<PeerId, Executor>> {
        let Some(shipped) = &mut self.shipped else {
            self.warn_of_builds();
            let present = self.executors();
            return self.require_task_runner(&present).map(|()| present);
        };
        shipped.survey = self.jobs.survey_fitness(&shipped.shipment);
        let survey = &shipped.survey;
        for (peer, reason) in survey.unfit.iter().filter(|(_, reason)| reason.class() != ErrorClass::Retry) {
            let warning = format!("skipped {}: {reason}", self.jobs.describe_peer(*peer));
            self.jobs.capabilities.warn_once(&format!("{warning}; {}", reason.hint()));
            self.planning_report.warn(&warning);
        }
        let now = self.jobs.ports.clock.now();
        let is_lacking = survey.ready.is_empty() && survey.preparing.is_empty();
        shipped.had_runner |= !survey.ready.is_empty();
        shipped.lacking_since = is_lacking.then(|| shipped.lacking_since.unwrap_or(now));
        let wait = match shipped.had_runner || survey.may_improve() {
            true if self.record.options.is_detached => Duration::MAX,
            true => RUNNER_WAIT,
            false => FIRST_RUNNER_WAIT,
        };
        if shipped.lacking_since.is_some_and(|since| now.saturating_sub(since) >= wait) {
            return Err(self.jobs.no_fit_peer(&shipped.shipment, survey));
        }
        Ok(survey.ready.clone())
    }

    /// Reacts to new answers, and to the end of the wait for a fit peer.
    pub(super) fn review_shipment(&mut self) -> Vec<Action> {
        let is_due = |shipped: &ShippedRunners| {
            shipped.lacking_since.is_some() || shipped.survey != self.jobs.survey_fitness(&shipped.shipment)
        };
        if self.job.is_some() && self.shipped.as_ref().is_some_and(is_due) { self.members(None) } else { Vec::new() }
    }

    /// Adds the peers that are skipped or not ready yet.
    pub(super) fn with_skipped_peers(&self, mut waits: Vec<JobWait>) -> Vec<JobWait> {
        let Some(ShippedRunners { survey, .. }) = &self.shipped else { return waits };
        let stage = self.running.keys().next().map_or(StageId(0), |output| output.task.stage);
        let unfit = survey.unfit.iter().map(|(peer, reason)| (*peer, Fitness::Unfit(reason.clone())));
        let preparing = survey.preparing.iter().map(|peer| (*peer, Fitness::Preparing));
        let skipped = unfit.chain(preparing).take(PEERS_NAMED_MAX);
        waits.extend(skipped.map(|(peer, fitness)| JobWait::Needs { stage, peer, fitness }));
        waits
    }
}
