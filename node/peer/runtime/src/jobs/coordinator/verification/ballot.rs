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
    /// Up to three.
    pub(super) votes: Vec<(PeerId, Vote)>,
    /// The peer that repeats the task now.
    pub(super) asked: Option<PeerId>,
    /// The peers on which a repetition has failed, and when each may be asked again.
    pub(super) resting: BTreeMap<PeerId, Duration>,
    pub(super) failures: u32,
    /// Since when no peer could be asked.
    pub(super) waits_since: Option<Duration>,
}

/// What two runs must agree on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Vote {
    /// The sum of the fingerprint. Rows are not counted: a program's output comes in any number of pieces.
    digest: u128,
    /// The processes that failed while the task went on. One that prints nothing leaves the same digest.
    failed: u64,
}

impl Vote {
    pub(super) fn of(result: &TaskResult) -> Self {
        Self { digest: result.report.fingerprint.sum, failed: result.programs.as_ref().map_or(0, |it| it.failed) }
    }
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
        let votes = vec![(holder, Vote::of(&result))];
        Self { task, holder, result, votes, asked: None, resting: BTreeMap::new(), failures: 0, waits_since: None }
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = PeerId> {
        self.votes.iter().map(|(peer, _)| *peer)
    }

    /// Whether more processes have failed on each other voter than on this one.
    pub(super) fn has_fewest_failures(&self, peer: PeerId) -> bool {
        let own = self.votes.iter().find(|(voter, _)| *voter == peer).map_or(0, |(_, vote)| vote.failed);
        self.votes.iter().all(|(voter, vote)| *voter == peer || vote.failed > own)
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
