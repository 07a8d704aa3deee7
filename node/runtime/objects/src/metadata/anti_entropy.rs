//! Finds and repairs registers that an acceptor has missed.
//!
//! An acceptor that was unreachable has outdated values. That harms no operation, but
//! it is one acceptor less that may fail, and keeps tombstones from being deleted. So
//! peers compare what they have accepted:
//!
//! ```text
//!   A, the smaller id                         B, an acceptor of some of the same registers
//!     |--- RegisterSums(all) ------------------->|  256 hashes, one a branch
//!     |--- RegisterSums(branch) ---------------->|  256 hashes, one a leaf, of a branch that differs
//!     |--- RegisterBallots(leaves) ------------->|  key and ballot of each register in them
//!     |    compare with the registers here, repair those that differ
//! ```
//!
//! Each tree covers the registers that both peers accept ([`MerkleTree`]), some 25 bytes for
//! each. The two trees are not from the same moment: a register that changed in between
//! seems to differ, which costs a question.
//!
//! Cost, while nothing differs: a walk through the local registers, and 2 KiB for each
//! pair of peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt, stream};
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::merkle::MerkleTrees;
use shoal_cluster::consensus::register_scan::{self, RegisterCursor};
use shoal_cluster::layout::stability;
use shoal_register::merkle::{hash_of, leaf_of};
use shoal_types::{
    Ballot, Error, LayoutId, MerkleTree, PeerId, RegisterEntry, RegisterKey, RegisterKind, RegisterPlace, Request,
    Response, Result,
};

use crate::metadata::Metadata;

/// Registers are compared once in so many repair intervals.
const INTERVALS: u32 = 5;

/// Registers looked at for one page of ballots, and bytes of keys in it.
const BALLOTS_LOOKED_AT_MAX: usize = 20_000;
const BALLOTS_BYTES_MAX: usize = 400 << 10;

/// Bytes of a ballot with the framing of its entry.
const BALLOT_BYTES: usize = 64;

/// Partners compared with at once.
const PARTNERS_AT_ONCE: usize = 4;

/// Registers repaired at once.
const AT_ONCE: usize = 16;

impl Metadata {
    /// Compares for as long as the peer lives.
    pub async fn run_anti_entropy(self: Arc<Self>) {
        loop {
            self.ports.clock.sleep(self.config.timing.repair_interval * INTERVALS).await;
            let layout = self.layout().filter(|layout| !layout.is_joint() && layout.involves(self.me));
            let Some(layout) = layout else {
                continue;
            };
            stability::log(
                self.compare_registers(&layout).await,
                "repaired registers",
                "not all registers could be compared",
            );
        }
    }

    /// Compares with all partners; returns how many registers were repaired.
    async fn compare_registers(self: &Arc<Self>, layout: &Arc<ClusterMap>) -> Result<usize> {
        let table = self.register_trees.publish(self.hash_registers(layout).await?);
        let live = |peer: &PeerId| self.is_live(*peer);
        // In each pair, one peer asks. An unreachable one is compared with later.
        let members = layout.members.iter().map(|member| member.id);
        let asked: Vec<PeerId> = members.filter(|peer| *peer > self.me).filter(live).collect();
        let compared = stream::iter(asked).map(|peer| {
            let sums = table.with(peer);
            async move { (peer, self.differing_registers(layout, peer, sums).await) }
        });
        let mut compared = compared.buffer_unordered(PARTNERS_AT_ONCE);
        let (mut keys, mut failed) = (BTreeSet::new(), None);
        while let Some((peer, found)) = compared.next().await {
            match found {
                Ok(found) => keys.extend(found),
                // It may not have built its tree yet, or may have gone.
                Err(error) => {
                    tracing::debug!(%error, peer = %peer.short(), "registers not compared with a peer");
                    failed = Some(error);
                }
            }
        }
        let rounds = stream::iter(keys.into_iter().take(self.config.bounds.differing_registers));
        let mut rounds =
            rounds.map(|key| async move { self.read_repair(layout, &key).await }).buffer_unordered(AT_ONCE);
        let mut count = 0;
        while let Some(took) = rounds.next().await {
            match took {
                Ok(took) => count += usize::from(took),
                Err(error) => failed = Some(error),
            }
        }
        match failed {
            Some(error) if count == 0 => Err(error),
            _ => Ok(count),
        }
    }

    /// Builds the trees for all partners in one walk.
    async fn hash_registers(&self, layout: &Arc<ClusterMap>) -> Result<MerkleTrees> {
        let mut table = MerkleTrees::new(layout.id());
        let mut from = Some(register_scan::FIRST);
        while let Some(begin) = from {
            let (page, next) = self.consensus.scan_registers(begin).await?;
            for RegisterEntry { key, accepted, .. } in page {
                let acceptors = key.placed_by().map(|name| layout.acceptors(name).current).unwrap_or_default();
                if acceptors.contains(&self.me) {
                    for partner in acceptors.into_iter().filter(|peer| *peer != self.me) {
                        table.add(partner, leaf_of(&key), hash_of(&key, accepted));
                    }
                }
            }
            from = next;
        }
        Ok(table)
    }

