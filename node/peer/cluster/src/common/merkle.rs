//! Merkle trees over local registers or chunks, kept for other peers to compare.
//!
//! One walk builds the trees for all partners: each tree covers what both peers share
//! under one layout. They are kept until the next walk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_types::{LayoutId, MerkleTree, PeerId};

/// Leaves of all trees together, of some 24 bytes each; twice that while new trees are
/// built. Millions of items shared with fifty partners need as many. Partners beyond
/// this are not compared.
const LEAVES_MAX: usize = 4 << 20;

/// The trees that other peers can ask for.
#[derive(Default)]
pub struct PublishedTrees(Mutex<Option<Arc<MerkleTrees>>>);

impl PublishedTrees {
    /// Replaces the trees that others see.
    pub fn publish(&self, table: MerkleTrees) -> Arc<MerkleTrees> {
        let table = Arc::new(table);
        *self.0.lock() = Some(table.clone());
        table
    }

    /// Withdraws outdated trees.
    pub fn clear(&self) {
        *self.0.lock() = None;
    }

    /// The hashes of what is shared with a partner: of all branches, or of the leaves
    /// of one.
    pub fn sums(&self, layout: LayoutId, partner: PeerId, branch: Option<u8>) -> Option<Vec<u64>> {
        self.look(layout, partner, |sums| of(sums, branch))
    }

    /// The same, but nothing if they add up to the partner's `total`.
    pub fn sums_unless(&self, layout: LayoutId, partner: PeerId, branch: Option<u8>, total: u64) -> Option<Vec<u64>> {
        let unless = |sums: &MerkleTree| if sums.total(branch) == total { Vec::new() } else { of(sums, branch) };
        self.look(layout, partner, unless)
    }

    fn look<T>(&self, layout: LayoutId, partner: PeerId, look: impl FnOnce(&MerkleTree) -> T) -> Option<T> {
        let table = self.0.lock().clone().filter(|table| table.layout == layout)?;
        table.with(partner).map(look)
    }
}

fn of(sums: &MerkleTree, branch: Option<u8>) -> Vec<u64> {
    branch.map_or_else(|| sums.branches(), |branch| sums.leaves(branch))
}

/// A Merkle tree for each partner, under one layout.
pub struct MerkleTrees {
    layout: LayoutId,
    partners: BTreeMap<PeerId, MerkleTree>,
    leaves: usize,
    leaves_max: usize,
    /// Partners beyond the limit.
    left_out: BTreeSet<PeerId>,
}

impl MerkleTrees {
    /// Empty trees under a layout, with a bounded number of leaves.
    pub fn new(layout: LayoutId) -> Self {
        Self::of_at_most(LEAVES_MAX, layout)
    }

    fn of_at_most(leaves_max: usize, layout: LayoutId) -> Self {
        Self { layout, partners: BTreeMap::new(), leaves: 0, leaves_max, left_out: BTreeSet::new() }
    }

    /// Adds an item that is shared with a partner.
    pub fn add(&mut self, partner: PeerId, leaf: u16, hash: u64) {
        if self.left_out.contains(&partner) {
            return;
        }
        if self.partners.entry(partner).or_default().add(leaf, hash) {
            self.leaves += 1;
        }
        if self.leaves > self.leaves_max {
            self.leaves -= self.partners.remove(&partner).map_or(0, |sums| sums.len());
            self.left_out.insert(partner);
        }
    }

    /// The peers that share something with this one.
    pub fn partners(&self) -> BTreeSet<PeerId> {
        self.partners.keys().chain(&self.left_out).copied().collect()
    }

    /// Whether there was room for the trees of all partners.
    pub fn has_all_partners(&self) -> bool {
        self.left_out.is_empty()
    }

    /// The tree for a partner; `None` if there was no room for it.
    pub fn with(&self, partner: PeerId) -> Option<&MerkleTree> {
        static NOTHING: MerkleTree = MerkleTree::new();
        let is_left_out = self.left_out.contains(&partner);
        (!is_left_out).then(|| self.partners.get(&partner).unwrap_or(&NOTHING))
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::MeshId;

    use super::*;

    fn layout(version: u64) -> LayoutId {
        LayoutId { mesh: MeshId::from_bytes([1; 16]), version }
    }

    fn peer(n: u8) -> PeerId {
        PeerId::from_bytes([n; 32])
    }

    #[test]
    fn sums_are_told_of_their_layout_only_and_not_where_they_are_the_same() {
        let (compared, mut table) = (PublishedTrees::default(), MerkleTrees::new(layout(1)));
        assert_eq!(compared.sums(layout(1), peer(1), None), None);
        table.add(peer(1), 0x0203, 7);
        let table = compared.publish(table);
        assert_eq!(compared.sums(layout(2), peer(1), None), None);
        let branches = compared.sums(layout(1), peer(1), None).unwrap();
        assert_eq!((branches[2], branches.len()), (7, MerkleTree::WIDTH));
        assert_eq!(compared.sums_unless(layout(1), peer(1), None, 8), Some(branches));
        let total = table.with(peer(1)).unwrap().total(Some(2));
        assert_eq!(compared.sums_unless(layout(1), peer(1), Some(2), total), Some(vec![]));
        // A partner that shares nothing has an empty tree.
        assert_eq!(compared.sums_unless(layout(1), peer(2), None, 0), Some(vec![]));
        compared.clear();
        assert_eq!(compared.sums(layout(1), peer(1), None), None);
    }

    #[test]
    fn who_comes_when_there_is_no_room_is_left_out_and_keeps_nobody_else_out() {
        let mut table = MerkleTrees::of_at_most(2_000, layout(1));
        for leaf in 0..1_000 {
            table.add(peer(1), leaf, 1);
            table.add(peer(2), leaf, 1);
        }
        assert!(table.left_out.is_empty());
        for leaf in 0..100 {
            table.add(peer(3), leaf, 1);
            table.add(peer(1), leaf, 1);
        }
        assert!(table.with(peer(3)).is_none());
        assert_eq!(table.with(peer(1)).unwrap().leaves(0)[99], 2);
        assert_eq!((table.leaves, table.partners().len()), (2_000, 3));
    }
}
