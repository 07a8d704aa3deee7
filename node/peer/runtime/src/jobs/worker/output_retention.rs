use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::{JobId, PeerId};

/// After so long without a task, the coordinator of a job is asked about it.
const IDLE: Duration = Duration::from_secs(2);

/// How long a coordinator must be gone before its job is given up. Another peer
/// takes the job over well before that.
const GONE: Duration = Duration::from_secs(10);

/// Jobs whose outputs may be kept here. A coordinator reports when its job is over. One
/// that cannot, because it died or was not heard, is asked, and given up if it stays
/// away.
#[derive(Default)]
pub(crate) struct RetainedOutputs {
    jobs: BTreeMap<JobId, RetainedJob>,
}

struct RetainedJob {
    coordinator: PeerId,
    /// Tasks that a coordinator waits for.
    tasks: u32,
    /// Since when there has been no task, and no reply about it.
    idle_since: Duration,
    is_asked: bool,
    gone_since: Option<Duration>,
    /// Whether the coordinator has said that it does not know the job.
    is_unknown: bool,
}

/// The reply of a coordinator that was asked about a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CoordinatorReply {
    Runs,
    Over,
    /// It has restarted, and another peer may take the job over.
    Unknown,
    /// No answer, and whether the coordinator seems to be alive.
    None {
        is_live: bool,
    },
}

/// What happens to the outputs of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetentionDecision {
    Keep,
    /// The job is over and its outputs are no longer needed.
    Release,
    /// The coordinator has been gone for long. If it was only cut off, it takes the
    /// outputs for lost, and may send new tasks.
    Forget,
}

impl RetainedOutputs {
    /// A task of the job was taken.
    pub(crate) fn began(&mut self, id: JobId, coordinator: PeerId, now: Duration) {
        let job = self.jobs.entry(id).or_insert(RetainedJob {
            coordinator,
            tasks: 0,
            idle_since: now,
            is_asked: false,
            gone_since: None,
            is_unknown: false,
        });
        (job.coordinator, job.gone_since, job.is_unknown) = (coordinator, None, false);
        job.tasks += 1;
    }

    /// The job has a new coordinator.
    pub(crate) fn adopted(&mut self, id: JobId, coordinator: PeerId, now: Duration) {
        self.began(id, coordinator, now);
        self.ended(id, now);
    }

    /// The coordinator waits for a task that an earlier one has started.
    pub(crate) fn attached(&mut self, id: JobId) {
        self.jobs.entry(id).and_modify(|job| job.tasks += 1);
    }

    /// A task of the job has ended, or its coordinator has stopped waiting for it.
    pub(crate) fn ended(&mut self, id: JobId, now: Duration) {
        if let Some(job) = self.jobs.get_mut(&id) {
            job.tasks = job.tasks.saturating_sub(1);
            job.idle_since = now;
        }
    }

    pub(crate) fn released(&mut self, id: JobId) {
        self.jobs.remove(&id);
    }