    /// The registers that differ here and at the partner.
    async fn differing_registers(
        self: &Arc<Self>,
        layout: &Arc<ClusterMap>,
        partner: PeerId,
        ours: Option<&MerkleTree>,
    ) -> Result<Vec<RegisterKey>> {
        let Some(ours) = ours else {
            return Ok(Vec::new());
        };
        let branches = ours.differing_branches(&self.register_sums_of(layout, partner, None).await?);
        let mut leaves = BTreeSet::new();
        for branch in branches {
            leaves.extend(ours.differing_leaves(branch, &self.register_sums_of(layout, partner, Some(branch)).await?));
        }
        if leaves.is_empty() {
            return Ok(Vec::new());
        }
        let differing_max = self.config.bounds.differing_registers;
        let concerns = |key: &RegisterKey| concerns(layout, [self.me, partner], &leaves, key);
        let (mut differing, mut here, mut from) = (Vec::new(), RegisterCursor::begin(), Some(register_scan::FIRST));
        while let Some((kind, after)) = from {
            let asked = (kind, after.clone());
            let leaves = leaves.iter().copied().collect();
            let request = Request::RegisterBallots { layout: layout.id(), leaves, kind, after };
            let Response::RegisterBallots { ballots, next } = self.call(partner, request).await? else {
                return Err(self.unexpected("ballots"));
            };
            let mut theirs: BTreeMap<RegisterKey, Ballot> = ballots.into_iter().collect();
            // Page by page, so that equal registers take no memory.
            while differing.len() < differing_max
                && let Some(RegisterEntry { key, accepted, .. }) = here.before(&self.consensus, next.as_ref()).await?
            {
                if concerns(&key) && theirs.remove(&key) != Some(accepted) {
                    differing.push(key);
                }
            }
            if differing.len() >= differing_max {
                break;
            }
            differing.extend(theirs.into_keys().filter(concerns));
            from = next.filter(|next| *next > asked);
        }
        Ok(differing)
    }

    async fn register_sums_of(&self, layout: &ClusterMap, partner: PeerId, branch: Option<u8>) -> Result<Vec<u64>> {
        match self.call(partner, Request::RegisterSums { layout: layout.id(), branch }).await? {
            Response::RegisterSums(Some(sums)) => Ok(sums),
            Response::RegisterSums(None) => {
                Err(Error::NotReady { peer: partner, why: "it has not looked through its registers yet".into() })
            }
            _ => Err(self.unexpected("sums of registers")),
        }
    }

    /// A page of ballots: of the registers here that are shared with a partner and
    /// belong to those leaves.
    pub async fn register_ballots(
        &self,
        partner: PeerId,
        layout: LayoutId,
        leaves: Vec<u16>,
        kind: RegisterKind,
        after: Option<RegisterPlace>,
    ) -> Result<Response> {
        let leaves: BTreeSet<u16> = leaves.into_iter().collect();
        let placed = self.layout().filter(|placed| placed.id() == layout);
        let placed = placed.ok_or_else(|| self.not_ready("it has another layout"))?;
        let (mut ballots, mut bytes, mut looked_at) = (Vec::new(), 0, 0);
        let mut from = Some((kind, after));
        while let Some((kind, after)) = from {
            let (page, next) = self.consensus.scan_registers((kind, after)).await?;
            looked_at += page.len();
            for RegisterEntry { key, accepted, .. } in page {
                if concerns(&placed, [self.me, partner], &leaves, &key) {
                    bytes += key.placed_by().map_or(0, str::len) + BALLOT_BYTES;
                    let place = key.place();
                    ballots.push((key, accepted));
                    if bytes >= BALLOTS_BYTES_MAX {
                        return Ok(Response::RegisterBallots { ballots, next: Some((kind, place)) });
                    }
                }
            }
            if looked_at >= BALLOTS_LOOKED_AT_MAX {
                return Ok(Response::RegisterBallots { ballots, next });
            }
            from = next;
        }
        Ok(Response::RegisterBallots { ballots, next: None })
    }
}

/// Whether both are acceptors of a register in one of these leaves.
fn concerns(layout: &ClusterMap, peers: [PeerId; 2], leaves: &BTreeSet<u16>, key: &RegisterKey) -> bool {
    leaves.contains(&leaf_of(key))
        && key.placed_by().is_some_and(|name| {
            let acceptors = layout.acceptors(name).current;
            peers.iter().all(|peer| acceptors.contains(peer))
        })
}
