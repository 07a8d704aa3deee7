//! Writes that skip the prepare phase, because they continue the proposer's own last write.
//!
//! That phase finds the newest value below a ballot. If a quorum has accepted a value at the ballot directly below,
//! the answer is known. See "Chained writes" in `docs/design/consensus.md`.

use bytes::Bytes;
use shoal_types::{Ballot, PeerId};

use super::{Action, Decision, Proposal};

/// A value that a quorum has accepted. It permits one write at the next ballot, so it cannot be cloned.
#[derive(Debug)]
pub struct ChosenValue {
    pub(super) ballot: Ballot,
    pub(super) value: Option<Bytes>,
}

impl<C: FnMut(Option<&Bytes>) -> Decision> Proposal<C> {
    /// Like [`Proposal::start`], but a write costs one round trip and one sync if nobody has proposed since `chosen`.
    ///
    /// `chosen` must come from the same register and the same acceptors. Peer ids must be far apart as numbers, as
    /// public keys and hashes are, because a chain uses the ids that follow its proposer's.
    pub fn start_after(&mut self, chosen: ChosenValue) -> Vec<Action> {
        // Only a quorum can confirm a read or a refusal.
        match (successor(chosen.ballot), (self.change)(chosen.value.as_ref())) {
            (Some(ballot), Decision::Write(value)) => {
                self.ballot = ballot;
                self.write(chosen.value, value)
            }
            _ => self.start(),
        }
    }

    /// Returns what the last round has had a quorum accept, at most once.
    pub fn take_chosen(&mut self) -> Option<ChosenValue> {
        self.chosen.take()
    }
}

/// The least ballot above this one.
fn successor(ballot: Ballot) -> Option<Ballot> {
    let mut id = *ballot.proposer.as_bytes();
    let last = id.iter().rposition(|byte| *byte < u8::MAX)?;
    id[last] += 1;
    id[last + 1..].fill(0);
    Some(Ballot { counter: ballot.counter, proposer: PeerId::from_bytes(id) })
}
