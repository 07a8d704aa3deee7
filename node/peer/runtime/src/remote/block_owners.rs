//! Chooses the peers that read and cache a block of a remote file.
//!
//! Without guests they follow from the layout, as the owners of a chunk do. With guests, all live peers of this build
//! share the blocks by their slots. Two peers may then disagree for a moment, which costs a cache miss.
//!
//! Each site shares all blocks among its own peers in that way, so that no cached block crosses a slow line.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::sites::Sites;
use shoal_messages::Capability;
use shoal_types::{ChunkId, Layout, Member, MeshId, PeerId};

use super::RemoteBlocks;
use crate::capabilities::executors::Executor;

/// A reader asks so many peers in a block's rank before it asks the store itself.
const OWNERS_ASKED_MAX: usize = 2;

/// The last [`SlotOwners`], with the versions of the member table and of the sites that they are of.
#[derive(Default)]
pub(crate) struct BlockOwners(Mutex<Option<((u64, u64), SlotOwners)>>);

/// The owners of blocks where they follow from slots, and not from the layout.
#[derive(Clone)]
struct SlotOwners {
    /// At the site of this peer.
    near: Option<Arc<ClusterMap>>,
    /// At the site with the most slots.
    largest: Option<Arc<ClusterMap>>,
}

impl SlotOwners {
    fn of(peers: BTreeMap<PeerId, Executor>, sites: &Sites) -> Self {
        if peers.keys().all(|peer| sites.site_of(*peer).is_none()) {
            let all = by_slots(&peers).map(Arc::new);
            return Self { near: all.clone(), largest: all };
        }
        let mut by_site: BTreeMap<_, BTreeMap<PeerId, Executor>> = BTreeMap::new();
        for (peer, executor) in peers {
            by_site.entry(sites.site_of(peer)).or_default().insert(peer, executor);
        }
        // Of equal sites the last counts, which is this one.
        let largest = by_site.values().rev().max_by_key(|peers| peers.values().map(|peer| peer.slots).sum::<u32>());
        let owners = |peers| Arc::new(weighted_by_slots(peers));
        Self { near: by_site.get(&None).map(owners), largest: largest.map(owners) }
    }
}

impl RemoteBlocks {
    /// The owners of blocks to which a job sends its tasks, if they are not those of the layout.
    pub(crate) fn block_owners_for_jobs(&self) -> Option<Arc<ClusterMap>> {
        self.slot_owners().largest
    }

    fn slot_owners(&self) -> SlotOwners {
        let (version, mut known) = ((self.members.version(), self.sites_version()), self.block_owners.0.lock());
        known.take_if(|(of, _)| *of != version);
        known.get_or_insert_with(|| (version, SlotOwners::of(self.capabilities.same_build(), &self.sites()))).1.clone()
    }

    /// The peers to ask for a block, in order. `may_reach` says whether this one can read it from the store.
    pub(crate) fn peers_to_ask_for(&self, block: ChunkId, may_reach: bool) -> Vec<PeerId> {
        if !self.capabilities.has_engine() {
            let engines = Some(self.capabilities.peers_with(&Capability::engine())).filter(|peers| !peers.is_empty());
            let owners = |engines| weighted_by_slots(&engines).owners_where(block, OWNERS_ASKED_MAX, |_| true).to_vec();
            return engines.map(owners).unwrap_or_default();
        }
        let is_wanted = |peer| self.is_live(peer) && (may_reach || peer != self.me);
        let near = self.slot_owners().near;
        // Guests may lack the permission too, so a peer without it also asks members.
        let members = self.layout().filter(|_| near.is_none() || !may_reach);
        let mut peers = Vec::new();
        for owners in near.into_iter().chain(members) {
            for owner in owners.owners_where(block, OWNERS_ASKED_MAX, is_wanted) {
                if owner == self.me {
                    break;
                }
                if !peers.contains(&owner) {
                    peers.push(owner);
                }
            }
        }
        peers
    }
}

/// A placement over these peers, weighted by their slots. `None` if no guest is among them.
fn by_slots(peers: &BTreeMap<PeerId, Executor>) -> Option<ClusterMap> {
    peers.values().any(|peer| peer.is_guest).then(|| weighted_by_slots(peers))
}

fn weighted_by_slots(peers: &BTreeMap<PeerId, Executor>) -> ClusterMap {
    let member = |(id, peer): (&PeerId, &Executor)| Member {
        id: *id,
        name: String::new(),
        zone: String::new(),
        weight: peer.slots,
        revision: 0,
        since: 0,
    };
    let (mesh, members) = (MeshId::from_bytes([0; 16]), peers.iter().map(member).collect());
    ClusterMap::new(Arc::new(Layout::settled(mesh, 0, members, 1)))
}

#[cfg(test)]
mod tests {
    use shoal_mocks::info;
    use shoal_types::PeerInfo;

    use super::*;

    #[test]
    fn each_site_caches_for_itself_and_jobs_go_to_the_largest() {
        let [here, far, other] = [1, 2, 3].map(|n| info(n).id);
        let peers = [1, 2, 3].map(|n| (info(n).id, Executor::of(&info(n))));
        let owners = SlotOwners::of(peers.into(), &Sites::of(&[(far, &[other]), (other, &[far])]));
        assert_eq!(owners.near.unwrap().everyone(), [here]);
        assert_eq!(owners.largest.unwrap().everyone(), [far, other]);
    }

    #[test]
    fn guests_own_blocks_by_their_slots() {
        let entry = |info: PeerInfo| (info.id, Executor::of(&info));
        let member = entry(PeerInfo { slots: 2, ..info(1) });
        assert!(by_slots(&BTreeMap::from([member])).is_none());
        let guest = entry(PeerInfo { slots: 6, ..info(2) }.into_guest());
        let share = by_slots(&BTreeMap::from([member, guest])).unwrap().shares()[&guest.0];
        assert!((700_000..800_000).contains(&share), "{share}");
    }
}
