//! Finds missing replicas by comparing Merkle trees instead of asking for every chunk.
//!
//! ```text
//!   A                                         B, an owner of some of the same chunks
//!     |  walk: a tree over the chunks here
//!     |--- ChunkSums(all, total) --------------->|  nothing, if its tree has the same total;
//!     |                                          |  else 256 hashes, one a branch
//!     |--- ChunkSums(branch, total) ------------>|  256 hashes, one a leaf, of a branch that differs
//!     |--- ChunkHas(ids) ----------------------->|  the chunks in leaves that differ
//!     |    send what it lacks
//! ```
//!
//! Each pair of peers has a tree over the chunks that both own ([`MerkleTree`]); the first 16
//! bits of a chunk's id select its leaf. Chunks that no tree covers are asked for by
//! id: misplaced ones, and those shared with a partner without a tree.
//!
//! The two trees are not from the same moment. A chunk that was written in between
//! seems to differ, which costs a question. One that was lost in between is found a
//! round later. Nothing is deleted because of a tree: surplus copies are deleted after
//! all owners have confirmed theirs by id, and old owners are released after a round
//! that asked by ids. Rounds in a joint layout, the first one in a settled layout, and
//! those while a member is unreachable therefore do without trees.
//!
//! Owners that disagree about the number of copies of a chunk may have different trees
//! for good, which costs the ids of a leaf in each round. Chunks can be constructed
//! whose hashes cancel out; `shoal health` asks by ids and would find them.
//!
//! Cost, while nothing differs: a walk that finds the owners of each chunk (some 2 us),
//! about 24 bytes for each leaf, and one small call to each partner.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::merkle::MerkleTrees;
use shoal_messages::{Request, Response};
use shoal_types::{ChunkId, Error, MerkleTree, PeerId, Result};

use crate::chunks::guard;
use crate::repair::Repair;

/// Chunks looked at in one step.
const PAGE: usize = 1_000;

/// Partners compared with at once.
const PARTNERS_AT_ONCE: usize = 16;

/// Ticks that a member which has just come back gets to build its trees. A million
/// chunks take some seconds; one that takes longer is asked by ids.
const BACK_TICKS: u32 = 25;

/// Ticks between asking it for them.
const BACK_LOOK_TICKS: u32 = 5;

/// Branches compared at once with one of them.
const BRANCHES_AT_ONCE: usize = 4;

/// If a branch has at most so many leaves, all of its chunks are asked for: their ids
/// are no longer than the hashes.
const LEAVES_MIN: usize = 64;

/// The chunks to be asked for by id.
pub(super) struct MerkleDiff {
    /// The leaves that differ, for each partner with a tree. Chunks shared with other
    /// partners are all asked for.
    leaves: BTreeMap<PeerId, BTreeSet<u16>>,
    /// Whether there are chunks that no tree covers.
    is_partial: bool,
}

impl MerkleDiff {
    /// Whether to ask an owner for a chunk that this peer owns, too.
    pub(super) fn has(&self, owner: PeerId, chunk: ChunkId) -> bool {
        self.leaves.get(&owner).is_none_or(|leaves| leaves.contains(&leaf_of(chunk)))
    }

    /// Whether there is nothing to ask for.
    pub(super) fn is_nothing(&self) -> bool {
        !self.is_partial && self.leaves.values().all(BTreeSet::is_empty)
    }
}

impl Repair {
    /// Builds the trees for other peers to compare.
    pub(super) async fn publish_trees(&self, layout: &ClusterMap) -> Result<()> {
        let (table, _) = self.hash_chunks(layout).await?;
        self.chunk_trees.publish(table);
        Ok(())
    }

    /// Withdraws the trees, which are outdated.
    pub(super) fn clear_trees(&self) {
        self.chunk_trees.clear();
    }

    /// Compares with all partners, under a settled layout with all members reachable.
    /// If some are just `back`, it waits until they have their trees.
    pub(super) async fn merkle_diff(&self, layout: &ClusterMap, back: &BTreeSet<PeerId>) -> Result<MerkleDiff> {
        let (table, misplaced) = self.hash_chunks(layout).await?;
        let table = self.chunk_trees.publish(table);
        let (now, tick) = (self.ports.clock.now(), self.config.timing.tick);
        // While a member was unreachable, nobody had trees; all build them now.
        let until = if back.is_empty() { now } else { now + tick * BACK_TICKS };
        let asked = stream::iter(table.partners()).map(|partner| {
            let ours = table.with(partner);
            async move {
                let leaves = match ours {
                    Some(ours) => self.differing_leaves(layout, partner, ours, until).await,
                    None => Ok(None),
                };
                // A partner that does not answer does not stop the others.
                let leaves = leaves.unwrap_or_else(|error| {
                    tracing::info!(%error, partner = %partner.short(), "a partner did not send its Merkle tree");
                    None
                });
                (partner, leaves)
            }
        });
        let asked: Vec<(PeerId, Option<BTreeSet<u16>>)> = asked.buffer_unordered(PARTNERS_AT_ONCE).collect().await;
        let is_partial = misplaced > 0 || asked.iter().any(|(_, leaves)| leaves.is_none());
        let leaves = asked.into_iter().filter_map(|(partner, leaves)| Some((partner, leaves?))).collect();
        Ok(MerkleDiff { leaves, is_partial })
    }

