//! Writes a new chunk to its owners.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{BoxFuture, Either, select, select_all};
use shoal_cluster::common::durability::Durability;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_types::{ChunkId, Error, HashedChunk, PeerId, ReplicationFactor, Result};
use tokio::sync::OwnedSemaphorePermit;

use crate::chunks::Chunks;
use crate::chunks::write_targets::WriteTargets;

/// How often late copies are looked for.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// No copy is late before this: it covers a spinning disk with a full queue, and a line
/// of 100 ms.
const LATE: Duration = Duration::from_secs(10);

/// Long copies get more time: any useful disk is faster than this.
const BYTES_PER_SECOND_MIN: u64 = 4 << 20;

/// A copy is late after so many times what the others of its chunk took.
const LATE_TIMES: u32 = 4;

/// A copy on its way to a peer; whether that peer had the chunk before.
struct ReplicaWrite {
    to: PeerId,
    began: Duration,
    made: BoxFuture<'static, Result<bool>>,
}

/// The result of writing a chunk.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WriteResult {
    pub(crate) id: ChunkId,
    /// Whether all copies that were waited for existed before.
    pub(crate) was_there: bool,
}

impl Chunks {
    /// Writes a chunk to its owners, and returns when every live one has it synced: R
    /// of them or all there are, or W if the bucket says so. An owner that has the
    /// chunk is not sent it.
    ///
    /// The next peer in rank takes a temporary replica for an owner that is
    /// unreachable, and for one that is much slower than others
    /// ([`CircuitBreaker`](super::CircuitBreaker)). Copies that nobody waits for share
    /// the memory of [`Bounds::lagging_bytes`](shoal_cluster::common::config::Bounds).
    ///
    /// Fails with the cause if fewer than two copies could be made (one, where
    /// one is wanted), or if an owner stays busy and no other peer can take its copy.
    /// An owner whose disk is full, fails or hangs counts as dead.
    pub(crate) async fn put(self: &Arc<Self>, bytes: Bytes, durability: Durability) -> Result<WriteResult> {
        let hashed = self.blocking(move || Ok(HashedChunk::of(bytes))).await?;
        self.put_hashed(hashed, durability).await
    }

    /// Like [`Chunks::put`], for a caller that needs the id first.
    pub(crate) async fn put_hashed(
        self: &Arc<Self>,
        hashed: HashedChunk,
        durability: Durability,
    ) -> Result<WriteResult> {
        let Some(synced) = durability.synced else {
            return self.write_replicas(hashed, durability.copies, |_, _| {}).await;
        };
        let room = self.reserve_async_budget(hashed.bytes().len()).await?;
        let (enough, heard) = oneshot::channel();
        let making = self.clone();
        self.spawn("copies of a chunk", async move {
            let _room = room;
            let (id, mut enough) = (hashed.id(), Some(enough));
            let made = making.write_replicas(hashed, durability.copies, |have, was_there| {
                if have >= usize::from(synced)
                    && let Some(enough) = enough.take()
                {
                    // The put may have been given up meanwhile.
                    let _ = enough.send(Ok(WriteResult { id, was_there }));
                }
            });
            match (made.await, enough) {
                // Repair makes the missing copies.
                (Err(error), None) => tracing::info!(%error, chunk = %id.short(), "not all copies could be made"),
                (made, Some(enough)) => _ = enough.send(made),
                (Ok(_), None) => {}
            }
        });
        heard.await.map_err(|_| self.not_ready("it is stopping"))?
    }

    /// Waits for memory for a chunk whose put returns before all copies are made.
    /// Behind a slow owner, chunks arrive faster than they leave.
    async fn reserve_async_budget(&self, bytes: usize) -> Result<OwnedSemaphorePermit> {
        // A chunk longer than the whole budget takes all of it.
        let bytes = u32::try_from(bytes.min(self.config.bounds.lagging_bytes)).unwrap_or(u32::MAX);
        let room = self.async_replication_budget.clone().acquire_many_owned(bytes).await;
        room.map_err(|_| self.not_ready("it is stopping"))
    }

    /// Makes all copies. Calls `tell` after each, with their number and whether all of
    /// them existed before.
    async fn write_replicas(
        self: &Arc<Self>,
        hashed: HashedChunk,
        copies: ReplicationFactor,
        mut tell: impl FnMut(usize, bool),
    ) -> Result<WriteResult> {
        let mut retries_until = None;
        loop {
            match self.try_write_replicas(hashed.clone(), copies, &mut tell).await {
                Err(Error::NoQuorum { .. }) if self.retries_as_guest(&mut retries_until).await => {}
                written => return written,
            }
        }
    }

