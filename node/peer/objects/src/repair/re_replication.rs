//! Scans the chunks here, finds owners that lack a copy, and sends it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::member_table::MemberEntry;
use shoal_cluster::common::rpc;
use shoal_cluster::layout::unavailable::UnavailableMembers;
use shoal_messages::{Request, Response};
use shoal_types::{ChunkId, PeerId, ReplicationFactor, Result};

use crate::chunks::guard;
use crate::chunks::transfer::TransferCause;
use crate::repair::Repair;
use crate::repair::merkle_diff::MerkleDiff;
use crate::repair::progress::has_copies_to_send;
use crate::repair::scheduler::is_of_a_disk;
use crate::repair::skipped_targets::SkippedTargets;
use crate::repair::source::{select_near_source, select_source};
use crate::repair::throttle::RecoveryPermit;

/// Chunks on their way at once: repair stays behind foreground work.
const CHUNKS_AT_ONCE: usize = 2;

/// Chunks looked at in one step.
const PAGE: usize = 1_000;

/// Ticks between questions whether other peers have sent what they should. After all of
/// these without progress, this peer sends it.
const OTHERS_WAIT_TICKS: [u32; 3] = [5, 10, 20];

/// The same if only far owners lack copies, and a source may still be sending. Those take
/// longer, and a needless one costs more.
const FAR_OTHERS_WAIT_TICKS: [u32; 8] = [5, 10, 20, 25, 40, 50, 50, 100];

/// The longest wait for the site of a new owner, in ticks.
const SITE_WAIT_TICKS: u32 = 25;

/// The smallest copy for which an owner is asked again before it is sent. For a shorter
/// one, the question costs as much as the copy.
const ASKED_BYTES_MIN: u64 = 64 << 10;

/// Copies that other peers should send, remembered while this one sends its own: some 5 MB.
const LEFT_TO_OTHERS_MAX: usize = 1 << 16;

/// One scan through the chunks here.
pub(super) struct ReplicationScan<'a> {
    pub(super) repair: &'a Arc<Repair>,
    pub(super) layout: &'a ClusterMap,
    pub(super) absent: &'a UnavailableMembers,
    /// The members that were unavailable when all chunks had their owners last.
    pub(super) before: Option<&'a UnavailableMembers>,
    /// Only chunks that differ by their trees.
    pub(super) differing: Option<&'a MerkleDiff>,
    pub(super) skipped: &'a SkippedTargets,
    /// Whether a third peer takes a copy that no owner within reach takes, and passes
    /// it on. While the cluster is stable it would delete the copy again, and each
    /// further scan would repeat that.
    pub(super) detours: bool,
    /// Whether it ends when a member goes away meanwhile.
    pub(super) may_end: bool,
    /// Whether to wait for other peers that should send a copy first.
    pub(super) is_patient: AtomicBool,
}

/// A copy that an owner lacks.
#[derive(Clone, Copy)]
struct MissingReplica {
    owner: PeerId,
    chunk: ChunkId,
    copies: ReplicationFactor,
    bytes: u64,
    /// Whether `owner` only takes the place of one whose disk is full.
    is_stand_in: bool,
}

