//! Keeps Merkle trees over the accepted ballots current, for anti-entropy.
//!
//! One scan builds the trees under a layout. From then on the acceptor updates them with each write, so comparing them
//! reads no register. It reports a write before the store shows it, which lets the scan skip exactly the registers that
//! are already counted.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_register::merkle::{hash_of, leaf_of};
use shoal_types::{Ballot, LayoutId, MerkleTree, PeerId, RegisterEntry, RegisterKey, RegisterKind, Result};

use crate::common::cluster_map::ClusterMap;
use crate::common::merkle::MerkleTrees;
use crate::consensus::Consensus;
use crate::consensus::register_scan::{self, ScanPosition};

/// Changed registers that are remembered, some 100 bytes each. Differences in others take a scan to find.
const RECENT_MAX: usize = 100_000;

/// Registers that may change ahead of the first scan, some 20 bytes each. Beyond that, the scan is given up.
const AHEAD_MAX: usize = 1 << 20;

/// A register that accepts a value or is deleted. [`Ballot::ZERO`] stands for no value.
pub(super) struct BallotChange {
    pub(super) key: RegisterKey,
    pub(super) before: Ballot,
    pub(super) after: Ballot,
}

/// A tree for each partner, over the registers that both accept.
#[derive(Default)]
pub struct RegisterSums {
    state: Mutex<Option<Sums>>,
    /// Held during the scan that builds the trees.
    building: tokio::sync::Mutex<()>,
}

struct Sums {
    me: PeerId,
    layout: Arc<ClusterMap>,
    trees: MerkleTrees,
    /// `None` once the trees are complete.
    scan: Option<FirstScan>,
    /// The changed registers that anti-entropy has not yet found equal on all acceptors.
    recent: BTreeSet<RegisterKey>,
}

struct FirstScan {
    counted_until: ScanPosition,
    /// Hashes of the keys behind that position which a write has counted.
    ahead: BTreeSet<u64>,
}

impl Consensus {
    /// Scans the registers here to build the trees, unless they are complete for this layout. Returns whether it did.
    pub async fn build_register_sums(&self, layout: &Arc<ClusterMap>) -> Result<bool> {
        let _one = self.sums.building.lock().await;
        let is_complete = |sums: &Sums| sums.is_ready(layout.id()) && sums.trees.has_all_partners();
        if self.sums.state.lock().as_ref().is_some_and(is_complete) {
            return Ok(false);
        }
        self.sums.begin(self.me, layout);
        // A write that was reported before the trees existed must be visible to the scan.
        self.flush(layout.id()).await?;
        let mut from = Some(register_scan::FIRST);
        while let Some(begin) = from {
            let (page, next) = self.scan_registers(begin).await?;
            if !self.sums.count_page(&page, next.clone()) {
                return Err(self.not_ready("its registers could not be summed while they changed"));
            }
            from = next;
        }
        Ok(true)
    }
}

impl RegisterSums {
    /// Looks at the tree that is shared with a partner, if it is complete for this layout.
    pub fn with_tree<T>(&self, layout: LayoutId, partner: PeerId, look: impl FnOnce(&MerkleTree) -> T) -> Option<T> {
        self.state.lock().as_ref().filter(|sums| sums.is_ready(layout))?.trees.with(partner).map(look)
    }

    /// Answers a partner with the sums of all branches, or of the leaves of one.
    pub fn of(&self, layout: LayoutId, partner: PeerId, branch: Option<u8>) -> Option<Vec<u64>> {
        self.with_tree(layout, partner, |tree| branch.map_or_else(|| tree.branches(), |branch| tree.leaves(branch)))
    }

    /// Removes and returns the registers that have changed recently.
    pub fn take_recent(&self) -> BTreeSet<RegisterKey> {
        self.state.lock().as_mut().map(|sums| std::mem::take(&mut sums.recent)).unwrap_or_default()
    }

    /// Gives back recent registers that may still differ.
    pub fn keep_recent(&self, keys: Vec<RegisterKey>) {
        if let Some(sums) = &mut *self.state.lock() {
            keys.into_iter().for_each(|key| sums.remember(key));
        }
    }

    /// Drops the trees, because they may not match the store.
    pub fn discard(&self) {
        *self.state.lock() = None;
    }

    /// Counts changes that are about to be written.
    pub(super) fn record(&self, changes: Vec<BallotChange>) {
        let mut guard = self.state.lock();
        if let Some(sums) = &mut *guard {
            changes.into_iter().for_each(|change| sums.record(change));
        }
        guard.take_if(|sums| sums.scan.as_ref().is_some_and(|scan| scan.ahead.len() > AHEAD_MAX));
    }

    fn begin(&self, me: PeerId, layout: &Arc<ClusterMap>) {
        let scan = Some(FirstScan { counted_until: register_scan::FIRST, ahead: BTreeSet::new() });
        let trees = MerkleTrees::new(layout.id());
        *self.state.lock() = Some(Sums { me, layout: layout.clone(), trees, scan, recent: BTreeSet::new() });
    }

    /// Counts the next page of the first scan. Returns `false` if the trees have been discarded.
    fn count_page(&self, page: &[RegisterEntry], next: Option<ScanPosition>) -> bool {
        let Some(sums) = &mut *self.state.lock() else { return false };
        let Some(FirstScan { ahead, .. }) = sums.scan.take() else { return false };
        for entry in page.iter().filter(|entry| !ahead.contains(&identity_of(&entry.key))) {
            sums.replace(&entry.key, Ballot::ZERO, entry.accepted);
        }
        sums.scan = next.map(|counted_until| FirstScan { counted_until, ahead });
        true
    }
}

