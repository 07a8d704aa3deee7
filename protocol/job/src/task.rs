//! One task of a job: where it stands, and what has happened to it.

use std::time::Duration;

use shoal_types::{Error, Fingerprint, PeerId, TaskReport};

/// One try at a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub(crate) number: u32,
    pub(crate) peer: PeerId,
    pub(crate) since: Duration,
}

/// Where a task stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TaskState {
    Pending,
    /// It is pending again at that time.
    Delayed {
        until: Duration,
        cause: Error,
    },
    /// A slow attempt has a rival on another peer.
    Running {
        attempt: Attempt,
        rival: Option<Attempt>,
    },
    Done {
        attempt: u32,
        peer: PeerId,
        report: TaskReport,
    },
}

impl TaskState {
    /// The attempts that run.
    pub(crate) fn attempts(&self) -> impl Iterator<Item = Attempt> + use<> {
        let both = match self {
            Self::Running { attempt, rival } => [Some(*attempt), *rival],
            Self::Pending | Self::Delayed { .. } | Self::Done { .. } => [None, None],
        };
        both.into_iter().flatten()
    }

    /// The state in which only the other attempt runs, if there is one.
    pub(crate) fn without(&self, ended: Attempt) -> Option<Self> {
        self.attempts().find(|other| *other != ended).map(|attempt| Self::Running { attempt, rival: None })
    }
}

/// The death of a peer while it ran a task.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Death {
    pub(crate) peer: PeerId,
    pub(crate) at: Duration,
    /// How long the task had run by then.
    pub(crate) after: Duration,
    pub(crate) proof: Proof,
}

/// Whether a lost peer has died, or only its link has broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proof {
    Pending,
    Confirmed,
    Refuted,
}

/// A task and its history.
#[derive(Debug, Clone)]
pub(crate) struct Task {
    pub(crate) state: TaskState,
    /// The numbers of the first attempt and of the next.
    first_attempt: u32,
    pub(crate) next_attempt: u32,
    /// Attempts that were started as rivals.
    pub(crate) races: u32,
    /// Attempts that failed by themselves.
    pub(crate) failures: u32,
    /// Times that a finished output, or an input under its reader, was lost.
    pub(crate) losses: u32,
    /// Attempts and outputs that were lost with guests.
    pub(crate) guest_losses: u32,
    pub(crate) deaths: Vec<Death>,
    /// That of the attempts that have finished. A task that has one kills no peer.
    pub(crate) fingerprint: Option<Fingerprint>,
    pub(crate) first_cause: Option<Error>,
}

impl Task {
    pub(crate) fn new(first_attempt: u32) -> Self {
        Self {
            state: TaskState::Pending,
            first_attempt,
            next_attempt: first_attempt,
            races: 0,
            failures: 0,
            losses: 0,
            guest_losses: 0,
            deaths: Vec::new(),
            fingerprint: None,
            first_cause: None,
        }
    }

    /// How many attempts have begun, rivals left out.
    pub(crate) fn attempts(&self) -> u32 {
        (self.next_attempt - self.first_attempt).saturating_sub(self.races)
    }

    /// The attempt of that number, if it runs on `peer`.
    pub(crate) fn running(&self, number: u32, peer: PeerId) -> Option<Attempt> {
        self.state.attempts().find(|attempt| attempt.number == number && attempt.peer == peer)
    }
}