    async fn try_write_replicas(
        self: &Arc<Self>,
        hashed: HashedChunk,
        copies: ReplicationFactor,
        mut tell: impl FnMut(usize, bool),
    ) -> Result<WriteResult> {
        let chunk = hashed.id();
        let layout = self.require_layout()?;
        let replicas = match self.has_injected(InjectedBug::AckBeforeReplicas) {
            true => 1,
            false => layout.number(copies),
        };
        let owning = layout.members.iter().filter(|member| member.weight > 0).map(|member| member.id);
        let unreachable =
            self.members.look(|table| owning.filter(|peer| *peer != self.me && !table.is_live(*peer)).collect());
        let mut unresponsive = self.circuit_breaker.unresponsive(self.ports.clock.now());
        unresponsive.extend(self.disks.sick().into_keys());
        let mut targets = WriteTargets::new(&layout, chunk, replicas, unreachable, unresponsive);
        let length = hashed.bytes().len();
        let begin = |to: PeerId| self.begin_replica(to, hashed.clone(), copies);
        let mut running: Vec<ReplicaWrite> = targets.next().into_iter().map(begin).collect();
        targets.left_out().into_iter().map(begin).for_each(|copy| self.probe(copy, length));
        let mut cause = None;
        let mut was_there = true;
        // The longest that a copy of this chunk took at another peer, for each site.
        let mut others_took: BTreeMap<Option<PeerId>, Duration> = BTreeMap::new();
        while !targets.is_done() && !running.is_empty() {
            let any = select_all(running.iter_mut().map(|copy| &mut copy.made));
            let ended = match select(any, self.ports.clock.sleep(LOOK_EVERY)).await {
                Either::Left(((made, at, _), _)) => Some((made, at)),
                Either::Right(_) => None,
            };
            let now = self.ports.clock.now();
            let ended = ended.map(|(made, at)| (running.swap_remove(at), made));
            if let Some((copy, Ok(false))) = &ended
                && copy.to != self.me
            {
                let took = others_took.entry(self.sites().site_of(copy.to)).or_default();
                *took = now.saturating_sub(copy.began).max(*took);
            }
            match ended.map(|(copy, made)| (copy.to, made)) {
                Some((owner, Ok(had_it))) => {
                    was_there &= had_it;
                    targets.have.insert(owner);
                    tell(targets.have.len(), was_there);
                }
                Some((owner, Err(_))) if self.has_injected(InjectedBug::FailedCopyCounts) => {
                    targets.have.insert(owner);
                }
                Some((owner, Err(Error::Timeout { .. }))) if self.is_live(owner) && targets.is_asked_again(owner) => {}
                Some((owner, Err(error))) => {
                    tracing::warn!(%error, chunk = %chunk.short(), owner = %owner.short(), "a peer did not take a copy");
                    targets.refused(owner, &error);
                    // The error of a disk says more than that of a peer which is away.
                    if cause.is_none() || matches!(error, Error::DiskFull { .. } | Error::DiskFailed { .. }) {
                        cause = Some(error);
                    }
                }
                None => {
                    // A far copy is compared only with those that have crossed the same line.
                    let others = |peer| match self.sites().site_of(peer) {
                        None => others_took.values().min(),
                        site => others_took.get(&site),
                    };
                    let is_late = |copy: &&ReplicaWrite| {
                        others(copy.to).is_some_and(|took| now >= copy.began + late_after(length, *took))
                    };
                    for late in running.iter().filter(is_late) {
                        self.circuit_breaker.open(late.to, now);
                        targets.late(late.to);
                    }
                }
            }
            let is_sick = |copy: &ReplicaWrite| self.disks.is_sick(copy.to);
            running.iter().filter(|copy| is_sick(copy)).for_each(|copy| targets.late(copy.to));
            running.extend(targets.next().into_iter().map(begin));
            if running.iter().all(is_sick) && targets.have.len() >= targets.needed() {
                break;
            }
        }
        running.into_iter().for_each(|copy| self.probe(copy, length));
        let (have, needed) = (targets.have.len(), targets.needed());
        match cause {
            _ if have >= needed => Ok(WriteResult { id: chunk, was_there }),
            Some(cause @ (Error::DiskFull { .. } | Error::DiskFailed { .. } | Error::Busy { .. })) => Err(cause),
            Some(_) | None => {
                let silent = targets.unanswering().map_or(String::new(), |peer| {
                    format!(", of which peer {} does not acknowledge its copy", peer.short())
                });
                let what = format!("chunk {}{silent}", chunk.short());
                Err(Error::NoQuorum { what, answered: have as u32, needed: needed as u32 })
            }
        }
    }