    pub(crate) fn has(&self, id: JobId) -> bool {
        self.jobs.contains_key(&id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// The jobs to ask about now, with their coordinators.
    pub(crate) fn due(&mut self, now: Duration) -> Vec<(JobId, PeerId)> {
        let is_due = |job: &RetainedJob| job.tasks == 0 && !job.is_asked && now.saturating_sub(job.idle_since) >= IDLE;
        let mut due = Vec::new();
        for (id, job) in self.jobs.iter_mut().filter(|(_, job)| is_due(job)) {
            job.is_asked = true;
            due.push((*id, job.coordinator));
        }
        due
    }

    /// Handles a reply; returns what to do with the job's outputs.
    pub(crate) fn heard(&mut self, id: JobId, word: CoordinatorReply, now: Duration) -> RetentionDecision {
        let Some(job) = self.jobs.get_mut(&id) else {
            return RetentionDecision::Keep;
        };
        job.is_asked = false;
        if job.tasks > 0 {
            return RetentionDecision::Keep;
        }
        match word {
            CoordinatorReply::Over => return RetentionDecision::Release,
            CoordinatorReply::Runs => {
                (job.gone_since, job.is_unknown) = (None, false);
                job.idle_since = now;
            }
            // No reply: it is asked again next time, since the job may have been over
            // for long.
            CoordinatorReply::None { is_live: true } if !job.is_unknown => job.gone_since = None,
            CoordinatorReply::Unknown | CoordinatorReply::None { .. } => {
                job.is_unknown |= word == CoordinatorReply::Unknown;
                let since = *job.gone_since.get_or_insert(now);
                if now.saturating_sub(since) >= GONE {
                    return RetentionDecision::Forget;
                }
            }
        }
        RetentionDecision::Keep
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    fn job() -> JobId {
        JobId::from_bytes([1; 10])
    }

    fn idle() -> RetainedOutputs {
        let mut kept = RetainedOutputs::default();
        kept.began(job(), PeerId::from_bytes([2; 32]), S);
        kept.ended(job(), 2 * S);
        kept
    }

    #[test]
    fn a_job_is_asked_after_when_it_has_had_no_task_for_a_while() {
        let mut kept = idle();
        assert_eq!(kept.due(3 * S), []);
        assert_eq!(kept.due(4 * S), [(job(), PeerId::from_bytes([2; 32]))]);
        assert_eq!(kept.due(5 * S), [], "it is being asked after");
        assert_eq!(kept.heard(job(), CoordinatorReply::Runs, 5 * S), RetentionDecision::Keep);
        kept.began(job(), PeerId::from_bytes([2; 32]), 6 * S);
        assert_eq!(kept.due(60 * S), [], "it has a task");
    }

    #[test]
    fn what_is_over_goes_at_once_and_what_is_gone_after_a_while() {
        let mut kept = idle();
        assert_eq!(kept.due(4 * S).len(), 1);
        assert_eq!(kept.heard(job(), CoordinatorReply::Over, 4 * S), RetentionDecision::Release);
        let mut kept = idle();
        for second in [4, 8, 12] {
            assert_eq!(kept.due(second * S).len(), 1, "at {second} s");
            assert_eq!(
                kept.heard(job(), CoordinatorReply::None { is_live: false }, second * S),
                RetentionDecision::Keep
            );
        }
        assert_eq!(kept.due(16 * S).len(), 1);
        assert_eq!(kept.heard(job(), CoordinatorReply::None { is_live: false }, 16 * S), RetentionDecision::Forget);
    }

    // A question that was asked while its coordinator could not be reached took
    // seconds to fail, and the next one came as late as after an answer: outputs
    // of a job that was over were kept for long after all had healed.
    #[test]
    fn a_coordinator_that_gave_no_answer_is_asked_again_at_once() {
        for is_live in [true, false] {
            let mut kept = idle();
            assert_eq!(kept.due(4 * S).len(), 1);
            assert_eq!(kept.heard(job(), CoordinatorReply::None { is_live }, 7 * S), RetentionDecision::Keep);
            assert_eq!(kept.due(7 * S).len(), 1, "live: {is_live}");
            assert_eq!(kept.heard(job(), CoordinatorReply::Over, 7 * S), RetentionDecision::Release);
        }
        let mut kept = idle();
        assert_eq!(kept.due(4 * S).len(), 1);
        assert_eq!(kept.heard(job(), CoordinatorReply::Runs, 7 * S), RetentionDecision::Keep);
        assert_eq!(kept.due(8 * S), [], "it has answered");
    }

    #[test]
    fn a_coordinator_that_has_restarted_does_not_keep_its_job_by_falling_silent() {
        let (mut kept, silent) = (idle(), CoordinatorReply::None { is_live: true });
        assert_eq!(kept.heard(job(), CoordinatorReply::Unknown, 4 * S), RetentionDecision::Keep);
        assert_eq!(kept.heard(job(), silent, 8 * S), RetentionDecision::Keep);
        assert_eq!(kept.heard(job(), silent, 14 * S), RetentionDecision::Forget);
    }

    #[test]
    fn a_coordinator_that_comes_back_in_time_keeps_its_job() {
        let mut kept = idle();
        assert_eq!(kept.due(4 * S).len(), 1);
        assert_eq!(kept.heard(job(), CoordinatorReply::None { is_live: false }, 4 * S), RetentionDecision::Keep);
        assert_eq!(kept.due(8 * S).len(), 1);
        assert_eq!(kept.heard(job(), CoordinatorReply::Runs, 8 * S), RetentionDecision::Keep);
        assert_eq!(kept.due(16 * S).len(), 1);
        assert_eq!(kept.heard(job(), CoordinatorReply::None { is_live: false }, 16 * S), RetentionDecision::Keep);
    }
}
