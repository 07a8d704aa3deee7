//! Chooses the peers that read and cache a block of a remote file.
//!
//! Without guests they follow from the layout, as the owners of a chunk do. With guests, all live peers of this build
//! share the blocks by their slots. Two peers may then disagree for a moment, which costs a cache miss.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::lock;
use shoal_types::{ChunkId, Layout, Member, MeshId, PeerId};

use crate::jobs::Jobs;
use crate::jobs::executors::Executor;

/// A reader asks so many peers in a block's rank before it asks the store itself.
const OWNERS_ASKED_MAX: usize = 2;

/// The last result of [`Jobs::block_owners_with_guests`], with the version of the member table that it is of.
#[derive(Default)]
pub(crate) struct BlockOwners(Mutex<Option<(u64, Option<Arc<ClusterMap>>)>>);

impl Jobs {
    /// The owners of blocks, if there are guests.
    pub(crate) fn block_owners_with_guests(&self) -> Option<Arc<ClusterMap>> {
        let (version, mut known) = (self.members.version(), lock(&self.block_owners.0));
        known.take_if(|(of, _)| *of != version);
        known.get_or_insert_with(|| (version, by_slots(&self.same_build()).map(Arc::new))).1.clone()
    }

    /// The peers to ask for a block, in order. `may_reach` says whether this one can read it from the store.
    pub(super) fn peers_to_ask_for(&self, block: ChunkId, may_reach: bool) -> Vec<PeerId> {
        let is_wanted = |peer| self.is_live(peer) && (may_reach || peer != self.me);
        let with_guests = self.block_owners_with_guests();
        // Guests may lack the permission too, so a peer without it also asks members.
        let members = self.layout().filter(|_| with_guests.is_none() || !may_reach);
        let mut peers = Vec::new();
        for owners in with_guests.into_iter().chain(members) {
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
    peers.values().any(|peer| peer.is_guest).then(|| {
        let member = |(id, peer): (&PeerId, &Executor)| Member {
            id: *id,
            name: String::new(),
            zone: String::new(),
            weight: peer.slots,
            revision: 0,
            since: 0,
        };
        let (mesh, members) = (MeshId::from_bytes([0; 16]), peers.iter().map(member).collect());
        ClusterMap::new(Arc::new(Layout { mesh, version: 0, members, previous: None, replicas: 1 }))
    })
}

#[cfg(test)]
mod tests {
    use shoal_mocks::info;
    use shoal_types::PeerInfo;

    use super::*;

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