impl Sums {
    fn is_ready(&self, layout: LayoutId) -> bool {
        self.layout.id() == layout && self.scan.is_none()
    }

    fn record(&mut self, BallotChange { key, before, after }: BallotChange) {
        let Some(position) = position_of(&key) else { return };
        let is_counted = match &mut self.scan {
            Some(scan) => position <= scan.counted_until || !scan.ahead.insert(identity_of(&key)),
            None => true,
        };
        self.replace(&key, if is_counted { before } else { Ballot::ZERO }, after);
        // All acceptors delete a tombstone together, and nothing is left to repair.
        if after == Ballot::ZERO {
            self.recent.remove(&key);
        } else {
            self.remember(key);
        }
    }

    fn replace(&mut self, key: &RegisterKey, before: Ballot, after: Ballot) {
        let acceptors = key.placed_by().map(|name| self.layout.acceptors(name).current).unwrap_or_default();
        if !acceptors.contains(&self.me) {
            return;
        }
        let hash = |ballot| if ballot == Ballot::ZERO { 0 } else { hash_of(key, ballot) };
        let (leaf, difference) = (leaf_of(key), hash(after).wrapping_sub(hash(before)));
        for partner in acceptors.into_iter().filter(|peer| *peer != self.me) {
            self.trees.add(partner, leaf, difference);
        }
    }

    fn remember(&mut self, key: RegisterKey) {
        if self.recent.len() < RECENT_MAX {
            self.recent.insert(key);
        }
    }
}

fn identity_of(key: &RegisterKey) -> u64 {
    hash_of(key, Ballot::ZERO)
}

fn position_of(key: &RegisterKey) -> Option<ScanPosition> {
    let kind = match key {
        RegisterKey::Layout(..) => return None,
        RegisterKey::Object(_) => RegisterKind::Object,
        RegisterKey::Version(..) => RegisterKind::Version,
        RegisterKey::Bucket(_) => RegisterKind::Bucket,
    };
    Some((kind, key.place()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use shoal_mocks::info;
    use shoal_types::{ChunkId, Layout, MeshId};

    use super::*;
    use crate::membership::role::member_of;

    type Ballots = BTreeMap<RegisterKey, Ballot>;

    fn begin() -> (RegisterSums, LayoutId) {
        let members = Vec::from_iter((1..=3).map(|n| member_of(&info(n))));
        let first = Layout::first(MeshId::from_bytes([1; 16]), members[0].clone(), 3);
        let layout = Arc::new(ClusterMap::new(Arc::new(first.enter_joint(members).leave_joint())));
        let sums = RegisterSums::default();
        sums.begin(info(1).id, &layout);
        (sums, layout.id())
    }

    fn page(store: &Ballots, after: &ScanPosition, limit: usize) -> (Vec<RegisterEntry>, Option<ScanPosition>) {
        let rest = store.iter().filter(|(key, _)| position_of(key).unwrap() > *after).take(limit);
        let entry = |(key, accepted): (&RegisterKey, &Ballot)| RegisterEntry {
            key: key.clone(),
            promised: *accepted,
            accepted: *accepted,
            value: None,
        };
        let entries = Vec::from_iter(rest.map(entry));
        let next = entries.last().filter(|_| entries.len() == limit).and_then(|last| position_of(&last.key));
        (entries, next)
    }

    /// Creates, changes or deletes a few of forty registers. `step` numbers the writes and seeds them.
    fn write(sums: &RegisterSums, store: &mut Ballots, step: &mut u64) {
        for _ in 0..5 {
            *step += 1;
            let random = *ChunkId::of(&step.to_le_bytes()).as_bytes();
            let key = RegisterKey::Object(format!("b/{}", random[0] % 40).parse().unwrap());
            let after = if random[1] < 80 { Ballot::ZERO } else { Ballot { counter: *step, ..Ballot::ZERO } };
            let before = if after == Ballot::ZERO { store.remove(&key) } else { store.insert(key.clone(), after) };
            sums.record(vec![BallotChange { key, before: before.unwrap_or(Ballot::ZERO), after }]);
        }
    }

    #[test]
    fn writes_before_during_and_after_the_first_scan_leave_the_sums_of_a_fresh_scan() {
        let (mut store, mut step, partner) = (Ballots::new(), 0, info(2).id);
        for _ in 0..30 {
            write(&RegisterSums::default(), &mut store, &mut step);
            let ((sums, layout), mut from) = (begin(), Some(register_scan::FIRST));
            while let Some(position) = from {
                assert_eq!(sums.of(layout, partner, None), None);
                write(&sums, &mut store, &mut step);
                let (entries, next) = page(&store, &position, 4);
                write(&sums, &mut store, &mut step);
                assert!(sums.count_page(&entries, next.clone()));
                from = next;
            }
            write(&sums, &mut store, &mut step);
            let (fresh, _) = begin();
            assert!(fresh.count_page(&page(&store, &register_scan::FIRST, usize::MAX).0, None));
            assert_eq!(sums.of(layout, partner, None).unwrap(), fresh.of(layout, partner, None).unwrap());
        }
    }
}