impl ReplicationScan<'_> {
    /// Sends chunks to the owners that lack them: first those that this peer should
    /// send, then what others have left. A copy that an owner refuses, or that cannot be
    /// read here, is skipped.
    pub(super) async fn run(&self) -> Result<()> {
        let (mut after, mut of_others) = (None, Vec::new());
        loop {
            let store = self.repair.ports.store.clone();
            let (page, held) = self
                .repair
                .blocking(move || {
                    // The number is only informative.
                    let held = store.usage().map_or(0, |usage| usage.chunks);
                    Ok((guard::with_copies(&*store, after, PAGE)?, held))
                })
                .await?;
            let Some((last, _)) = page.last().copied() else {
                // Chunks that arrived behind the scan are not part of it.
                self.repair.progress.note(|moving| moving.chunks_held = moving.chunks_looked_at);
                return self.bring_left(of_others).await;
            };
            after = Some(last);
            self.require_present()?;
            let missing = self.missing(self.wanted(&page)).await?;
            self.await_sites(&missing).await;
            self.repair.progress.note(|moving| {
                moving.chunks_looked_at += page.len() as u64;
                moving.chunks_held = held.max(moving.chunks_looked_at);
            });
            let is_ours = |missing: &MissingReplica| self.source_of(missing) == Some(self.repair.me);
            let (ours, others): (Vec<_>, Vec<_>) = missing.into_iter().partition(is_ours);
            self.bring(ours).await?;
            of_others.extend(others);
            if of_others.len() >= LEFT_TO_OTHERS_MAX {
                self.bring_left(std::mem::take(&mut of_others)).await?;
            }
        }
    }

    /// Waits briefly until the sites of new owners are known, so that their copies come from a near source.
    async fn await_sites(&self, missing: &[MissingReplica]) {
        for _ in 0..SITE_WAIT_TICKS {
            if !missing.iter().any(|missing| self.repair.is_site_pending(missing.owner)) {
                return;
            }
            self.repair.ports.clock.sleep(self.repair.config.timing.tick).await;
        }
    }

    /// The peer that should send a missing copy.
    fn source_of(&self, missing: &MissingReplica) -> Option<PeerId> {
        let MissingReplica { owner, chunk, copies, .. } = *missing;
        let living = self.owners(chunk, copies, self.absent);
        let (owners, gone) = (self.layout.owners_of(chunk, copies), &self.absent.gone);
        let near = select_near_source(&owners, gone, owner, &self.repair.sites());
        near.or_else(|| select_source(&owners, &living, gone, owner))
    }

    /// Whether the sources of these copies have all finished sending. A source does not
    /// send a chunk that it lacked during its scan, as after a failed write.
    async fn have_sources_finished(&self, missing: &[MissingReplica]) -> bool {
        // Under a settled layout, a source that is still scanning may report nothing.
        if !self.layout.is_joint() {
            return false;
        }
        let sources: BTreeSet<PeerId> = missing.iter().filter_map(|missing| self.source_of(missing)).collect();
        for source in sources.into_iter().filter(|source| *source != self.repair.me) {
            match self.repair.call(source, Request::RecoveryStats).await {
                Ok(Response::RecoveryStats(stats)) if !stats.as_ref().is_some_and(has_copies_to_send) => {}
                _ => return false,
            }
        }
        true
    }

    /// An error if the layout has changed, or a member with data has gone: its chunks
    /// now belong to others, and a scan may take hours.
    fn require_present(&self) -> Result<()> {
        let repair = self.repair;
        let is_another = repair.layout().is_none_or(|layout| layout.id() != self.layout.id());
        let is_owning = |peer: &PeerId| self.layout.member(*peer).is_some_and(|member| member.weight > 0);
        let has_gone = || repair.unwritable_members(self.layout).gone.difference(&self.absent.gone).any(is_owning);
        match is_another || self.may_end && has_gone() {
            true => Err(repair.not_ready("members or layout have changed, it looks again")),
            false => Ok(()),
        }
    }

    /// The peers that should get a chunk: its owners, with the next in rank for those
    /// that are gone, and without those that are unreachable. If that leaves only this
    /// peer and detours are allowed, any peer that may be able to pass it on.
    fn within_reach(
        &self,
        chunk: ChunkId,
        copies: ReplicationFactor,
        is_gone: impl Fn(PeerId) -> bool,
        is_away: impl Fn(PeerId) -> bool,
    ) -> Vec<PeerId> {
        let replicas = self.layout.number(copies);
        let all = self.layout.owners_where(chunk, replicas, |peer| !is_gone(peer));
        let mut owners = all.clone();
        owners.retain(|owner| !is_away(*owner));
        match self.detours && owners.len() < all.len() && owners.iter().all(|owner| *owner == self.repair.me) {
            true => self.layout.owners_where(chunk, replicas, |peer| !is_away(peer)),
            false => owners,
        }
    }

    /// The same for a set of unavailable members.
    fn owners(&self, chunk: ChunkId, copies: ReplicationFactor, absent: &UnavailableMembers) -> Vec<PeerId> {
        let is_replaced = |peer| absent.gone.contains(&peer) && !absent.awaited.contains(&peer);
        self.within_reach(chunk, copies, is_replaced, |peer| absent.peers.contains(&peer))
    }

    /// The chunks of a page that other peers are asked for.
    fn wanted(&self, page: &[(ChunkId, ReplicationFactor)]) -> BTreeMap<PeerId, Vec<(ChunkId, ReplicationFactor)>> {
        let mut wanted: BTreeMap<PeerId, Vec<_>> = BTreeMap::new();
        for (chunk, copies) in page.iter().copied() {
            // Unreferenced chunks are deleted everywhere, and not at the same moment.
            let is_doubted = || {
                self.repair.has_injected(InjectedBug::PassesOverUnlisted) && self.repair.chunks.guard.is_unlisted(chunk)
            };
            if self.repair.chunks.guard.is_unreferenced(chunk) || is_doubted() {
                continue;
            }
            let owners = self.owners(chunk, copies, self.absent);
            if self.before.is_some_and(|before| self.owners(chunk, copies, before) == owners) {
                continue;
            }
            let differing = self.differing.filter(|_| owners.contains(&self.repair.me));
            let others = owners.into_iter().filter(|owner| *owner != self.repair.me);
            for owner in others.filter(|owner| differing.is_none_or(|differing| differing.has(*owner, chunk))) {
                wanted.entry(owner).or_default().push((chunk, copies));
            }
        }
        wanted
    }

    /// The copies that owners report as missing.
    async fn missing(
        &self,
        wanted: BTreeMap<PeerId, Vec<(ChunkId, ReplicationFactor)>>,
    ) -> Result<Vec<MissingReplica>> {
        let mut missing = Vec::new();
        for (owner, chunks) in wanted {
            for asked in chunks.chunks(rpc::HAS_MAX) {
                if !self.skipped.answers(owner) {
                    break;
                }
                match self.kept(owner, asked.to_vec()).await {
                    Ok(kept) => {
                        let lacks = asked.iter().zip(kept).filter(|(_, kept)| !kept);
                        missing.extend(lacks.map(|((chunk, copies), _)| (owner, *chunk, *copies)));
                    }
                    Err(error) => {
                        tracing::info!(%error, owner = %owner.short(), "a member did not report its chunks");
                        self.skipped.note(owner, 0, error);
                    }
                }
            }
        }
        if missing.is_empty() {
            return Ok(Vec::new());
        }
        let store = self.repair.ports.store.clone();
        let sized = move |(owner, chunk, copies)| {
            let bytes = u64::from(store.chunk_len(chunk)?.unwrap_or(0));
            Ok(MissingReplica { owner, chunk, copies, bytes, is_stand_in: false })
        };
        self.repair.blocking(move || missing.into_iter().map(sized).collect()).await
    }

    /// Whether the long waits apply to an owner. The copies for a newcomer may fill its link
    /// before it is measured, so it counts as far until it is known to be near.
    fn counts_as_far(&self, owner: PeerId) -> bool {
        if self.layout.is_joint() { !self.repair.is_near(owner) } else { self.repair.is_far(owner) }
    }

    /// The copies that are still missing once other peers make no progress with them.
    /// All holders start at the same time, and each would send every copy.
    async fn left_by_others(&self, mut missing: Vec<MissingReplica>) -> Result<Vec<MissingReplica>> {
        let (mut waited, mut are_sources_finished) = (0, false);
        while self.is_patient.load(Ordering::Relaxed) && !missing.is_empty() {
            let are_far = missing.iter().all(|missing| self.counts_as_far(missing.owner));
            let waits: &[u32] =
                if are_far && !are_sources_finished { &FAR_OTHERS_WAIT_TICKS } else { &OTHERS_WAIT_TICKS };
            let Some(ticks) = waits.get(waited) else {
                // They do not send others of this round, either.
                self.is_patient.store(false, Ordering::Relaxed);
                break;
            };
            self.repair.ports.clock.sleep(self.repair.config.timing.tick * *ticks).await;
            self.require_present()?;
            // Asked before the owners, so that a source's last copies are seen to have arrived.
            let is_overdue = are_far && waited + 1 >= OTHERS_WAIT_TICKS.len();
            are_sources_finished = is_overdue && self.have_sources_finished(&missing).await;
            let mut wanted: BTreeMap<PeerId, Vec<(ChunkId, ReplicationFactor)>> = BTreeMap::new();
            for MissingReplica { owner, chunk, copies, .. } in &missing {
                wanted.entry(*owner).or_default().push((*chunk, *copies));
            }
            let left = self.missing(wanted).await?;
            waited = if left.len() < missing.len() { 0 } else { waited + 1 };
            missing = left;
        }
        Ok(missing)
    }

    /// Which of these chunks an owner keeps.
    async fn kept(&self, owner: PeerId, chunks: Vec<(ChunkId, ReplicationFactor)>) -> Result<Vec<bool>> {
        let count = chunks.len();
        match self.repair.call(owner, Request::EnsureReplication { chunks }).await? {
            Response::Has(has) if has.len() == count => Ok(has),
            _ => Err(self.repair.unexpected("which chunks it has")),
        }
    }

    async fn bring_left(&self, missing: Vec<MissingReplica>) -> Result<()> {
        let left = self.left_by_others(missing).await?;
        self.bring(left).await
    }

    /// Sends copies to their owners, and to the next members in rank where an owner's disk is full.
    async fn bring(&self, mut missing: Vec<MissingReplica>) -> Result<()> {
        // Each further pass follows the refusal of one more member.
        while !missing.is_empty() {
            self.send_all(missing.clone()).await?;
            missing.retain(|missing| self.skipped.is_full(missing.owner, missing.bytes));
            missing = self.missing(self.stand_ins(&missing)).await?;
            missing.iter_mut().for_each(|missing| missing.is_stand_in = true);
        }
        Ok(())
    }

    /// The members that take temporary replicas in the place of full owners.
    fn stand_ins(&self, refused: &[MissingReplica]) -> BTreeMap<PeerId, Vec<(ChunkId, ReplicationFactor)>> {
        let by_chunk: BTreeMap<ChunkId, MissingReplica> = refused.iter().map(|it| (it.chunk, *it)).collect();
        let mut wanted: BTreeMap<PeerId, Vec<_>> = BTreeMap::new();
        for MissingReplica { chunk, copies, bytes, .. } in by_chunk.into_values() {
            let owners = self.owners(chunk, copies, self.absent);
            let has_room = |peer| !self.absent.peers.contains(&peer) && !self.skipped.is_full(peer, bytes);
            let holders = self.layout.owners_where(chunk, owners.len(), has_room);
            if holders.len() < owners.len() {
                self.skipped.note_no_stand_in();
            }
            for holder in holders.into_iter().filter(|peer| *peer != self.repair.me && !owners.contains(peer)) {
                wanted.entry(holder).or_default().push((chunk, copies));
            }
        }
        wanted
    }

    async fn send_all(&self, mut missing: Vec<MissingReplica>) -> Result<()> {
        missing.sort_by_cached_key(|missing| self.repair.is_far(missing.owner));
        self.repair.progress.note(|moving| {
            moving.copies_missing += missing.len() as u64;
            moving.bytes_missing += missing.iter().map(|missing| missing.bytes).sum::<u64>();
        });
        let brought = stream::iter(missing).map(|missing| self.bring_one(missing));
        brought.buffer_unordered(CHUNKS_AT_ONCE).try_for_each(|()| std::future::ready(Ok(()))).await
    }

    /// Waits until a copy may go to its owner's site. Returns false if another peer has sent it meanwhile.
    async fn await_quota(&self, missing: &MissingReplica) -> Result<bool> {
        let (repair, MissingReplica { owner, chunk, copies, bytes, .. }) = (self.repair, *missing);
        if repair.site_rate().is_none() || repair.is_near(owner) {
            return Ok(true);
        }
        // A peer that is not measured yet counts as far: a newcomer gets its first copies in that time.
        repair.round_trip(owner);
        while !repair.is_near(owner) {
            if let Ok([true]) = self.kept(owner, vec![(chunk, copies)]).await.as_deref() {
                return Ok(false);
            }
            let Some(pause) = repair.request_quota(self.layout, bytes).await else { break };
            repair.ports.clock.sleep(pause).await;
            self.require_present()?;
        }
        Ok(true)
    }

    async fn bring_one(&self, missing: MissingReplica) -> Result<()> {
        let (repair, MissingReplica { owner, chunk, copies, bytes: length, is_stand_in }) = (self.repair, missing);
        // The member may have come back: a peer that has just started learns of the
        // others one by one.
        let owners = repair.members.look(|table| {
            let is_gone = |peer| peer != repair.me && table.entries.get(&peer).is_none_or(MemberEntry::is_gone);
            let is_away = |peer| peer != repair.me && !table.is_live(peer);
            let is_sick = |peer| self.absent.gone.contains(&peer) && repair.disks.is_sick(peer);
            self.within_reach(
                chunk,
                copies,
                |peer| is_gone(peer) || is_sick(peer),
                |peer| is_away(peer) || is_sick(peer),
            )
        });
        if !is_stand_in && repair.is_live(owner) && !owners.contains(&owner) {
            return Err(repair.not_ready("members came back, it looks again"));
        }
        if !self.skipped.takes(owner, length) {
            return Ok(());
        }
        if !self.await_quota(&missing).await? {
            repair.progress.note(|moving| moving.settle(length, false));
            return Ok(());
        }
        let store = repair.ports.store.clone();
        // If the copy here is broken, another holder sends one, to this peer too.
        let moving = RecoveryPermit::bring(repair).await?;
        // Another peer may have sent it since the page was asked for.
        if length >= ASKED_BYTES_MIN {
            match self.kept(owner, vec![(chunk, copies)]).await.as_deref() {
                Ok([true]) => {
                    repair.progress.note(|moving| moving.settle(length, false));
                    return Ok(());
                }
                Ok(_) => {}
                Err(error) => {
                    self.skipped.note(owner, length, error.clone());
                    return Ok(());
                }
            }
        }
        let bytes = match repair.blocking(move || store.chunk_get(chunk, None)).await {
            Ok(Some(bytes)) => bytes,
            Ok(None) => {
                repair.progress.note(|moving| moving.settle(length, false));
                return Ok(());
            }
            Err(error) if is_of_a_disk(&error) => {
                tracing::info!(%error, "could not read a copy to send");
                self.skipped.remember(error);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        tracing::info!(chunk = %chunk.short(), to = %owner.short(), "sending a missing copy");
        let sent = repair.chunks.send(owner, chunk, bytes, copies, TransferCause::Repair).await;
        moving.rest(length).await;
        match sent {
            Ok(()) => {
                repair.progress.note(|moving| moving.settle(length, true));
                repair.meters.restored_replicas.add(1);
                repair.meters.restored_bytes.add(length);
            }
            Err(error) => {
                tracing::info!(%error, owner = %owner.short(), "a peer did not take a copy");
                self.skipped.note(owner, length, error);
            }
        }
        Ok(())
    }
}
