//! Ends a job, or leaves it to the coordinator that has taken it over.

use std::sync::Arc;

use futures::FutureExt;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_types::{Error, JobEvent, JobState, JobSummary};

use super::{CoordinatorMsg, CoordinatorPhase, CoordinatorState, JobOrigin};
use crate::jobs::coordinator::follower_link::CoordinatorNote;
use crate::jobs::record::epoch::is_superseded;
use crate::jobs::record::outcome::{DOUBTED_KEEP_MS, Remedy, unknown_outcome};
use crate::jobs::record::stored_answer::StoredAnswer;
use crate::jobs::record::{JobEnding, JobProgress};
use crate::jobs::worker::WorkerMsg;
use crate::keys::audit;

impl CoordinatorState {
    pub(super) fn succeed(&mut self, answer: Option<StoredAnswer>) {
        self.end(JobState::Done, None, answer);
    }

    pub(super) fn fail(&mut self, error: Error) {
        match error {
            _ if is_superseded(&error) => self.stand_down(),
            _ if self.may_have_written(&error) => self.settle(error),
            Error::Cancelled => self.end(JobState::Cancelled, Some(error), None),
            // Its program may be only cut off. That one submits it again after this error.
            Error::Unreachable { .. } if self.record.is_abandoned => self.end(JobState::Cancelled, Some(error), None),
            // The planner of the whole query learns from the failure of a part.
            _ if matches!(self.origin, JobOrigin::Subquery { .. }) => {
                self.end(JobState::Failed(error.clone().for_users()), Some(error), None);
            }
            _ => self.end_with(error.for_users()),
        }
    }

    pub(super) fn end_with(&mut self, error: Error) {
        audit::job_failure(&self.record.caller, self.record.job, &error);
        self.end(JobState::Failed(error.clone()), Some(error), None);
    }

    fn end(&mut self, state: JobState, failure: Option<Error>, answer: Option<StoredAnswer>) {
        self.abort_step();
        let running = std::mem::take(&mut self.running);
        self.cancel_attempts(running.into_values());
        self.jobs.leave_queue(self.record.job);
        let now_ms = self.jobs.ports.clock.wall_ms();
        let mut details = self.details();
        details.summary.stages.iter_mut().for_each(|stage| stage.running = 0);
        if failure.is_none() {
            // An output that was lost after its use is not made again.
            details.summary.stages.iter_mut().for_each(|stage| stage.done = stage.tasks);
        }
        details.summary.fingerprint = failure.is_none().then_some(self.delivery.fingerprint);
        details.summary.events.push((now_ms, JobEvent::Ended { state: state.clone() }));
        details.summary.events.truncate(JobSummary::EVENTS_MAX);
        (details.summary.state, details.has_answer, details.waits) = (state, answer.is_some(), Vec::new());
        let is_kept_long = self.settlement.has_begun() && self.record.options.keep_ms.is_none();
        let kept_for_ms = if is_kept_long { DOUBTED_KEEP_MS } else { self.record.options.kept_for_ms() };
        let kept_for_ms = self.recording.has_begun().then_some(kept_for_ms);
        details.kept_until_ms = kept_for_ms.map(|ms| now_ms.saturating_add(ms));
        // A report keeps only its first warnings.
        let mut report = self.verification.report.clone();
        report.merge(&self.task_reports());
        report.merge(&self.planning_report);
        let may_be_made = self.record.is_durable && failure.as_ref().is_none_or(Error::is_unknown_outcome);
        self.record.is_remembered = may_be_made && self.record.options.request_id.is_some() && self.is_write();
        self.record.is_cancelled = failure.as_ref().is_some_and(Error::is_unknown_outcome)
            && matches!(self.interruption, Some((Error::Cancelled, _)));
        let mut graph = self.graph();
        graph.stages.iter_mut().for_each(|stage| stage.progress.running = 0);
        let ending = Arc::new(JobEnding { details, report, failure, answer, key: self.record.key(), graph });
        (self.record.progress, self.phase) = (JobProgress::Ended(ending.clone()), CoordinatorPhase::Ended(ending));
        if !self.recording.has_begun() {
            return self.close();
        }
        if self.delivery.is_stored {
            // The end of a write counts once it is recorded: until then a successor may still make the write.
        } else if self.is_rust() {
            // A Rust program may exit as soon as it hears of the end, and its coordinator with it.
            let overdue = self.jobs.ports.clock.sleep(self.jobs.config.timing.call);
            self.begin_step("job end", overdue.map(|()| CoordinatorMsg::RecordOverdue));
        } else {
            self.announce_end();
        }
        self.update_record();
    }

    /// The end could not be recorded, so a successor may still make a write that has failed here.
    pub(super) fn doubt_failure(&mut self) {
        let CoordinatorPhase::Ended(ending) = &self.phase else { return };
        let Some(cause) = ending.failure.as_ref().filter(|cause| !cause.is_unknown_outcome() && self.is_write()) else {
            return;
        };
        let (error, mut ending) =
            (unknown_outcome(cause, Remedy::Repeat, &self.record.options), JobEnding::clone(ending));
        let summary = &mut ending.details.summary;
        summary.state = JobState::Failed(error.clone());
        if let Some((_, JobEvent::Ended { state })) = summary.events.last_mut() {
            state.clone_from(&summary.state);
        }
        ending.failure = Some(error);
        self.phase = CoordinatorPhase::Ended(Arc::new(ending));
    }

    /// The end is recorded. If it was doubted meanwhile, it is certain now.
    pub(super) fn recorded_end(&mut self) {
        if let (CoordinatorPhase::Ended(told), Some(recorded)) = (&self.phase, self.record.ending())
            && !Arc::ptr_eq(told, recorded)
        {
            self.jobs.disown(self.record.job);
            self.jobs.remember(recorded.clone());
        }
    }

    /// Tells the followers how the job has ended.
    pub(super) fn announce_end(&mut self) {
        let CoordinatorPhase::Ended(ending) = &self.phase else { return };
        if !self.recording.announce() {
            return;
        }
        let summary = &ending.details.summary;
        if !matches!(self.origin, JobOrigin::Subquery { is_step: true, .. }) {
            self.jobs.meters.job_ended(summary);
            self.jobs.remember(ending.clone());
            self.jobs.ended.notify(summary.id);
        }
        let event = JobEvent::Ended { state: summary.state.clone() };
        self.delivery.tell_all(&CoordinatorNote::Event(self.jobs.ports.clock.wall_ms(), event));
        self.delivery.tell_all(&CoordinatorNote::Ended(ending.clone()));
    }

    /// No successor can come any more: the job's outputs are released everywhere.
    pub(super) fn close(&mut self) {
        self.announce_end();
        let (job, forgets) = (self.record.job, self.jobs.has_injected(InjectedBug::ForgetsToCancel));
        for peer in std::mem::take(&mut self.involved).into_iter().filter(|_| !forgets) {
            if peer == self.jobs.me {
                self.jobs.runner.actor.cast(WorkerMsg::Release(job));
                continue;
            }
            let jobs = self.jobs.clone();
            self.jobs.spawn("job release", async move { jobs.release_at(peer, job).await });
        }
        self.quit();
    }

    /// Another peer coordinates the job. Tasks and outputs stay for it, and the followers look for it.
    pub(super) fn stand_down(&mut self) {
        tracing::info!(job = %self.record.job, "another peer has taken a job over");
        self.jobs.disown(self.record.job);
        self.quit();
    }

    fn quit(&mut self) {
        self.has_quit = true;
        self.stop_waiters.clear();
        self.jobs.remove_coordinator(self.record.job);
        self.myself.stop(None);
    }
}
