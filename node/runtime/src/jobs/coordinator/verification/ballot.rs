//! The results that peers have given for one attempt, and what follows from them.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::{PeerId, TaskSpec};

use crate::jobs::worker::TaskResult;

/// An attempt whose first run has finished.
pub(super) struct Ballot {
    pub(super) task: TaskSpec,
    /// The peer of the first run. Only its output is ever read.
    pub(super) holder: PeerId,
    pub(super) result: TaskResult,
    /// The sums of up to three fingerprints. Rows are not counted: a program's output comes in any number of pieces.
    pub(super) votes: Vec<(PeerId, u128)>,
    /// The peer that repeats the task now.
    pub(super) asked: Option<PeerId>,
    /// The peers on which a repetition has failed, and when each may be asked again.
    pub(super) resting: BTreeMap<PeerId, Duration>,
    pub(super) failures: u32,
    /// Since when no peer could be asked.
    pub(super) waits_since: Option<Duration>,
}

pub(super) enum Verdict {
    /// Another vote is needed.
    Open,
    Agreed,
    Outvoted(PeerId),
    AllDiffer,
}

impl Ballot {
    pub(super) fn new(task: TaskSpec, holder: PeerId, result: TaskResult) -> Self {
        let votes = vec![(holder, result.report.fingerprint.sum)];
        Self { task, holder, result, votes, asked: None, resting: BTreeMap::new(), failures: 0, waits_since: None }
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = PeerId> {
        self.votes.iter().map(|(peer, _)| *peer)
    }

    pub(super) fn verdict(&self) -> Verdict {
        match self.votes[..] {
            [(_, first), (_, second)] if first == second => Verdict::Agreed,
            [(_, first), (peer, _), (_, third)] if first == third => Verdict::Outvoted(peer),
            [(peer, _), (_, second), (_, third)] if second == third => Verdict::Outvoted(peer),
            [_, _, _] => Verdict::AllDiffer,
            _ => Verdict::Open,
        }
    }
}