    /// Sends a copy to a peer. Its outcome goes to the
    /// [`CircuitBreaker`](super::CircuitBreaker).
    fn begin_replica(self: &Arc<Self>, to: PeerId, hashed: HashedChunk, copies: ReplicationFactor) -> ReplicaWrite {
        let chunks = self.clone();
        let made = async move {
            let made = chunks.replicate_to(to, hashed, copies).await;
            match &made {
                Ok(false) => chunks.circuit_breaker.close(to),
                Err(Error::Timeout { .. }) => chunks.circuit_breaker.open(to, chunks.ports.clock.now()),
                // A read says nothing about writing.
                Ok(true) | Err(_) => {}
            }
            made
        };
        ReplicaWrite { to, began: self.ports.clock.now(), made: made.boxed() }
    }

    /// Lets a copy go on without a waiting caller if its peer is unresponsive, to find
    /// out when that responds again. Gives it up if there is no memory for it, or if
    /// the peer was probed a moment ago.
    fn probe(&self, copy: ReplicaWrite, length: usize) {
        let bytes = u32::try_from(length.min(self.config.bounds.lagging_bytes)).unwrap_or(u32::MAX);
        if let Ok(room) = self.async_replication_budget.clone().try_acquire_many_owned(bytes)
            && self.circuit_breaker.probe(copy.to, self.ports.clock.now())
        {
            self.spawn("a copy to an unresponsive peer", async move {
                let _room = room;
                let is_made = copy.made.await.is_ok();
                tracing::info!(peer = %copy.to.short(), is_made, "probed an unresponsive peer");
            });
        }
    }
}

/// How long a copy of so many bytes may take where others took `others`. If all peers are
/// slow, or the line from here, none is late for it.
fn late_after(length: usize, others: Duration) -> Duration {
    (LATE + Duration::from_secs(length as u64 / BYTES_PER_SECOND_MIN)).max(others * LATE_TIMES)
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "the test runs in real time")]
mod tests {
    use shoal_cluster::common::durability::Durability;
    use shoal_mocks::{Network, ports};
    use tokio::sync::mpsc;

    use super::*;
    use crate::chunks::TRIES;
    use crate::tests::{Services, config, mesh};

    #[test]
    fn a_copy_is_late_if_it_takes_much_longer_than_others_and_than_any_disk() {
        let after = |took| late_after(16 << 20, Duration::from_secs(took)).as_secs();
        assert_eq!([after(0), after(3), after(20)], [14, 14, 80]);
    }

    /// Each was a task of its own with its chunk in memory, as many as came in
    /// the minutes for which an owner that does not answer is tried: gigabytes.
    #[tokio::test]
    async fn copies_that_follow_are_bounded_and_a_put_waits_for_room() {
        let (events, _inbound) = mpsc::channel(1);
        let mut config = config();
        config.bounds.lagging_bytes = 8;
        let network = Arc::new(Network::new(config.info.id, events));
        let services = mesh(Services::new(config, ports(network.clone())), &[9]);
        network.opens_when_told();
        let durability = Durability { copies: ReplicationFactor::DEFAULT, synced: Some(1) };
        for chunk in ["one.", "two."] {
            assert!(
                services.chunks.put(Bytes::from(chunk), durability).await.is_ok(),
                "it does not wait for the other owner"
            );
        }
        let mut third = Box::pin(services.chunks.put(Bytes::from("longer than all of the room"), durability));
        assert!(tokio::time::timeout(Duration::from_millis(50), &mut third).await.is_err(), "there is no room");
        assert_eq!(network.opened(), 2);
        network.opens_nothing();
        assert!(third.await.is_ok(), "there is room again, for one that is longer by itself");
    }

    #[tokio::test]
    async fn who_does_not_acknowledge_a_copy_in_time_is_named_where_nobody_can_take_it() {
        let (events, _inbound) = mpsc::channel(1);
        let mut config = config();
        config.timing.chunk = Duration::from_millis(20);
        let network = Arc::new(Network::new(config.info.id, events));
        let services = mesh(Services::new(config, ports(network.clone())), &[9]);
        network.opens_when_told();
        let put = services.chunks.put(Bytes::from("chunk"), Durability::default()).await;
        let Err(error @ Error::NoQuorum { answered: 1, needed: 2, .. }) = put else { panic!("{put:?}") };
        let named = format!("peer {} does not acknowledge its copy", PeerId::from_bytes([9; 32]).short());
        assert!(error.to_string().contains(&named), "{error}");
        assert_eq!(network.opened(), TRIES, "there is nobody else");
    }
}
