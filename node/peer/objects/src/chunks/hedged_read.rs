//! Reads a chunk from other peers, and uses the holder that answers first.
//!
//! ```text
//!   first owner ──▶ (silent) ·····················╳ cancelled
//!        └ delay ┘
//!   second owner     ──▶ length ▶ bytes ▶ verified ─▶ used
//! ```

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Either, pending, select, select_all};
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::rpc::{first_frame, read_exactly};
use shoal_messages::{FlowHeader, Request, Response};
use shoal_ports::Flow;
use shoal_types::{ChunkId, Error, ErrorClass, HashedChunk, PeerId, Result, SliceProof};

use crate::chunks::{CHUNK_BYTES_MAX, Chunks};

/// How often the holders of a chunk are asked while one of them is busy.
const BUSY_TRIES: u32 = 100;

/// The round trips until an answer begins: one opens the flow, and one ends the request.
const ROUND_TRIPS: u32 = 2;

/// The queue of a full line may make a round trip so many times as long.
const FAR_PATIENCE_TIMES: u32 = 3;

/// What a holder has sent.
pub(super) enum FetchedChunk {
    Whole(HashedChunk),
    /// The bytes of the range that was asked for, and the length of the slice in which they came.
    Range(Bytes, usize),
}

impl Chunks {
    /// Reads a whole chunk: from its owners first, then from any member.
    pub(super) async fn fetch(&self, chunk: ChunkId) -> Result<HashedChunk> {
        match self.fetch_part(chunk, None).await? {
            FetchedChunk::Whole(whole) => Ok(whole),
            FetchedChunk::Range(..) => Err(Error::bug("a range of a chunk that was asked for as a whole")),
        }
    }

