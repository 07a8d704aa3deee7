//! How far a peer's disk has come with its promises, so that others can tell when it has gone back.
//!
//! See `docs/design/witnesses.md`.

use serde::{Deserialize, Serialize};

/// The runs that a history names. A mark from before them is believed.
const RUNS_MAX: usize = 16;

/// A point in the history of one peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromiseMark {
    /// Drawn at each start, so that two copies of a directory go different ways.
    pub run: u64,
    /// Grows with each mark, over all runs.
    pub count: u64,
}

/// The last mark of each of a peer's latest runs, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromiseHistory {
    runs: Vec<PromiseMark>,
    /// The last count of the runs that were dropped.
    dropped_count: u64,
}

impl PromiseHistory {
    pub fn last(&self) -> Option<PromiseMark> {
        self.runs.last().copied()
    }

    /// Adds a mark.
    pub fn advance(&mut self, run: u64) {
        let count = self.last().map_or(0, |last| last.count).saturating_add(1);
        self.runs.pop_if(|last| last.run == run);
        self.runs.push(PromiseMark { run, count });
        if self.runs.len() > RUNS_MAX {
            self.dropped_count = self.runs.remove(0).count;
        }
    }

    /// Whether the peer with this history remembers all that it had promised at a mark.
    pub fn contains(&self, mark: PromiseMark) -> bool {
        mark.count <= self.dropped_count
            || self.runs.iter().any(|last| last.run == mark.run && last.count >= mark.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(runs: &[u64]) -> PromiseHistory {
        let mut history = PromiseHistory::default();
        runs.iter().for_each(|run| history.advance(*run));
        history
    }

    #[test]
    fn a_copy_lacks_the_later_marks_of_its_original_however_far_it_goes_itself() {
        let seen = after(&[1, 1, 1]).last().unwrap();
        assert!(after(&[1, 1, 1]).contains(seen) && after(&[1, 1, 1, 1, 2]).contains(seen));
        for copy in [&[][..], &[1, 1], &[1, 1, 2, 2, 2]] {
            assert!(!after(copy).contains(seen), "{copy:?}");
        }
    }

    #[test]
    fn a_witness_that_was_away_for_many_runs_accuses_nobody() {
        let history = after(&(1..100).collect::<Vec<_>>());
        assert!(history.contains(after(&[1, 2]).last().unwrap()) && history.runs.len() == RUNS_MAX);
    }
}
