//! What a coordinator tells of its job: events, progress, and what it waits for.

use shoal_types::{Error, ErrorClass, JobDetails, JobEvent, JobGraph, JobState, JobSummary, JobWait, JobWork};

use super::{CoordinatorPhase, CoordinatorState};
use crate::jobs::coordinator::follower_link::CoordinatorNote;
use crate::jobs::record::title::without_url_secrets;
use crate::jobs::without_events;

impl CoordinatorState {
    pub(super) fn happened(&mut self, event: JobEvent) {
        let job = self.record.job;
        match &event {
            JobEvent::PeerLost { peer, running, outputs } => {
                tracing::warn!(%job, peer = %peer.short(), running = running.len(), outputs = outputs.len(), "a peer of the job was lost");
            }
            // The query is planned again; its reader need not know.
            JobEvent::AttemptFailed { error: Error::WrongGuess { .. }, .. } => return,
            // An error in the query is reported to the client.
            JobEvent::AttemptFailed { output, peer, error } if error.class() == ErrorClass::User => {
                tracing::debug!(%job, %output, peer = %peer.short(), %error, "a task attempt failed");
            }
            JobEvent::AttemptFailed { output, peer, error } => {
                tracing::warn!(%job, %output, peer = %peer.short(), %error, "a task attempt failed");
            }
            JobEvent::Planned { .. }
            | JobEvent::Started { .. }
            | JobEvent::Finished { .. }
            | JobEvent::Confined { .. }
            | JobEvent::Spread
            | JobEvent::Ended { .. } => {}
        }
        self.stage_log.record(&event, self.age());
        let at_ms = self.jobs.ports.clock.wall_ms();
        if self.log.len() < JobSummary::EVENTS_MAX {
            self.log.push((at_ms, event.clone()));
        }
        self.delivery.tell_all(&CoordinatorNote::Event(at_ms, event));
    }

    pub(super) fn details(&self) -> JobDetails {
        if let CoordinatorPhase::Ended(ending) = &self.phase
            && self.recording.is_announced()
        {
            return ending.details.clone();
        }
        JobDetails {
            summary: JobSummary { events: self.log.clone(), ..self.summary() },
            options: self.record.options,
            takeovers: self.record.epoch,
            runs_programs: self.runs_programs(),
            is_query: !matches!(*self.work, JobWork::Program(_)),
            has_answer: false,
            kept_until_ms: None,
            waits: self.waits(),
        }
    }

    /// Without the events.
    pub(super) fn summary(&self) -> JobSummary {
        let state = match &self.phase {
            CoordinatorPhase::Ended(ending) if self.recording.is_announced() => {
                return without_events(&ending.details.summary);
            }
            CoordinatorPhase::Queued | CoordinatorPhase::Planning(_) => JobState::Planning,
            CoordinatorPhase::Adopting | CoordinatorPhase::Running | CoordinatorPhase::Ended(_) => JobState::Running,
        };
        let mut summary = JobSummary {
            id: self.record.job,
            coordinator: self.jobs.me,
            title: without_url_secrets(&self.title),
            state,
            submitted_ms: self.record.submitted_ms,
            elapsed_ms: self.age().as_millis() as u64,
            stages: self.job.iter().flat_map(|job| job.progress()).collect(),
            fingerprint: None,
            scanned_local_bytes: 0,
            scanned_remote_bytes: 0,
            fetched_bytes: 0,
            counters: self.counters(),
            events: Vec::new(),
        };
        for (_, report) in self.job.iter().flat_map(|job| job.reports()) {
            // These numbers come from other peers: an overflow is no reason to fail.
            for (sum, more) in [
                (&mut summary.scanned_local_bytes, report.scanned_local_bytes),
                (&mut summary.scanned_remote_bytes, report.scanned_remote_bytes),
                (&mut summary.fetched_bytes, report.fetched_bytes),
            ] {
                *sum = sum.saturating_add(more);
            }
        }
        summary
    }

    pub(super) fn graph(&self) -> JobGraph {
        if let CoordinatorPhase::Ended(ending) = &self.phase {
            return ending.graph.clone();
        }
        let mut graph = JobGraph::default();
        graph.takeovers = self.record.epoch;
        if let Some(job) = &self.job {
            graph.stages = self.stage_log.stages(job.progress(), job.reports(), self.age());
        }
        graph
    }

    fn waits(&self) -> Vec<JobWait> {
        let wait = match &self.phase {
            CoordinatorPhase::Queued => JobWait::Queue { ahead: self.jobs.jobs_ahead_of(self.record.job) as u32 },
            CoordinatorPhase::Planning(Some(error)) => JobWait::Retry { task: None, error: error.clone() },
            CoordinatorPhase::Planning(None) | CoordinatorPhase::Adopting => JobWait::Planning,
            CoordinatorPhase::Ended(_) => JobWait::Storing,
            CoordinatorPhase::Running => match self.job.iter().flat_map(|job| job.waits()).collect::<Vec<_>>() {
                waits if !waits.is_empty() => {
                    return self.with_skipped_peers(self.with_unmet_needs(self.with_ballots(waits)));
                }
                _ if self.delivery.is_stored => JobWait::Storing,
                _ => JobWait::Client,
            },
        };
        vec![wait]
    }
}
