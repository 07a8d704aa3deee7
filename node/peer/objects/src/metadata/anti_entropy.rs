//! Finds and repairs registers that an acceptor has missed.
//!
//! An acceptor that was unreachable has outdated values. That harms no operation, but
//! it is one acceptor less that may fail, and keeps tombstones from being deleted. So
//! peers compare what they have accepted:
//!
//! ```text
//!   A                                         B, an acceptor of some of the same registers
//!     |--- RegisterSums(all) ------------------->|  256 hashes, one a branch
//!     |--- RegisterSums(branch) ---------------->|  256 hashes, one a leaf, of a branch that differs
//!     |    repair the registers in those leaves that have recently changed here
//!     |--- RegisterBallots(leaves) ------------->|  only for leaves whose difference lasts: both peers scan
//! ```
//!
//! The acceptors keep their trees current, so a round reads only registers that have changed. A scan is needed
//! after a start or a change of the layout, and for a difference that neither peer remembers.
//!
//! Cost, while nothing differs: 2 KiB for each pair of peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::consensus::register_scan::{self, RegisterCursor};
use shoal_cluster::layout::stability;
use shoal_messages::{Request, Response};
use shoal_register::merkle::leaf_of;
use shoal_types::{
    Ballot, Error, LayoutId, MerkleTree, PeerId, RegisterEntry, RegisterKey, RegisterKind, RegisterPlace, Result,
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

/// The leaves whose sums differ from a partner's, each with the difference.
type Differences = BTreeMap<u16, u64>;

/// The result of comparing with one partner.
struct Comparison {
    differences: Differences,
    /// The differing registers that a scan has found.
    found: Vec<RegisterKey>,
}

impl Metadata {
    /// Compares for as long as the peer lives.
    pub async fn run_anti_entropy(self: Arc<Self>) {
        let mut earlier = BTreeMap::new();
        loop {
            self.ports.clock.sleep(self.config.timing.repair_interval * INTERVALS).await;
            let layout = self.layout().filter(|layout| !layout.is_joint() && layout.involves(self.me));
            let Some(layout) = layout else {
                continue;
            };
            stability::log(
                self.compare_registers(&layout, &mut earlier).await,
                "repaired registers",
                "not all registers could be compared",
            );
        }
    }

    /// Repairs all registers that differ from those of a partner with a greater id. All members must have built their
    /// trees. Once each has done this, no acceptor lacks a write from before.
    pub async fn repair_all_registers(self: &Arc<Self>, layout: &Arc<ClusterMap>) -> Result<()> {
        for partner in layout.members.iter().map(|member| member.id).filter(|peer| *peer > self.me) {
            let mut is_complete = false;
            while !is_complete {
                let leaves = self.differences_from(layout, partner).await?.into_keys().collect();
                let keys = self.differing_registers(layout, partner, leaves).await?;
                let is_last_page = keys.len() < self.config.bounds.differing_registers;
                let repairs = stream::iter(keys).map(|key| async move { self.read_repair(layout, &key).await });
                let repaired: Vec<bool> = repairs.buffer_unordered(AT_ONCE).try_collect().await?;
                is_complete = is_last_page || !repaired.contains(&true);
            }
        }
        Ok(())
    }

    /// Compares with all partners; returns how many registers were repaired. `earlier` has the differences that
    /// each partner had last, and gets those of this round.
    async fn compare_registers(
        self: &Arc<Self>,
        layout: &Arc<ClusterMap>,
        earlier: &mut BTreeMap<PeerId, Differences>,
    ) -> Result<usize> {
        if self.consensus.build_register_sums(layout).await? {
            earlier.clear();
        }
        let (recent, mut latest) = (self.consensus.sums.take_recent(), BTreeMap::new());
        // In each pair, the peer with the smaller id always asks. An unreachable one is compared with later.
        let is_asked = |peer: &PeerId| *peer > self.me || *peer < self.me && !recent.is_empty();
        let members = layout.members.iter().map(|member| member.id);
        let asked = members.filter(is_asked).filter(|peer| self.is_live(*peer));
        let asked = Vec::from_iter(asked.map(|peer| (peer, earlier.get(&peer).cloned())));
        let mut compared = stream::iter(asked)
            .map(|(peer, before)| async move { (peer, self.compare_with(layout, peer, before).await) })
            .buffer_unordered(PARTNERS_AT_ONCE);
        let (mut keys, mut scanned, mut failed) = (BTreeSet::new(), Vec::new(), None);
        while let Some((peer, comparison)) = compared.next().await {
            match comparison {
                Ok(Comparison { differences, found }) => {
                    scanned.extend((!found.is_empty()).then_some(peer));
                    keys.extend(found);
                    latest.insert(peer, differences);
                }
                // It may not have built its tree yet, or may have gone.
                Err(error) => {
                    tracing::debug!(%error, peer = %peer.short(), "registers not compared with a peer");
                    failed = Some(error);
                }
            }
        }
        // Recent registers may only share their leaf with one that differs, so they have a bound of their own.
        let keys_max = self.config.bounds.differing_registers;
        let recent = self.differing_among_recent(layout, recent, &latest).into_iter().take(keys_max);
        let keys: BTreeSet<RegisterKey> = keys.into_iter().take(keys_max).chain(recent).collect();
        earlier.append(&mut latest);
        // The repairs change the differences, and what remains of them must not wait for another round.
        earlier.retain(|peer, _| !scanned.contains(peer));
        let rounds = stream::iter(keys);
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

    /// Returns the recent registers whose leaf differs at one of their acceptors. A register stays among the recent
    /// ones until all of its acceptors have been found equal.
    fn differing_among_recent(
        &self,
        layout: &ClusterMap,
        recent: BTreeSet<RegisterKey>,
        compared: &BTreeMap<PeerId, Differences>,
    ) -> Vec<RegisterKey> {
        let (mut differing, mut unconfirmed) = (Vec::new(), Vec::new());
        for key in recent {
            let acceptors = key.placed_by().map(|name| layout.acceptors(name).current).unwrap_or_default();
            let (leaf, mut partners) = (leaf_of(&key), acceptors.iter().filter(|peer| **peer != self.me));
            let differs = partners.clone().any(|peer| compared.get(peer).is_some_and(|it| it.contains_key(&leaf)));
            if differs {
                differing.push(key.clone());
            }
            if differs || partners.any(|peer| !compared.contains_key(peer)) {
                unconfirmed.push(key);
            }
        }
        self.consensus.sums.keep_recent(unconfirmed);
        differing
    }

    /// Compares the trees, and scans for the registers of leaves that differ exactly as they did `before`. A write
    /// that is under way makes no such difference.
    async fn compare_with(
        self: &Arc<Self>,
        layout: &Arc<ClusterMap>,
        partner: PeerId,
        before: Option<Differences>,
    ) -> Result<Comparison> {
        let mut differences = self.differences_from(layout, partner).await?;
        if partner < self.me || differences.is_empty() {
            return Ok(Comparison { differences, found: Vec::new() });
        }
        let before = match before {
            Some(before) => before,
            None => {
                self.ports.clock.sleep(self.config.timing.call).await;
                std::mem::replace(&mut differences, self.differences_from(layout, partner).await?)
            }
        };
        let lasting = differences.iter().filter(|(leaf, by)| before.get(leaf) == Some(by)).map(|(leaf, _)| *leaf);
        let found = self.differing_registers(layout, partner, lasting.collect()).await?;
        Ok(Comparison { differences, found })
    }

    async fn differences_from(&self, layout: &ClusterMap, partner: PeerId) -> Result<Differences> {
        let (sums, id) = (&self.consensus.sums, layout.id());
        let branches = self.register_sums_of(layout, partner, None).await?;
        let differing = sums.with_tree(id, partner, |ours| ours.differing_branches(&branches));
        let mut differences = Differences::new();
        for branch in differing.ok_or_else(|| self.not_ready("it has no sums of its registers"))? {
            let theirs = self.register_sums_of(layout, partner, Some(branch)).await?;
            let ours = sums.of(id, partner, Some(branch)).unwrap_or_default();
            let first_leaf = u16::from(branch) * MerkleTree::WIDTH as u16;
            let pairs = (first_leaf..=u16::MAX).zip(ours.into_iter().zip(theirs));
            let unequal = pairs.filter(|(_, (ours, theirs))| ours != theirs);
            differences.extend(unequal.map(|(leaf, (ours, theirs))| (leaf, ours.wrapping_sub(theirs))));
        }
        Ok(differences)
    }

    /// Scans here and at the partner for the registers of these leaves that differ.
    async fn differing_registers(
        self: &Arc<Self>,
        layout: &Arc<ClusterMap>,
        partner: PeerId,
        leaves: BTreeSet<u16>,
    ) -> Result<Vec<RegisterKey>> {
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
