//! Collects garbage now, without a grace period: for `shoal gc`, and for a disk that fills.
//!
//! Each member sweeps its own disk, in this order:
//!
//! 1. It begins to note the chunks that are written or claimed on it.
//! 2. It asks all peers for the chunks that their writers and readers hold.
//! 3. It has all members scan their registers anew.
//! 4. It asks for the held chunks again, and deletes what none of these steps has found.
//!
//! A writer holds a chunk from before it writes or claims it until its manifest is accepted. So a chunk that is about
//! to be listed is found by step 1, 2 or 3. See `docs/design/gc.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::channel::oneshot;
use futures::future::{join_all, select};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::{ServiceFuture, rpc};
use shoal_messages::{FlowHeader, ReferencesFrom, Request, Response};
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{ChunkId, DiskState, Error, Garbage, PeerId, Result, wire};
use tokio::sync::Mutex as AsyncMutex;

use crate::gc::Gc;
use crate::gc::guests::GUEST_GRACE;
use crate::gc::mark_sweep::ASKED_AT_ONCE;
use crate::gc::references::{REFERENCES_PAGE, short};

/// The wait before the scan, for the last messages of a peer that has restarted; and the wait after it, for readers
/// that have found a name and do not hold its chunks yet.
pub(super) const SETTLE: Duration = Duration::from_secs(2);

/// Chunks that are deleted in one step.
const DELETED_AT_ONCE: usize = 256;

/// The chunks that one collection deletes at a member, 32 bytes each. The next one takes the rest.
const GARBAGE_MAX: usize = 1 << 20;

/// Batches of chunks that a member holds without owning them, in one collection. Each costs a round of calls.
const BESIDE_BATCHES_MAX: usize = 32;

/// How long a member may take.
const COLLECTION_TIME_MAX: Duration = Duration::from_secs(3_600);

/// A count is used for so many times what it took beyond [`COUNT_QUICK`]. So a small mesh is always counted anew.
const COUNT_AGE_FACTOR: u32 = 50;
const COUNT_QUICK: Duration = Duration::from_millis(100);

/// How long a caller waits for a new count before it gets the last one.
const COUNT_WAIT: Duration = Duration::from_secs(1);

/// The pause after a collection on a filling disk. It doubles while nothing is found.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(20);

/// The pause is also so many times the search of the collection, unless that has found garbage on a full disk.
/// Deleting does not count: each pause would leave more garbage, and so a longer pause.
const PAUSE_FACTOR: u32 = 20;

/// The state of collections on demand.
#[derive(Default)]
pub(super) struct Collections {
    /// Held during a collection of the disk here.
    pub(super) sweeping: AsyncMutex<()>,
    /// Held while this peer has the mesh collect because its disk fills.
    relieving: Arc<AsyncMutex<()>>,
    /// Held during a count for [`Gc::garbage_here`].
    counting: Arc<AsyncMutex<()>>,
    /// The last count, and until when it is used.
    count: Mutex<(Option<Garbage>, Duration)>,
    /// The time before which a filling disk starts no collection, and the pause that led to it.
    next: Mutex<(Duration, Duration)>,
}

