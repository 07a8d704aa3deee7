//! Sends each message directly or through a relay.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, Either, FutureExt, TryFutureExt, ready, select};
use futures::{StreamExt, stream};
use shoal_ports::{Flow, FlowReader, FlowWriter, Transport, TransportStats};
use shoal_relay::{Envelope, Way};
use shoal_types::{Error, PeerId, PeerInfo, Result, Secrets, wire};
use tokio::sync::Semaphore;

use super::Relays;
use crate::common::rpc::first_frame;

/// How long opening a flow may take over two links.
const OPEN_LIMIT: Duration = Duration::from_secs(10);

/// Calls under way to one relayed peer. More wait, so that a frozen peer does not fill the link to its relay.
const CALLS_PER_PEER: usize = 64;

impl Transport for Relays {
    fn gossip(&self, to: PeerId, frame: Bytes) {
        match self.way_to(to) {
            Way::Relayed(relay) => self.gossip_in(relay, &Envelope::Forward { to, limit_ms: 0 }, &frame),
            Way::Direct | Way::Undecided => self.direct.gossip(to, frame),
            Way::Rerouting => {}
        }
    }

    fn call(&self, to: PeerId, request: Bytes, limit: Duration) -> BoxFuture<'static, Result<Bytes>> {
        let Some(relays) = self.unless_direct(to) else { return self.direct.call(to, request, limit) };
        async move {
            let (relays, request) = (&relays, &request);
            let relayed = |relay| async move {
                let new = || Arc::new(Semaphore::new(CALLS_PER_PEER));
                let room = relays.call_rooms.lock().entry(to).or_insert_with(new).clone();
                let _place = room.acquire().await;
                relays.call_through(relay, to, request, limit).await
            };
            let direct = || relays.direct.call(to, request.clone(), limit);
            relays.send(to, limit, direct, relayed).await.unwrap_or_else(|| {
                Err(Error::Timeout { what: format!("a call to peer {}", to.short()), ms: limit.as_millis() as u64 })
            })
        }
        .boxed()
    }

    fn open(&self, to: PeerId, header: Bytes) -> BoxFuture<'static, Result<Flow>> {
        let Some(relays) = self.unless_direct(to) else { return self.direct.open(to, header) };
        async move {
            let direct = || relays.direct.open(to, header.clone());
            let opened = relays.send(to, OPEN_LIMIT, direct, |relay| relays.open_through(relay, to, &header)).await;
            opened.unwrap_or_else(|| Err(Error::Unreachable { peer: to, why: "it did not take a flow in time".into() }))
        }
        .boxed()
    }

    fn present(&self, info: PeerInfo) {
        self.info.lock().clone_from(&info);
        self.direct.present(info);
    }

    fn forget(&self, peer: PeerId) {
        self.change(|routes, _| routes.forget(peer));
        self.direct.forget(peer);
    }

    fn local(&self) -> PeerId {
        self.direct.local()
    }

    fn addresses(&self) -> Vec<String> {
        self.direct.addresses()
    }

    fn admit_by(&self, secrets: &Secrets) -> Result<()> {
        self.direct.admit_by(secrets)
    }

    fn learn(&self, peer: PeerId, addresses: &[String]) {
        self.direct.learn(peer, addresses);
    }

    fn dial(&self, address: String) {
        self.direct.dial(address);
    }

    fn knock(&self, address: String) -> BoxFuture<'static, Result<()>> {
        self.direct.knock(address)
    }

    fn refusal_by(&self, peer: PeerId) -> Option<String> {
        self.direct.refusal_by(peer)
    }

    fn earlier_release_at(&self) -> Option<String> {
        self.direct.earlier_release_at()
    }

    fn stats(&self) -> TransportStats {
        self.direct.stats()
    }

    fn close(&self) -> BoxFuture<'static, ()> {
        self.direct.close()
    }
}

impl Relays {
    /// Greets a peer through all candidates at once. The first answer has come by the shortest way.
    pub(super) async fn search(self: Arc<Self>, peer: PeerId, search: u64, candidates: Vec<PeerId>) {
        let (relays, hello) = (&self, &Envelope::Hello { info: Box::new(self.own_info()), search });
        let greet = |relay| async move {
            let answer = relays.call_through(relay, peer, &hello.wrap(&[]).ok()?, relays.call_limit).await.ok()?;
            let info = wire::named::decode::<PeerInfo>(&answer).ok().filter(|info| info.id == peer && info.fits())?;
            Some((relay, Arc::new(info)))
        };
        let at_once = candidates.len().max(1);
        let greetings = stream::iter(candidates).map(greet).buffer_unordered(at_once);
        let found = greetings.filter_map(ready).next().await;
        self.change(|routes, now| routes.search_ended(peer, search, found, now));
    }