    /// Reads a range of a chunk, or all of it if the range is most of it or none is
    /// given.
    ///
    /// # Errors
    /// [`Error::ChunkLost`] if no reachable member has it; otherwise the error of a
    /// member that may have it.
    pub(super) fn fetch_part(
        &self,
        chunk: ChunkId,
        range: Option<(u32, u32)>,
    ) -> ServiceFuture<'_, Result<FetchedChunk>> {
        Box::pin(async move {
            let mut retries_until = None;
            loop {
                match self.try_fetch_part(chunk, range).await {
                    Err(Error::ChunkLost { .. } | Error::Timeout { .. })
                        if self.retries_as_guest(&mut retries_until).await => {}
                    fetched => return fetched,
                }
            }
        })
    }

    async fn try_fetch_part(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> Result<FetchedChunk> {
        let layout = self.require_layout()?;
        let mut owners = layout.owners(chunk).all();
        self.await_any_as_guest(&owners).await;
        self.sort_by_distance(&mut owners);
        let mut cause = match self.read_with_retry(chunk, range, &owners).await {
            Ok(fetched) => return Ok(fetched),
            Err(error) => error,
        };
        // It may be a temporary replica, or one from an older layout.
        let mut others: Vec<PeerId> =
            self.members.look(|table| table.live_holders().filter(|peer| !owners.contains(peer)).collect());
        self.sort_by_distance(&mut others);
        let mut busy = Vec::new();
        for peer in others.into_iter().filter(|peer| self.can_ask(*peer)) {
            match self.fetch_if_held(peer, chunk, range).await {
                Ok(fetched) => return Ok(fetched),
                Err(Error::Busy { .. }) => busy.push(peer),
                Err(error) if is_of_a_holder(&error) => cause = error,
                Err(_) => {}
            }
        }
        match self.read_with_retry(chunk, range, &busy).await {
            Err(error) if !is_of_a_holder(&error) => Err(cause),
            result => result,
        }
    }

    /// Puts the nearest first. The peers of one site keep their order, so that reads spread over them.
    fn sort_by_distance(&self, peers: &mut [PeerId]) {
        let sites = self.sites();
        peers.sort_by_cached_key(|peer| self.far_round_trip(sites.site_of(*peer)?));
    }

    /// The time that distance adds before a peer's answer begins.
    fn time_on_the_way(&self, peer: PeerId) -> Duration {
        self.far_round_trip(peer).unwrap_or_default() * ROUND_TRIPS
    }

    /// How long to wait before `next` is asked too. No holder before it is farther, and a needless read from a far one
    /// fills a slow line.
    fn patience_before(&self, next: PeerId) -> Duration {
        self.hedge_delay.limit() + self.time_on_the_way(next) * FAR_PATIENCE_TIMES
    }

    /// Whether a peer can be asked for a chunk.
    fn can_ask(&self, peer: PeerId) -> bool {
        peer != self.me && self.is_live(peer)
    }

    /// Reads from a peer that may not have the chunk.
    async fn fetch_if_held(&self, peer: PeerId, chunk: ChunkId, range: Option<(u32, u32)>) -> Result<FetchedChunk> {
        match self.call(peer, Request::ChunkHas { chunks: vec![chunk] }).await? {
            Response::Has(has) if has == [true] => self.fetch_from(peer, chunk, range, &AtomicBool::new(false)).await,
            _ => Err(Error::ChunkLost { chunk }),
        }
    }

    /// Reads from any of `holders`. One that has the chunk and is busy is worth waiting
    /// for.
    async fn read_with_retry(
        &self,
        chunk: ChunkId,
        range: Option<(u32, u32)>,
        holders: &[PeerId],
    ) -> Result<FetchedChunk> {
        let mut tries = 0;
        loop {
            let asked: Vec<PeerId> = holders.iter().copied().filter(|peer| self.can_ask(*peer)).collect();
            tries += 1;
            match self.hedged_read(chunk, range, &asked).await {
                Err(Error::Busy { retry_after_ms, .. }) if tries < BUSY_TRIES => {
                    self.ports.clock.sleep(Duration::from_millis(retry_after_ms.clamp(10, 2_000))).await;
                }
                result => return result,
            }
        }
    }

    /// Asks the first of `holders`, and the next one whenever one fails or none has
    /// begun to answer in time. The first complete answer is used, and the others are
    /// cancelled.
    ///
    /// # Errors
    /// [`Error::Busy`] if one of them may answer later; otherwise as
    /// [`Chunks::fetch_part`].
    async fn hedged_read(&self, chunk: ChunkId, range: Option<(u32, u32)>, holders: &[PeerId]) -> Result<FetchedChunk> {
        let has_begun = AtomicBool::new(false);
        let mut left = holders.iter().copied();
        let (mut busy, mut cause) = (None, Error::ChunkLost { chunk });
        let ask = |from: PeerId| -> BoxFuture<'_, (PeerId, Result<FetchedChunk>)> {
            let has_begun = &has_begun;
            async move { (from, self.fetch_from(from, chunk, range, has_begun).await) }.boxed()
        };
        let mut running: Vec<_> = left.next().map(ask).into_iter().collect();
        while !running.is_empty() {
            let patience = match left.clone().next().filter(|_| !has_begun.load(Ordering::Relaxed)) {
                Some(next) => self.ports.clock.sleep(self.patience_before(next)),
                // There is no other holder, or no need for one.
                None => pending().boxed(),
            };
            let ended;
            (ended, running) = match select(select_all(running), patience).await {
                Either::Left(((ended, _, others), _)) => (Some(ended), others),
                Either::Right(((), others)) => (None, others.into_inner()),
            };
            match ended {
                Some((_, Ok(fetched))) => return Ok(fetched),
                Some((from, Err(error))) => {
                    if let Error::Busy { .. } = error {
                        busy = Some(error);
                    } else {
                        tracing::info!(%error, chunk = %chunk.short(), from = %from.short(), "chunk read failed, trying the next owner");
                        if is_of_a_holder(&error) {
                            cause = error;
                        }
                    }
                    // It may have been the one that had begun.
                    has_begun.store(false, Ordering::Relaxed);
                }
                None if has_begun.load(Ordering::Relaxed) => continue,
                None => tracing::debug!(chunk = %chunk.short(), "no answer yet, asking another holder too"),
            }
            running.extend(left.next().map(ask));
        }
        Err(busy.unwrap_or(cause))
    }

    /// Reads a chunk, or a range of it, from one peer and verifies it. Sets `begun`
    /// when the answer begins.
    async fn fetch_from(
        &self,
        from: PeerId,
        chunk: ChunkId,
        range: Option<(u32, u32)>,
        begun: &AtomicBool,
    ) -> Result<FetchedChunk> {
        let asked = self.ports.clock.now();
        let begin = async {
            let header = match range {
                None => FlowHeader::ChunkGet { chunk, range: None },
                Some(range) => FlowHeader::ChunkSlice { chunk, range },
            };
            let Flow { writer, mut reader } = self.ports.transport.open(from, header.encode()?).await?;
            writer.finish().await?;
            let (proof, length) = match range {
                None => (None, first_frame::<u32>(&mut reader, from).await?),
                Some(range) => {
                    let proof = first_frame::<SliceProof>(&mut reader, from).await?;
                    let length = proof.end.saturating_sub(proof.start);
                    (Some((proof, range)), length)
                }
            };
            if length > CHUNK_BYTES_MAX {
                return Err(Error::BadFrame { what: format!("a chunk of {length} bytes") });
            }
            begun.store(true, Ordering::Relaxed);
            self.hedge_delay.note(self.ports.clock.now().saturating_sub(asked + self.time_on_the_way(from)));
            Ok((reader, proof, length))
        };
        let (reader, proof, length) = self.timeout("fetching a chunk", self.config.timing.chunk, begin).await?;
        let mut reader = self.read_until_stalled(reader, self.transfer_limit(from, length.into()));
        let bytes = read_exactly(&mut reader, length).await?;
        let checked = self.blocking(move || Ok(check(chunk, proof, bytes)));
        let checked = self.timeout("verifying a chunk", self.config.timing.chunk, checked).await?;
        checked.ok_or_else(|| Error::BadFrame { what: "a chunk that is not what its name says".into() })
    }
}

