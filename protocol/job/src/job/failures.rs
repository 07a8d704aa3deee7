//! Failed attempts: which are tried again, and when.

use std::time::Duration;

use shoal_types::{Error, ErrorClass, ErrorCode, JobEvent, OutputId, PeerId};

use super::{Action, Job, Phase, Place};
use crate::task::TaskState;

/// The pause before a task's second attempt. It doubles with each failure.
const FIRST_PAUSE: Duration = Duration::from_millis(500);

/// The pause between the attempts of a task that waits for a peer to return.
const WAITING_PAUSE: Duration = Duration::from_secs(2);

/// After so many attempts a waiting task uses the number of its last one again: the numbers of
/// one plan are bounded, and a failed attempt has left no output.
const NUMBERED_ATTEMPTS_MAX: u32 = 100;

/// How long a job bears failures that may pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureTolerance {
    /// A task is tried again at once, so a small query fails at once.
    None,
    /// Attempts are seconds apart: enough for a death to become known.
    Brief,
    /// A task also waits for a lost chunk or a quorum, for as long as that takes.
    Endless,
}

impl Job {
    /// Sets how the next failures are borne.
    pub fn set_patience(&mut self, patience: FailureTolerance) {
        self.patience = patience;
    }

    pub(super) fn fail(&mut self, output: OutputId, peer: PeerId, error: Error, actions: &mut Vec<Action>) {
        let Some(((at, partition), attempt)) = self.running_attempt(output, peer) else { return };
        actions.push(Action::Happened(JobEvent::AttemptFailed { output, peer, error: error.clone() }));
        if self.postpone_failure((at, partition), &error, actions) {
            return;
        }
        let (config, patience, has_time) = (self.config, self.patience, self.time.is_some());
        let waits = match error {
            Error::Busy { retry_after_ms, .. } => Some(Duration::from_millis(retry_after_ms).min(WAITING_PAUSE)),
            Error::ChunkLost { .. } | Error::NoQuorum { .. } if patience == FailureTolerance::Endless => {
                Some(WAITING_PAUSE)
            }
            _ => None,
        };
        let waits = waits.filter(|_| has_time);
        let is_excused = waits.is_none() && self.is_excused(peer, &error);
        let task = &mut self.stages[at].tasks[partition];
        let other = task.state.without(attempt);
        let cause = if is_excused { error.clone() } else { task.first_cause.get_or_insert(error.clone()).clone() };
        let (pause, is_exhausted) = match (&error, waits.or(is_excused.then_some(Duration::ZERO))) {
            (_, Some(pause)) => {
                if task.attempts() >= NUMBERED_ATTEMPTS_MAX && attempt.number + 1 == task.next_attempt {
                    task.next_attempt -= 1;
                }
                (pause, false)
            }
            // Its input was lost: that is not its own failure.
            (Error::OutputLost { .. }, None) => {
                task.losses += 1;
                (Duration::ZERO, task.losses > config.losses_max)
            }
            (_, None) => {
                let pause = if patience == FailureTolerance::None { Duration::ZERO } else { FIRST_PAUSE };
                let pause = pause * (1 << task.failures.min(4));
                task.failures += 1;
                (pause, !may_pass(&error) || task.failures >= config.attempts_max)
            }
        };
        let attempts = task.attempts();
        let state = other.unwrap_or_else(|| self.pending_after(pause, &error));
        self.set_state((at, partition), state);
        if is_excused {
            self.avoid_guest(peer, (at, partition), &error);
        }
        match error {
            _ if is_exhausted && error.class() == ErrorClass::Retry => {
                self.give_up(Error::exhausted(output.task.to_string(), attempts, cause), actions);
            }
            _ if is_exhausted => self.give_up(error, actions),
            Error::OutputLost { output: lost, .. } => self.lose_output(lost),
            _ => {}
        }
    }

    /// A finished output is lost. Its task runs again if the output is still needed.
    pub(super) fn lose_output(&mut self, output: OutputId) {
        let Some((at, partition)) = self.place_of(output.task).filter(|place| !self.is_read(*place)) else { return };
        let holder = match self.stages[at].tasks[partition].state {
            TaskState::Done { attempt, peer, .. } if attempt == output.attempt => peer,
            _ => return,
        };
        self.stages[at].tasks[partition].losses += u32::from(!self.is_dispensable(holder));
        self.set_state((at, partition), TaskState::Pending);
        self.note_loss_with(holder, (at, partition));
        if self.phase == Phase::Answered && at + 1 == self.stages.len() {
            self.phase = Phase::Running;
        }
    }

    /// The state of a task that may run again after `pause`.
    pub(super) fn pending_after(&self, pause: Duration, cause: &Error) -> TaskState {
        match self.time {
            Some(now) if !pause.is_zero() => TaskState::Delayed { until: now + pause, cause: cause.clone() },
            Some(_) | None => TaskState::Pending,
        }
    }

    pub(super) fn end_delays(&mut self) {
        let now = self.now();
        let is_due = |&(at, partition): &Place| matches!(self.stages[at].tasks[partition].state, TaskState::Delayed { until, .. } if until <= now);
        for place in self.delayed_tasks().filter(is_due).collect::<Vec<_>>() {
            self.set_state(place, TaskState::Pending);
        }
    }

    pub(super) fn delayed_tasks(&self) -> impl Iterator<Item = Place> {
        let stages = self.stages.iter().enumerate();
        stages.flat_map(|(at, stage)| stage.delayed.iter().map(move |partition| (at, *partition)))
    }
}

fn may_pass(error: &Error) -> bool {
    error.class() == ErrorClass::Retry || error.is(ErrorCode::KilledProcess)
}
