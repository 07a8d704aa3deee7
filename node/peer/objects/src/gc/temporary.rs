//! Deletes temporary chunks within seconds of their last use.
//!
//! This is a collection on demand that looks only at [temporary chunks](crate::chunks::temporary). It goes on without
//! absent peers, whose holds become leases. See `docs/design/handles.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::durability::Durability;
use shoal_cluster::common::{ServiceFuture, rpc};
use shoal_messages::{ReferencesFrom, Request, Response};
use shoal_types::{ChunkId, ChunkRef, HashedChunk, Health, LayoutId, PeerId, Result};

use crate::chunks::temporary::{self, TemporaryChunk};
use crate::gc::Gc;
use crate::gc::holds::Hold;
use crate::gc::mark_sweep::ASKED_AT_ONCE;
use crate::gc::references::short;

/// How long the holds of a peer last after it has vanished without a goodbye.
const LEASE: Duration = Duration::from_secs(300);

/// The time that other peers get to reconnect after this peer's start.
const RECONNECT: Duration = Duration::from_secs(60);

/// The shortest pause between rounds, and the pause while no chunks arrive.
const PAUSE: Duration = Duration::from_millis(500);
const IDLE_PAUSE: Duration = Duration::from_secs(3);

/// The pause after a scan of the registers is so many times its duration for each member, since all of them scan.
const PAUSE_FACTOR: u32 = 5;

/// The time for a hold to pass from a worker to the program that reads its job's answer.
const HANDOVER: Duration = Duration::from_millis(500);

/// The interval at which a chunk is checked again while a name lists it.
const LISTED_PAUSE: Duration = Duration::from_secs(60);

/// How long the last round may delay a peer's stop.
const LAST_ROUND_TIME_MAX: Duration = Duration::from_secs(2);

/// How long the write of a deferred chunk is put off. Most rounds of a loop drop their data sooner.
const WRITE_DELAY: Duration = Duration::from_secs(1);

/// The note of a peer that has ever had or expected temporary chunks.
const USED_NOTE: &str = "temporary-chunks";

/// The peers that may hold temporary chunks.
#[derive(Default)]
pub(super) struct Holders(Mutex<Presence>);

#[derive(Default)]
struct Presence {
    live: BTreeSet<PeerId>,
    /// When each absent peer was first missed.
    missed: BTreeMap<PeerId, Duration>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    Periodic,
    /// This peer is stopping, so its own holds do not count.
    Last,
}