    fn way_to(&self, peer: PeerId) -> Way {
        self.routes.lock().send(peer, || self.clock.now())
    }

    fn unless_direct(&self, peer: PeerId) -> Option<Arc<Self>> {
        (self.way_to(peer) != Way::Direct).then(|| self.this.upgrade())?
    }

    /// Sends once the way is decided. Until then a new peer is dialled. `None` after `limit`.
    async fn send<T, F: Future<Output = Result<T>>>(
        &self,
        to: PeerId,
        limit: Duration,
        direct: impl Fn() -> BoxFuture<'static, Result<T>>,
        relayed: impl FnOnce(PeerId) -> F,
    ) -> Option<Result<T>> {
        let send = pin!(async {
            if self.way_to(to) == Way::Undecided {
                match select(direct(), pin!(self.await_way(to, |way| matches!(way, Way::Relayed(_))))).await {
                    Either::Left((Err(Error::Unreachable { .. }), _)) if self.way_to(to) != Way::Direct => {}
                    Either::Left((result, _)) => return result,
                    Either::Right(_) => {}
                }
            }
            match self.await_way(to, |way| matches!(way, Way::Direct | Way::Relayed(_))).await {
                Way::Relayed(relay) => relayed(relay).await,
                Way::Direct | Way::Undecided | Way::Rerouting => direct().await,
            }
        });
        let result = match select(send, self.clock.sleep(limit)).await {
            Either::Left((result, _)) => Some(result),
            Either::Right(_) => None,
        };
        if matches!(result, None | Some(Err(Error::Timeout { .. } | Error::Unreachable { .. }))) {
            self.change(|routes, now| routes.check_route(to, now));
        }
        result
    }

    async fn await_way(&self, peer: PeerId, is_wanted: impl Fn(Way) -> bool) -> Way {
        loop {
            let changed = self.routes_changed.notified();
            let way = self.way_to(peer);
            if is_wanted(way) {
                return way;
            }
            changed.await;
        }
    }

    async fn call_through(&self, relay: PeerId, to: PeerId, request: &[u8], limit: Duration) -> Result<Bytes> {
        let limit_ms = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
        let request = Envelope::Forward { to, limit_ms }.wrap(request)?;
        let answer = self.direct.call(relay, request, limit).await.map_err(|error| of_far_end(error, to))?;
        match Envelope::open(&answer) {
            Some((Envelope::Failed(error), _)) => Err(error),
            Some(_) | None => Ok(answer),
        }
    }

    async fn open_through(&self, relay: PeerId, to: PeerId, header: &[u8]) -> Result<Flow> {
        let header = Envelope::Forward { to, limit_ms: 0 }.wrap(header)?;
        let Flow { writer, reader } = self.direct.open(relay, header).await.map_err(|error| of_far_end(error, to))?;
        let mut reader: Box<dyn FlowReader> = Box::new(RelayedHalf(reader, to));
        first_frame::<()>(&mut reader, to).await?;
        Ok(Flow { writer: Box::new(RelayedHalf(writer, to)), reader })
    }
}

/// Has an error name the peer behind a relay: callers must not take the relay for lost or busy.
fn of_far_end(error: Error, peer: PeerId) -> Error {
    match error {
        Error::Unreachable { peer: relay, why } => {
            Error::Unreachable { peer, why: format!("through the relay {}: {why}", relay.short()) }
        }
        Error::Busy { retry_after_ms, .. } => Error::Busy { peer, retry_after_ms },
        error => error,
    }
}

/// A half of a flow to a relay, and the peer behind it.
struct RelayedHalf<T>(T, PeerId);

impl FlowReader for RelayedHalf<Box<dyn FlowReader>> {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Bytes>>> {
        self.0.next().map_err(|error| of_far_end(error, self.1)).boxed()
    }
}

impl FlowWriter for RelayedHalf<Box<dyn FlowWriter>> {
    fn send(&mut self, frame: Bytes) -> BoxFuture<'_, Result<()>> {
        self.0.send(frame).map_err(|error| of_far_end(error, self.1)).boxed()
    }

    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        let Self(writer, peer) = *self;
        writer.finish().map_err(move |error| of_far_end(error, peer)).boxed()
    }
}
