//! Chooses the host of a client's actor, and connects the two.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{pending, select};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use serde::de::DeserializeOwned;
use shoal_cluster::common::rpc::{first_frame, send_frames};
use shoal_messages::FlowHeader;
use shoal_ports::{ByteStream, Flow};
use shoal_types::{Error, ErrorCode, PeerId, Result};

use super::host::Admission;
use super::seats::Seat;
use super::{ActorSpec, HostRequest, Piece, Refusal, UserActors, output_of};
use crate::actors::host_name;
use crate::capabilities::fitness::ENDING_WAIT;
use crate::flow_messages;

/// The most actors that are connected through one peer: half of a listener's connections.
const PLACED_MAX: usize = 256;

/// The pause before a peer is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The most refusals that an error repeats.
const REFUSALS_SHOWN_MAX: usize = 4;

/// The way to a peer that has admitted an actor.
enum Host {
    Local(Admission),
    Remote(Flow),
}

impl UserActors {
    /// Starts an actor. Returns the name of its host, and its output.
    pub(crate) async fn run_actor(
        self: &Arc<Self>,
        spec: ActorSpec,
        input: ByteStream,
    ) -> Result<(String, ByteStream)> {
        let (seat, host) = self.place_actor(&spec).await?;
        let peer = *seat;
        let pieces = match host {
            Host::Local(admission) => {
                self.host_actor(&spec, admission, input)?.map_ok(Some).chain(stream::iter([Ok(None)])).boxed()
            }
            Host::Remote(flow) => forward(flow, peer, input),
        };
        let parted = self.jobs.clone().until_parted(peer).map(Err).into_stream();
        Ok((host_name(self, peer), output_of(stream::select(pieces, parted).boxed(), seat)))
    }

    /// Asks the peers in turn, first the one that has the fewest actors of this peer's clients.
    async fn place_actor(self: &Arc<Self>, spec: &ActorSpec) -> Result<(Seat<PeerId>, Host)> {
        let (mut unfit, mut unavailable) = (BTreeMap::new(), BTreeMap::new());
        for _ in 0..ENDING_WAIT.as_millis() / RETRY_PAUSE.as_millis() {
            let mut candidates = self.jobs.capabilities.same_build();
            candidates.retain(|peer, _| !unfit.contains_key(peer));
            unavailable.clear();
            while !candidates.is_empty() {
                let seat = self.placed.take(|hosts| {
                    let load = |peer: PeerId| hosts.iter().filter(|host| ***host == peer).count();
                    let ranks = candidates.iter().map(|(&peer, its)| (its.leaves, load(peer), peer != self.me, peer));
                    ranks.min().map_or(self.me, |(.., peer)| peer)
                });
                if self.placed.all().len() > PLACED_MAX {
                    let what = format!("{PLACED_MAX} actors are connected through this peer, which is the limit");
                    return Err(Error::invalid(what, "close an actor, or connect to another peer"));
                }
                candidates.remove(&*seat);
                let (refusals, error) = loop {
                    match self.ask_host(*seat, spec).await {
                        Ok(host) => return Ok((seat, host)),
                        Err(Refusal::Preparing) => {}
                        Err(Refusal::Unavailable(error)) => break (&mut unavailable, error),
                        Err(Refusal::Unfit(error)) => break (&mut unfit, error),
                    }
                    self.ports.clock.sleep(RETRY_PAUSE).await;
                };
                refusals.insert(*seat, error);
            }
            if unavailable.is_empty() {
                break;
            }
            self.ports.clock.sleep(RETRY_PAUSE).await;
        }
        Err(self.no_host(unavailable.into_iter().chain(unfit).collect()))
    }

    async fn ask_host(self: &Arc<Self>, peer: PeerId, spec: &ActorSpec) -> Result<Host, Refusal> {
        if peer == self.me {
            return self.admit_actor(&spec.needs).await.map(Host::Local);
        }
        let request = HostRequest::Run(Box::new(spec.clone()));
        let (flow, refusal) = self.call_host::<Option<Refusal>>(peer, request).await.map_err(Refusal::Unavailable)?;
        refusal.map_or(Ok(Host::Remote(flow)), Err)
    }

    /// Opens a flow to another peer, and reads its first reply.
    pub(super) async fn call_host<T: DeserializeOwned>(
        self: &Arc<Self>,
        peer: PeerId,
        request: HostRequest,
    ) -> Result<(Flow, T)> {
        const WHAT: &str = "a request about actors";
        let asked = pin!(self.timeout(WHAT, self.config.timing.call, async {
            let mut flow = self.ports.transport.open(peer, FlowHeader::ActorRun.encode()?).await?;
            flow_messages::send(&mut flow.writer, &request).await?;
            let reply = flow_messages::receive::<T>(&mut flow.reader).await?;
            Ok((flow, reply.ok_or_else(|| self.unexpected(WHAT))?))
        }));
        let parted = pin!(self.jobs.clone().until_parted(peer).map(Err));
        select(asked, parted).await.factor_first().0
    }

    fn no_host(&self, mut refusals: Vec<(PeerId, Error)>) -> Error {
        // Peers that run no programs at all explain least.
        refusals.sort_by_key(|(_, error)| error.is(ErrorCode::RunsNoPrograms));
        let mut what = "no peer can run the actor".to_owned();
        for (peer, error) in refusals.iter().take(REFUSALS_SHOWN_MAX) {
            what += &format!("\n  {}: {error}", host_name(self, *peer));
        }
        if refusals.len() > REFUSALS_SHOWN_MAX {
            what += &format!("\n  and {} more", refusals.len() - REFUSALS_SHOWN_MAX);
        }
        match refusals.first() {
            Some((_, error)) => error.reworded(what),
            None => Error::invalid(what, ""),
        }
    }
}

/// Sends the input to a host while its output is read.
fn forward(flow: Flow, host: PeerId, mut input: ByteStream) -> BoxStream<'static, Piece> {
    let Flow { mut writer, reader } = flow;
    // If the host takes no more input, its output says why.
    let fed = async move {
        while let Some(piece) = input.try_next().await? {
            if send_frames(&mut writer, piece).await.is_err() {
                break;
            }
        }
        let _ = writer.finish().await;
        pending::<Piece>().await
    };
    let pieces = stream::unfold(reader, move |mut reader| async move {
        let piece: Piece = first_frame(&mut reader, host).await;
        Some((piece, reader))
    });
    stream::select(pieces, fed.into_stream()).boxed()
}