impl Gc {
    /// Writes a temporary chunk to its owners. The content must fit into a chunk.
    pub fn put_temporary(&self, content: Bytes) -> ServiceFuture<'_, Result<(ChunkRef, Hold)>> {
        Box::pin(async move {
            let (hashed, chunk, hold) = self.hold_new(content).await?;
            self.chunks.put_hashed(hashed, Durability::default()).await?;
            Ok((chunk, hold))
        })
    }

    /// Like [`Gc::put_temporary`], for a chunk that only this process needs so far.
    ///
    /// A peer that is alone returns at once, because a crash would end all readers too. It writes the chunk if that is
    /// still held after [`WRITE_DELAY`], or as soon as another peer or a name needs it.
    pub async fn put_temporary_deferred(&self, content: Bytes) -> Result<(ChunkRef, Hold)> {
        let (hashed, chunk, hold) = self.hold_new(content).await?;
        let is_alone = self.require_layout()?.everyone().into_iter().chain(self.live_peers()).all(|it| it == self.me);
        if !(is_alone && self.chunks.defer(&hashed)) {
            self.chunks.put_hashed(hashed, Durability::default()).await?;
            return Ok((chunk, hold));
        }
        let (chunks, holds, id) = (self.chunks.clone(), self.holds.clone(), chunk.id);
        self.spawn("deferred write", async move {
            loop {
                chunks.ports.clock.sleep(WRITE_DELAY).await;
                chunks.deferred.drop_unless(id, || holds.contains(id));
                let Err(error) = chunks.write_deferred(&[id]).await else { break };
                tracing::debug!(%error, chunk = %id.short(), "a temporary chunk stays in memory");
            }
        });
        Ok((chunk, hold))
    }

    async fn hold_new(&self, content: Bytes) -> Result<(HashedChunk, ChunkRef, Hold)> {
        let hashed = self.blocking(move || Ok(HashedChunk::of(temporary::wrap(&content)))).await?;
        let chunk = ChunkRef { id: hashed.id(), bytes: hashed.bytes().len() as u32 };
        let hold = self.holds.hold(vec![chunk.id]);
        Ok((hashed, chunk, hold))
    }

    /// Makes sure that the owners still have chunks that this peer has just begun to hold.
    pub async fn confirm_hold(&self, chunks: &[ChunkId]) -> Result<()> {
        let written = Vec::from_iter(chunks.iter().copied().filter(|chunk| self.chunks.deferred.get(*chunk).is_none()));
        self.claim(&written, Durability::default()).await.map(drop)
    }

    /// Whether every member answers that it does not have a chunk.
    pub async fn is_deleted(&self, chunk: ChunkId) -> bool {
        let Some(layout) = self.layout() else { return false };
        for member in layout.everyone() {
            let answer = self.call(member, Request::ChunkHas { chunks: vec![chunk] }).await;
            if !matches!(answer, Ok(Response::Has(has)) if has == [false]) {
                return false;
            }
        }
        true
    }

    /// Returns those of the chunks that no live peer holds.
    pub fn unheld(&self, chunks: Vec<ChunkId>) -> ServiceFuture<'_, Result<Vec<ChunkId>>> {
        Box::pin(async move { self.unheld_by(&self.live_peers(), chunks).await })
    }

    /// Starts the search for temporary chunks from before this peer's start. The first new one also does.
    pub fn expect_temporary_chunks(&self) {
        self.chunks.temporary.0.change(|_| true);
    }

    /// Whether this peer's disk may have temporary chunks from before its start.
    pub fn has_used_temporary_chunks(&self) -> bool {
        !matches!(self.ports.store.note_get(USED_NOTE), Ok(None))
    }

    /// Deletes the temporary chunks here that only this peer holds, because it is about to stop.
    pub fn collect_temporary_at_stop(&self) -> ServiceFuture<'_, ()> {
        Box::pin(async move {
            if self.chunks.temporary.0.look(BTreeMap::is_empty) {
                return;
            }
            let round = self.collect_temporary(Round::Last);
            if let Err(error) = self.timeout("deleting temporary chunks", LAST_ROUND_TIME_MAX, round).await {
                tracing::debug!(%error, "temporary chunks stay until the next start");
            }
        })
    }

    /// Runs rounds while this peer has temporary chunks.
    pub(super) async fn run_temporary(&self) {
        let list = &self.chunks.temporary.0;
        let clock = &self.ports.clock;
        list.after(0).await;
        self.update_leases();
        if let Err(error) = self.remember_use().await {
            tracing::debug!(%error, "the next start will not search for temporary chunks");
        }
        if let Err(error) = self.find_temporary().await {
            tracing::warn!(%error, "could not search the disk for temporary chunks");
        }
        loop {
            let seen = list.version();
            if list.look(BTreeMap::is_empty) {
                list.after(seen).await;
                self.holders.0.lock().live = self.live_peers();
            }
            clock.sleep(PAUSE).await;
            match self.collect_temporary(Round::Periodic).await {
                Ok(pause) => clock.sleep(pause).await,
                Err(error) => tracing::debug!(%error, "temporary chunks could not be collected"),
            }
            futures::future::select(Box::pin(list.after(seen)), clock.sleep(IDLE_PAUSE)).await;
            self.update_leases();
        }
    }

    async fn find_temporary(&self) -> Result<()> {
        let mut page = self.chunk_page(None).await?;
        while let Some(last) = page.last().copied() {
            let store = self.ports.store.clone();
            let found = self.blocking(move || {
                page.retain(|chunk| temporary::is_temporary_in(&*store, *chunk));
                Ok(page)
            });
            for chunk in found.await? {
                self.chunks.temporary.add(chunk, self.started, self.started + RECONNECT);
            }
            page = self.chunk_page(Some(last)).await?;
        }
        Ok(())
    }

    /// Has later starts search the disk. Without the note, ordinary garbage collection deletes what is left.
    async fn remember_use(&self) -> Result<()> {
        if !self.has_used_temporary_chunks() {
            let store = self.ports.store.clone();
            self.blocking(move || store.note_put(USED_NOTE, &[1])).await?;
        }
        Ok(())
    }

    /// Runs one round, and returns the pause that its cost calls for.
    async fn collect_temporary(&self, round: Round) -> Result<Duration> {
        let clock = &self.ports.clock;
        let layout = self.require_layout()?;
        let (live, last_missed) = self.update_leases();
        self.require_enough_members(&layout, &live)?;
        let now = clock.now();
        // A program that always runs alone, and only briefly, must also get rid of what a crash has left.
        let is_all_due = round == Round::Last && self.members.look(|table| table.entries.is_empty());
        let is_due = |chunk: &TemporaryChunk| (is_all_due || chunk.due <= now) && Some(chunk.arrived) > last_missed;
        let list = &self.chunks.temporary.0;
        let due = list.look(|all| all.iter().filter(|(_, chunk)| is_due(chunk)).map(|(id, _)| *id).collect());
        let mut holders = live.clone();
        if round == Round::Last {
            holders.remove(&self.me);
        }

        let _sweeping = self.collections.sweeping.lock().await;
        let watch = self.chunks.guard.watch_uses();
        let mut unheld = self.unheld_by(&holders, due).await?;
        if unheld.is_empty() {
            return Ok(Duration::ZERO);
        }
        unheld.truncate(rpc::HAS_MAX);
        if round == Round::Periodic {
            clock.sleep(HANDOVER).await;
        }
        let members: Vec<PeerId> = layout.everyone().into_iter().filter(|member| live.contains(member)).collect();
        let began = clock.now();
        let references = self.listed_by(&members, layout.id(), &unheld).await?;
        let pause = clock.now().saturating_sub(began) * PAUSE_FACTOR * members.len() as u32;
        let (listed, unlisted): (Vec<_>, Vec<_>) = unheld.into_iter().partition(|id| references.contains(&short(*id)));
        let garbage = self.unheld_by(&holders, unlisted).await?;
        if self.require_layout()?.id() != layout.id() || self.live_peers() != live {
            return Err(self.not_ready("members come or go"));
        }

        let going = watch.start_deletion(garbage);
        list.change(|all| {
            for id in listed {
                all.entry(id).and_modify(|chunk| chunk.due = now + LISTED_PAUSE);
            }
            for id in &going {
                all.remove(id);
            }
            !going.is_empty()
        });
        self.chunks.delete(going).await?;
        Ok(pause)
    }

    /// Returns the live peers, and when the latest peer was missed whose lease still runs.
    fn update_leases(&self) -> (BTreeSet<PeerId>, Option<Duration>) {
        let now = self.ports.clock.now();
        let live = self.live_peers();
        let has_left = |peer: &PeerId| {
            self.members.look(|table| table.entries.get(peer).is_some_and(|entry| entry.health == Health::Leaving))
        };
        let presence = &mut *self.holders.0.lock();
        presence.missed.extend(presence.live.difference(&live).map(|peer| (*peer, now)));
        presence.missed.retain(|peer, since| !live.contains(peer) && !has_left(peer) && now < *since + LEASE);
        presence.live = live.clone();
        (live, presence.missed.values().max().copied())
    }

    /// Checks that every majority of a name's acceptors has a live member, and that all peers take part.
    fn require_enough_members(&self, layout: &ClusterMap, live: &BTreeSet<PeerId>) -> Result<()> {
        // All names have the same number of acceptors.
        let acceptors = layout.acceptors("");
        let fewest = acceptors.previous.iter().map(Vec::len).fold(acceptors.current.len(), usize::min);
        let absent = layout.everyone().into_iter().filter(|member| !live.contains(member)).count();
        if absent * 2 > fewest {
            // This peer may be the one that is cut off, so no lease runs out.
            let now = self.ports.clock.now();
            self.holders.0.lock().missed.values_mut().for_each(|since| *since = now);
            return Err(self.not_ready("too many members are unreachable"));
        }
        Ok(())
    }

    fn live_peers(&self) -> BTreeSet<PeerId> {
        self.members.look(|table| table.live().map(|(peer, _)| peer).chain([self.me]).collect())
    }

    async fn unheld_by(&self, peers: &BTreeSet<PeerId>, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>> {
        let layout = self.require_layout()?.id();
        let mut unheld = Vec::new();
        for batch in chunks.chunks(rpc::HAS_MAX) {
            let calls: Vec<_> = peers.iter().map(|peer| self.held_among(*peer, layout, batch)).collect();
            let held: BTreeSet<u64> = stream::iter(calls).buffer_unordered(ASKED_AT_ONCE).try_concat().await?;
            unheld.extend(batch.iter().filter(|chunk| !held.contains(&short(**chunk))));
        }
        Ok(unheld)
    }

    /// Reads the first part of a peer's references, which lists its holds.
    async fn held_among(&self, peer: PeerId, layout: LayoutId, chunks: &[ChunkId]) -> Result<BTreeSet<u64>> {
        let mut held = BTreeSet::new();
        let mut position = Some(ReferencesFrom::InUse(None));
        while let Some(from @ ReferencesFrom::InUse(_)) = position {
            let request = Request::ListReferencedChunks { layout, beside: chunks.to_vec(), from };
            let Response::ReferencedChunks { chunks, next } = self.call(peer, request).await? else {
                return Err(self.unexpected("what it holds"));
            };
            held.extend(chunks);
            position = next;
        }
        Ok(held)
    }

    /// Asks each member to rescan its registers, and returns the chunks that they reference.
    async fn listed_by(&self, members: &[PeerId], layout: LayoutId, chunks: &[ChunkId]) -> Result<BTreeSet<u64>> {
        let chunks = &chunks.iter().copied().collect();
        let scan = |member| async move {
            self.call(member, Request::RescanReferences(layout)).await?;
            let from = ReferencesFrom::Registers(shoal_types::RegisterKind::Object, None);
            self.references_from(member, layout, chunks, from).await.map(BTreeSet::from_iter)
        };
        let scans: Vec<_> = members.iter().copied().map(scan).collect();
        stream::iter(scans).buffer_unordered(ASKED_AT_ONCE).try_concat().await
    }
}
