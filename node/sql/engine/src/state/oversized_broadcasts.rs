//! Remembers the queries in which an estimate broadcast a side that proved far too large.
//!
//! The task that finds this fails with [`Error::WrongGuess`], and the query is planned again without trusting
//! estimates. The lesson holds for the same tables only. There any peer's first plan fails in the same way, so the
//! answer comes from the same plan whatever ran before.

use std::collections::VecDeque;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, FragmentId, QuerySource, Result, wire};

/// Lessons are kept for this many queries. The oldest is evicted.
const QUERIES_MAX: usize = 256;

/// Tells these notes of an error from those of a schema's correction.
const NOTES_PREFIX: &[u8] = b"\xffbroadcast";

/// Names a query that can be planned again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlanIdentity {
    source: FragmentId,
    /// The key of the plan cache: the query and its tables.
    pub plan: FragmentId,
}

impl PlanIdentity {
    pub(crate) fn new(source: &QuerySource, plan: FragmentId) -> Self {
        Self { source: FragmentId::of(&source.bytes), plan }
    }

    /// Returns the error of a task whose broadcast side is too large.
    pub(crate) fn refuted(self) -> Result<Error> {
        Ok(Error::WrongGuess {
            object: "the query".into(),
            what: "a side of a join is too large to broadcast".into(),
            hint: "run the query again".into(),
            notes: [NOTES_PREFIX, &wire::encode(&self)?].concat().into(),
        })
    }

    /// Returns `None` for the notes of any other wrong guess.
    pub(crate) fn from_notes(notes: &[u8]) -> Option<Self> {
        wire::decode(notes.strip_prefix(NOTES_PREFIX)?).ok()
    }
}

/// The latest refuted plans, each with whether its query is still to be planned again.
#[derive(Debug, Default)]
pub(crate) struct OversizedBroadcasts(Mutex<VecDeque<(PlanIdentity, bool)>>);

impl OversizedBroadcasts {
    pub(crate) fn learn(&self, refuted: PlanIdentity) {
        let mut lessons = self.0.lock();
        lessons.retain(|(known, _)| *known != refuted);
        lessons.push_back((refuted, true));
        if lessons.len() > QUERIES_MAX {
            lessons.pop_front();
        }
    }

    /// Whether this plan was refuted. The next plan of a query counts as refuted even if a table has changed
    /// meanwhile, or a query of a growing table would never end.
    pub(crate) fn is_refuted(&self, identity: PlanIdentity) -> bool {
        let mut is_refuted = false;
        for (known, is_pending) in self.0.lock().iter_mut().filter(|(known, _)| known.source == identity.source) {
            is_refuted |= std::mem::take(is_pending) || known.plan == identity.plan;
        }
        is_refuted
    }
}