impl Gc {
    /// Has all members delete the replicas that nothing refers to, or only count them. All do so at once, or repair
    /// would bring the replicas back.
    ///
    /// # Errors
    /// [`Error::Unreachable`] unless all members answer; [`Error::NotReady`] if the layout changes meanwhile.
    pub fn collect_everywhere(&self, is_dry_run: bool) -> ServiceFuture<'_, Result<BTreeMap<PeerId, Garbage>>> {
        Box::pin(async move {
            let layout = if self.is_guest() { self.require_all_members() } else { self.require_everyone() };
            let members = layout?.everyone();
            let ends = join_all(members.iter().map(|member| self.collect_at(*member, is_dry_run))).await;
            members.into_iter().zip(ends).map(|(member, garbage)| Ok((member, garbage?))).collect()
        })
    }

    /// Starts a collection because the disk here fills, unless there was one a moment ago.
    pub fn relieve_disk(self: &Arc<Self>) {
        let now = self.ports.clock.now();
        if now < self.collections.next.lock().0 || self.require_everyone().is_err() {
            return;
        }
        let Ok(relieving) = self.collections.relieving.clone().try_lock_owned() else { return };
        let gc = self.clone();
        self.spawn("collect now", async move {
            let _relieving = relieving;
            if let Err(error) = gc.collect_everywhere(false).await {
                tracing::info!(%error, "the disk fills, and garbage could not be collected");
                gc.ports.clock.sleep(PAUSE_MAX).await;
            }
        });
    }

    /// What a collection would delete here, by a recent count. `None` if that cannot be told now.
    pub async fn garbage_here(self: &Arc<Self>) -> Option<Garbage> {
        let began = self.ports.clock.now();
        let is_old = self.collections.count.lock().1 <= began;
        if is_old && let Ok(counting) = self.collections.counting.clone().try_lock_owned() {
            let (gc, (done, counted)) = (self.clone(), oneshot::channel::<()>());
            self.spawn("count garbage", async move {
                let _guards = (counting, done);
                let garbage = gc.count().await.ok();
                let now = gc.ports.clock.now();
                let age = now.saturating_sub(began + COUNT_QUICK) * COUNT_AGE_FACTOR;
                // A count that has failed has mostly waited for a member.
                let age = if garbage.is_some() { age } else { age.min(PAUSE_MAX) };
                *gc.collections.count.lock() = (garbage, now + age);
            });
            select(counted, self.ports.clock.sleep(COUNT_WAIT)).await;
        }
        self.collections.count.lock().0
    }

    /// Collects on behalf of another peer.
    pub async fn serve_collection(&self, is_dry_run: bool, mut writer: Box<dyn FlowWriter>) -> Result<()> {
        let garbage = self.collect_here(is_dry_run).await;
        writer.send(wire::named::encode(&garbage)?).await?;
        writer.finish().await
    }

    /// A page of the chunks that writers and readers here use.
    pub fn held_chunks(&self, after: Option<ChunkId>) -> Result<Response> {
        // A new link to a member ends the one of this peer's earlier life, with the writes on it.
        if self.layout().is_some_and(|layout| layout.involves(self.me)) {
            self.require_everyone()?;
        }
        let mut held = BTreeSet::from_iter(self.leased_page(after, REFERENCES_PAGE));
        held.extend(self.holds.page(after, REFERENCES_PAGE));
        let page: Vec<ChunkId> = held.into_iter().take(REFERENCES_PAGE).collect();
        let next = (page.len() == REFERENCES_PAGE).then(|| ReferencesFrom::InUse(page.last().copied()));
        Ok(Response::ReferencedChunks { chunks: page.into_iter().map(short).collect(), next })
    }

    async fn collect_at(&self, member: PeerId, is_dry_run: bool) -> Result<Garbage> {
        if member == self.me {
            return self.collect_here(is_dry_run).await;
        }
        let open = self.ports.transport.open(member, FlowHeader::CollectGarbage { is_dry_run }.encode()?);
        let Flow { writer, mut reader } =
            self.timeout("asking for a collection", self.config.timing.call, open).await?;
        writer.finish().await?;
        self.timeout("a collection", COLLECTION_TIME_MAX, rpc::first_frame(&mut reader, member)).await
    }

    fn collect_here(&self, is_dry_run: bool) -> ServiceFuture<'_, Result<Garbage>> {
        Box::pin(async move {
            if is_dry_run {
                return self.count().await;
            }
            let _sweeping = self.collections.sweeping.lock().await;
            let began = self.ports.clock.now();
            let store = self.ports.store.clone();
            let was_full = self.blocking(move || Ok(is_full(&store.disk()))).await?;
            let (garbage, searched) = self.sweep().await?;
            let now = self.ports.clock.now();
            *self.collections.count.lock() = (None, now);
            let mut next = self.collections.next.lock();
            *next = if garbage.chunks > 0 {
                tracing::info!(count = garbage.chunks, bytes = garbage.bytes, "deleted unreferenced chunks");
                let work = if was_full { Duration::ZERO } else { searched.saturating_sub(began + 2 * SETTLE) };
                (now + PAUSE_MIN.max(work * PAUSE_FACTOR), PAUSE_MIN)
            } else {
                let pause = (next.1 * 2).clamp(PAUSE_MIN, PAUSE_MAX);
                (now + pause.max(now.saturating_sub(began + SETTLE) * PAUSE_FACTOR), pause)
            };
            Ok(garbage)
        })
    }

    async fn count(&self) -> Result<Garbage> {
        let layout = self.require_everyone()?;
        let (held, _) = self.held_anywhere(&layout).await?;
        self.measure(self.unlisted(&layout, held).await?).await
    }

    /// Also returns when its search has ended.
    async fn sweep(&self) -> Result<(Garbage, Duration)> {
        let layout = self.require_everyone()?;
        let watch = self.chunks.guard.watch_uses();
        let (held, guests) = self.held_anywhere(&layout).await?;
        self.ports.clock.sleep(SETTLE.max(self.guest_leases_end_in(&layout, &guests))).await;
        let mut unlisted = self.unlisted(&layout, held).await?;
        if !unlisted.is_empty() {
            self.ports.clock.sleep(SETTLE).await;
            let (held, _) = self.held_anywhere(&layout).await?;
            unlisted.retain(|chunk| !held.contains(&short(*chunk)));
        }
        let (mut all, searched) = (Garbage::default(), self.ports.clock.now());
        for some in unlisted.chunks(DELETED_AT_ONCE) {
            if self.require_everyone()?.id() != layout.id() {
                return Err(self.not_ready("members come or go"));
            }
            // Nothing is awaited between the start of a deletion and its task, which ends it.
            let lengths = self.lengths(some.to_vec()).await?;
            let going = watch.start_deletion(lengths.keys().copied().collect());
            all.chunks += going.len() as u64;
            all.bytes += going.iter().filter_map(|chunk| lengths.get(chunk)).sum::<u64>();
            self.chunks.delete(going).await?;
        }
        self.delete_set_aside(&layout).await?;
        let store = self.ports.store.clone();
        let compact = move || if is_full(&store.disk()) { store.register_compact() } else { Ok(()) };
        if let Err(error) = self.blocking(compact).await {
            tracing::warn!(%error, "could not compact the registers");
        }
        Ok((all, searched))
    }

    /// Deletes the damaged copies of chunks that no member lists. Other ones may be all that is left of an object.
    async fn delete_set_aside(&self, layout: &ClusterMap) -> Result<()> {
        let store = self.ports.store.clone();
        for batch in self.blocking(move || store.chunk_list_set_aside()).await?.chunks(rpc::HAS_MAX) {
            let (mut chunks, mut listed) = (BTreeSet::from_iter(batch.iter().copied()), BTreeSet::new());
            self.add_references(layout, &chunks, &mut listed).await?;
            chunks.retain(|chunk| !listed.contains(&short(*chunk)));
            let store = self.ports.store.clone();
            self.blocking(move || chunks.into_iter().try_for_each(|chunk| store.chunk_delete_set_aside(chunk))).await?;
        }
        Ok(())
    }

    /// The chunks here that are neither `held` nor listed by a register of any member.
    async fn unlisted(&self, layout: &ClusterMap, mut held: BTreeSet<u64>) -> Result<Vec<ChunkId>> {
        let rescan = |member| async move { self.call(member, Request::RescanReferences(layout.id())).await.map(drop) };
        stream::iter(layout.everyone()).map(rescan).buffer_unordered(ASKED_AT_ONCE).try_collect::<()>().await?;
        self.add_references(layout, &BTreeSet::new(), &mut held).await?;
        let (mut owned, mut beside, mut after) = (Vec::new(), Vec::new(), None);
        while owned.len() < GARBAGE_MAX {
            let page = self.chunk_page(after).await?;
            let Some(last) = page.last().copied() else { break };
            after = Some(last);
            for chunk in page.into_iter().filter(|chunk| !held.contains(&short(*chunk))) {
                if layout.is_owner(self.me, chunk) {
                    owned.push(chunk);
                } else if beside.len() < BESIDE_BATCHES_MAX * rpc::HAS_MAX {
                    beside.push(chunk);
                }
            }
        }
        for batch in beside.chunks(rpc::HAS_MAX) {
            self.add_references(layout, &batch.iter().copied().collect(), &mut held).await?;
            owned.extend(batch.iter().filter(|chunk| !held.contains(&short(**chunk))));
        }
        Ok(owned)
    }

    async fn add_references(
        &self,
        layout: &ClusterMap,
        beside: &BTreeSet<ChunkId>,
        found: &mut BTreeSet<u64>,
    ) -> Result<()> {
        let asked = stream::iter(layout.everyone()).map(|member| self.references_of(member, layout.id(), beside));
        let mut asked = asked.buffer_unordered(ASKED_AT_ONCE);
        while let Some(answer) = asked.next().await {
            found.extend(answer?);
        }
        Ok(())
    }

    /// The chunks that any peer holds, and the guests that have answered. A peer that is no member yet takes puts too.
    async fn held_anywhere(&self, layout: &ClusterMap) -> Result<(BTreeSet<u64>, BTreeSet<PeerId>)> {
        let mut peers: BTreeSet<PeerId> = self.members.look(|table| table.live_holders().collect());
        peers.extend(layout.everyone());
        let mut asked = stream::iter(peers).map(|peer| self.held_at(peer)).buffer_unordered(ASKED_AT_ONCE);
        let mut held = BTreeSet::new();
        while let Some(answer) = asked.next().await {
            held.extend(answer?);
        }
        let guests = self.held_by_guests(GUEST_GRACE).await;
        held.extend(guests.chunks);
        Ok((held, guests.answered))
    }

    pub(super) async fn held_at(&self, peer: PeerId) -> Result<Vec<u64>> {
        let (mut all, mut after) = (Vec::new(), None);
        loop {
            let answer = self.call(peer, Request::ListHeldChunks { after }).await;
            let Response::ReferencedChunks { chunks, next } = answer? else {
                return Err(self.unexpected("what it holds"));
            };
            all.extend(chunks);
            match next {
                Some(ReferencesFrom::InUse(last)) => after = last,
                Some(ReferencesFrom::Registers(..)) => return Err(self.unexpected("what it holds")),
                None => return Ok(all),
            }
        }
    }

    async fn measure(&self, chunks: Vec<ChunkId>) -> Result<Garbage> {
        let (lengths, mut garbage) = (self.lengths(chunks).await?, Garbage::default());
        (garbage.chunks, garbage.bytes) = (lengths.len() as u64, lengths.values().sum());
        Ok(garbage)
    }

    /// The lengths of those chunks that are still here.
    async fn lengths(&self, chunks: Vec<ChunkId>) -> Result<BTreeMap<ChunkId, u64>> {
        let store = self.ports.store.clone();
        let length = move |chunk| store.chunk_len(chunk).map(|bytes| Some((chunk, u64::from(bytes?)))).transpose();
        self.blocking(move || chunks.into_iter().filter_map(length).collect()).await
    }

    /// The layout, if all of its members are reachable. It may be joint: data that waits for room cannot move before
    /// there is some.
    fn require_everyone(&self) -> Result<Arc<ClusterMap>> {
        if !self.require_layout()?.involves(self.me) {
            return Err(self.not_ready("it is no member of the mesh"));
        }
        self.require_all_members()
    }

    /// The layout, if all of its members are reachable. This peer need not be one.
    pub fn require_all_members(&self) -> Result<Arc<ClusterMap>> {
        let layout = self.require_layout()?;
        match self.unavailable_members(&layout).peers.first().copied() {
            Some(peer) => Err(Error::Unreachable {
                peer,
                why: "garbage is collected only while all members answer, since each may know of a reference; \
                      bring it back, or if it is lost for good: shoal leave --lost NAME"
                    .into(),
            }),
            None => Ok(layout),
        }
    }
}

fn is_full(disk: &DiskState) -> bool {
    matches!(disk, DiskState::Full { .. } | DiskState::FullForNames { .. })
}