    /// Walks through all chunks here: the trees for all partners, and the number of
    /// misplaced chunks.
    async fn hash_chunks(&self, layout: &ClusterMap) -> Result<(MerkleTrees, u64)> {
        let (mut table, mut misplaced, mut after) = (MerkleTrees::new(layout.id()), 0, None);
        loop {
            let store = self.ports.store.clone();
            let page = self.blocking(move || guard::with_copies(&*store, after, PAGE)).await?;
            let Some((last, _)) = page.last().copied() else {
                return Ok((table, misplaced));
            };
            after = Some(last);
            for (chunk, copies) in page {
                let owners = layout.owners_of(chunk, copies).current;
                if !owners.contains(&self.me) {
                    misplaced += u64::from(!self.chunks.guard.is_unreferenced(chunk));
                } else if self.chunks.guard.is_kept(chunk) {
                    for partner in owners.into_iter().filter(|owner| *owner != self.me) {
                        table.add(partner, leaf_of(chunk), hash_of(chunk));
                    }
                }
            }
        }
    }

    /// The leaves in which a partner has something else; `None` if it has no tree until
    /// then.
    async fn differing_leaves(
        &self,
        layout: &ClusterMap,
        partner: PeerId,
        ours: &MerkleTree,
        until: Duration,
    ) -> Result<Option<BTreeSet<u16>>> {
        if self.has_injected(InjectedBug::SumsAgree) {
            return Ok(Some(BTreeSet::new()));
        }
        let clock = &self.ports.clock;
        let theirs = loop {
            match self.chunk_sums_of(layout, partner, None, ours).await {
                Ok(Some(theirs)) => break theirs,
                answer if clock.now() >= until => return answer.map(|_| None),
                Ok(None) | Err(_) => clock.sleep(self.config.timing.tick * BACK_LOOK_TICKS).await,
            }
        };
        let branches = stream::iter(ours.differing_branches(&theirs)).map(|branch| async move {
            // Without chunks here there is nothing to send.
            if ours.leaves_in(branch).count() <= LEAVES_MIN {
                return Ok::<_, Error>(Some(ours.leaves_in(branch).collect()));
            }
            let theirs = self.chunk_sums_of(layout, partner, Some(branch), ours).await?;
            Ok(theirs.map(|theirs| ours.differing_leaves(branch, &theirs)))
        });
        let branches: Vec<Option<Vec<u16>>> = branches.buffered(BRANCHES_AT_ONCE).try_collect().await?;
        let leaves: Option<Vec<Vec<u16>>> = branches.into_iter().collect();
        Ok(leaves.map(|leaves| leaves.into_iter().flatten().collect()))
    }

    /// The hashes of a partner, or nothing if they equal ours. `None` if it has no
    /// tree.
    async fn chunk_sums_of(
        &self,
        layout: &ClusterMap,
        partner: PeerId,
        branch: Option<u8>,
        ours: &MerkleTree,
    ) -> Result<Option<Vec<u64>>> {
        let request = Request::ChunkSums { layout: layout.id(), branch, total: ours.total(branch) };
        match self.call(partner, request).await? {
            Response::ChunkSums(sums) => Ok(sums.filter(|sums| sums.is_empty() || sums.len() == MerkleTree::WIDTH)),
            _ => Err(self.unexpected("sums of chunks")),
        }
    }
}

/// The leaf that a chunk belongs to.
fn leaf_of(chunk: ChunkId) -> u16 {
    let [high, low, ..] = *chunk.as_bytes();
    u16::from_be_bytes([high, low])
}

/// The hash of a chunk in its leaf. The id is a hash already.
fn hash_of(chunk: ChunkId) -> u64 {
    let bytes = chunk.as_bytes();
    u64::from_le_bytes(std::array::from_fn(|at| bytes[at + 8]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_sums_say_nothing_of_is_asked_for_and_else_only_what_differs() {
        let (one, other) = (ChunkId::of(b"1"), ChunkId::of(b"2"));
        let peer = |n| PeerId::from_bytes([n; 32]);
        let leaves = BTreeMap::from([(peer(1), BTreeSet::from([leaf_of(one)])), (peer(2), BTreeSet::new())]);
        let differing = MerkleDiff { leaves, is_partial: false };
        assert!(differing.has(peer(1), one) && !differing.has(peer(1), other));
        assert!(!differing.has(peer(2), one));
        assert!(differing.has(peer(3), one), "nothing is known of it");
        assert!(!differing.is_nothing());
        let nothing = BTreeMap::from([(peer(2), BTreeSet::new())]);
        assert!(MerkleDiff { leaves: nothing.clone(), is_partial: false }.is_nothing());
        assert!(!MerkleDiff { leaves: nothing, is_partial: true }.is_nothing());
    }
}
