//! A layout, prepared to find the owners of chunks and names.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use shoal_placement::{FaultTolerance, NamePlacement, Owners, Placement, PlacementKey};
use shoal_types::{ChunkId, Layout, PeerId, ReplicationFactor};

/// Keys that are sampled to estimate shares, to about one percent.
const SAMPLED_KEYS: u64 = 4_096;

/// A layout with the owners of chunks and names. Prepared on first use (0.1 ms and 44
/// KB with 1,000 members), then about 2 us for each key.
pub struct ClusterMap {
    layout: Arc<Layout>,
    placement: OnceLock<Placement>,
    names: OnceLock<NamePlacement>,
    tolerances: OnceLock<Vec<FaultTolerance>>,
}

impl ClusterMap {
    /// Owners are looked up on first use.
    pub fn new(layout: Arc<Layout>) -> Self {
        Self { layout, placement: OnceLock::new(), names: OnceLock::new(), tolerances: OnceLock::new() }
    }

    /// The layout itself.
    pub fn layout(&self) -> &Arc<Layout> {
        &self.layout
    }

    /// The number that `copies` means under this layout.
    pub fn number(&self, copies: ReplicationFactor) -> usize {
        copies.of(self.layout.replicas) as usize
    }

    /// The owners of a chunk with the default number of copies.
    pub fn owners(&self, chunk: ChunkId) -> Owners {
        self.owners_of(chunk, ReplicationFactor::DEFAULT)
    }

    /// The owners of a chunk with so many copies.
    pub fn owners_of(&self, chunk: ChunkId, copies: ReplicationFactor) -> Owners {
        self.placement().owners(PlacementKey::of_chunk(chunk), self.number(copies))
    }

    /// Whether a peer is a present owner of a chunk.
    pub fn is_owner(&self, peer: PeerId, chunk: ChunkId) -> bool {
        self.is_owner_of(peer, chunk, ReplicationFactor::DEFAULT)
    }

    /// The same for a chunk with so many copies.
    pub fn is_owner_of(&self, peer: PeerId, chunk: ChunkId, copies: ReplicationFactor) -> bool {
        self.placement().current.owners(PlacementKey::of_chunk(chunk), self.number(copies)).contains(&peer)
    }

    /// The present owners of a chunk if only wanted members existed: `replicas` of
    /// them, in rank. Fastest if few are unwanted.
    pub fn owners_where(&self, chunk: ChunkId, replicas: usize, is_wanted: impl Fn(PeerId) -> bool) -> Vec<PeerId> {
        self.placement().current.owners_where(PlacementKey::of_chunk(chunk), replicas, is_wanted)
    }

    /// The acceptors of a name's register.
    pub fn acceptors(&self, name: &str) -> Owners {
        self.names().acceptors(PlacementKey::of_name(name))
    }

    /// Whether a peer is a present acceptor of a name.
    pub fn is_acceptor(&self, peer: PeerId, name: &str) -> bool {
        self.names().current.acceptors(PlacementKey::of_name(name)).contains(&peer)
    }

    /// Returns the failures that each group tolerates, in the order of [`Layout::groups`].
    pub fn tolerances(&self) -> &[FaultTolerance] {
        let analyze = |(group, rule)| FaultTolerance::new(group, rule, self.register_owners());
        self.tolerances.get_or_init(|| self.groups_with_rules().map(analyze).collect())
    }

    /// The share of all copies that each present member has, in millionths. The same on
    /// every peer that has the layout.
    pub fn shares(&self) -> BTreeMap<PeerId, u32> {
        let mut copies: BTreeMap<PeerId, u64> = BTreeMap::new();
        for key in 0..SAMPLED_KEYS {
            // Spread evenly over all keys there are.
            let key = PlacementKey::from_u64(key.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            for owner in self.placement().current.owners(key, self.number(ReplicationFactor::DEFAULT)) {
                *copies.entry(owner).or_default() += 1;
            }
        }
        let all: u64 = copies.values().sum::<u64>().max(1);
        copies.into_iter().map(|(peer, copies)| (peer, (copies * 1_000_000 / all) as u32)).collect()
    }

    fn names(&self) -> &NamePlacement {
        self.names.get_or_init(|| NamePlacement::of(&self.layout))
    }

    fn placement(&self) -> &Placement {
        self.placement.get_or_init(|| Placement::of(&self.layout))
    }
}

impl Deref for ClusterMap {
    type Target = Layout;

    fn deref(&self) -> &Layout {
        &self.layout
    }
}