/// Whether the peer is there and may have the chunk, but cannot send it now.
fn is_of_a_holder(error: &Error) -> bool {
    let is_gone = matches!(error, Error::ChunkLost { .. } | Error::Unreachable { .. } | Error::BadFrame { .. });
    !is_gone && error.class() == ErrorClass::Retry
}

/// The verified bytes; `None` if they are not of that chunk.
fn check(chunk: ChunkId, proof: Option<(SliceProof, (u32, u32))>, bytes: Bytes) -> Option<FetchedChunk> {
    match proof {
        Some((proof, range)) if !proof.is_whole() => {
            let (from, to) = proof.within(range).filter(|_| proof.is_of(chunk, &bytes))?;
            Some(FetchedChunk::Range(bytes.slice(from..to), bytes.len()))
        }
        Some(_) | None => HashedChunk::named(chunk, bytes).map(FetchedChunk::Whole),
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "the tests run in real time")]
mod tests {
    use std::sync::Arc;

    use shoal_mocks::{Network, info, ports};
    use tokio::sync::mpsc;

    use super::*;
    use crate::tests::{Services, config, link, mesh};

    const GROUP: u32 = SliceProof::GROUP_BYTES;

    const BYTES: Bytes = Bytes::from_static(b"a chunk that is elsewhere");

    fn somewhere() -> (Arc<Services>, Arc<Network>) {
        let (events, _inbound) = mpsc::channel(1);
        let config = config();
        let network = Arc::new(Network::new(config.info.id, events));
        (mesh(Services::new(config, ports(network.clone())), &[9]), network)
    }

    /// A chunk whose only holder was slow was reported as lost.
    #[tokio::test]
    async fn only_what_nobody_has_is_told_as_lost() {
        let (services, network) = somewhere();
        let (chunk, peer) = (ChunkId::of(&BYTES), info(9).id);
        let lost = Error::ChunkLost { chunk };
        let slow = Error::Timeout { what: "a disk".into(), ms: 1 };
        let failed = Error::DiskFailed { peer, why: "it is old".into() };
        let away = Error::Unreachable { peer, why: "it went away".into() };
        for (said, expected) in [(&slow, &slow), (&failed, &failed), (&lost, &lost), (&away, &lost)] {
            network.refuses(said);
            let result = services.chunks.fetch(chunk).await;
            assert_eq!(result.map(|chunk| chunk.id()).as_ref(), Err(expected));
        }
    }

    #[tokio::test]
    async fn one_that_holds_it_in_an_owners_place_and_is_busy_is_waited_for() {
        let (services, network) = somewhere();
        let (chunk, busy) = (ChunkId::of(&BYTES), Error::Busy { peer: info(8).id, retry_after_ms: 10 });
        link(&services, &[8]);
        services.members.change(|table| table.set(info(9).id, None));
        network.answers_after(0);
        network.answers(Response::Has(vec![true]));
        network.refuses(&busy);
        let mut fetched = Box::pin(services.chunks.fetch(chunk));
        assert!(tokio::time::timeout(Duration::from_millis(50), &mut fetched).await.is_err(), "it waits");
        network.has_fragment(&BYTES);
        assert_eq!(fetched.await.map(|chunk| chunk.id()), Ok(chunk));
    }

    #[test]
    fn a_part_of_another_place_or_another_chunk_is_not_taken() {
        let whole: Vec<u8> = (0..8 * GROUP).map(|at| (at / 1_000) as u8).collect();
        let (id, range) = (ChunkId::of(&whole), (GROUP + 1, GROUP + 9));
        let proof = SliceProof::of(&whole, range);
        let part = Bytes::copy_from_slice(&whole[GROUP as usize..2 * GROUP as usize]);
        let taken = check(id, Some((proof.clone(), range)), part.clone());
        assert!(
            matches!(taken, Some(FetchedChunk::Range(bytes, _)) if bytes == whole[range.0 as usize..range.1 as usize])
        );
        let other = (3 * GROUP, 3 * GROUP + 9);
        assert!(check(id, Some((proof.clone(), other)), part.clone()).is_none(), "another place");
        assert!(check(ChunkId::of(b"other"), Some((proof.clone(), range)), part.clone()).is_none());
        assert!(check(id, Some((proof, range)), Bytes::from(vec![0; GROUP as usize])).is_none());
        // The whole chunk answers as well, and only the whole one.
        let all = SliceProof::of(&whole, (0, 8 * GROUP));
        let taken = check(id, Some((all.clone(), range)), Bytes::from(whole));
        assert!(matches!(taken, Some(FetchedChunk::Whole(chunk)) if chunk.id() == id));
        assert!(check(id, Some((all, range)), part).is_none());
    }
}
