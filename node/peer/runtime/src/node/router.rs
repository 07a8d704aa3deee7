//! Hands events of the transport to the services.

use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt;
use futures::future::{Either, select};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use shoal_cluster::common::given_up;
use shoal_cluster::layout::manager::LayoutMsg;
use shoal_cluster::layout::merge::ClusterInfo;
use shoal_cluster::membership::members::MembersMsg;
use shoal_messages::{Gossip, Request, Response};
use shoal_ports::{Inbound, Reply};
use shoal_types::Error;
use tokio::sync::mpsc;

use crate::services::Services;

/// The transport has closed.
pub(crate) struct TransportClosed;

/// Forwards the transport's events. Each call and flow is served by its own task; the
/// transport bounds how many there are.
pub(crate) struct Router;

pub(crate) struct RouterState {
    pub(crate) services: Arc<Services>,
    pub(crate) inbound: Option<mpsc::Receiver<Inbound>>,
}

impl Actor for Router {
    type Msg = TransportClosed;
    type State = RouterState;
    type Arguments = RouterState;

    async fn pre_start(
        &self,
        myself: ActorRef<TransportClosed>,
        mut state: RouterState,
    ) -> Result<RouterState, ActorProcessingErr> {
        if let Some((mut inbound, mut links)) = state.inbound.take().zip(state.services.relays.take_link_events()) {
            let services = state.services.clone();
            state.services.node.spawn_essential("router", async move {
                loop {
                    match select(links.next(), pin!(inbound.recv())).await {
                        Either::Left((Some(event), _)) => services.route(event),
                        Either::Right((Some(event), _)) => services.receive(event),
                        Either::Left((None, _)) | Either::Right((None, _)) => break,
                    }
                }
                let _ = myself.cast(TransportClosed);
            });
        }
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<TransportClosed>,
        _: TransportClosed,
        _: &mut RouterState,
    ) -> Result<(), ActorProcessingErr> {
        myself.stop(Some("the transport has closed".into()));
        Ok(())
    }
}

impl Services {
    /// A peer that was given up neither is a relay nor uses one.
    fn receive(self: &Arc<Self>, event: Inbound) {
        let is_shut_out = match &event {
            Inbound::Up { peer: from, .. }
            | Inbound::Gossip { from, .. }
            | Inbound::Call { from, .. }
            | Inbound::Open { from, .. } => self.is_given_up(*from),
            Inbound::Down { .. } | Inbound::Refused { .. } | Inbound::Found { .. } => false,
        };
        if let Some(event) = if is_shut_out { Some(event) } else { self.relays.receive(event) } {
            self.route(event);
        }
    }

    fn route(self: &Arc<Self>, event: Inbound) {
        let members = &self.membership.actor;
        match event {
            // A peer that was given up is told so. It never counts as linked, and changes nothing here.
            Inbound::Up { peer, .. } if self.is_given_up(peer) => self.layouts.send_record(peer),
            Inbound::Gossip { from, .. } | Inbound::Open { from, .. } if self.is_given_up(from) => {}
            Inbound::Call { from, request, reply }
                if self.is_given_up(from) && Request::decode(&request) != Ok(Request::History) =>
            {
                respond(reply, &Err(given_up::refusal(from)));
            }
            Inbound::Up { peer, info } => {
                self.consensus.note_link(peer, &info);
                self.layouts.send_record(peer);
                self.membership.push_to_new_peer(peer);
                members.cast(MembersMsg::Up { peer, info });
            }
            Inbound::Down { peer } => {
                self.consensus.forget_link(peer);
                members.cast(MembersMsg::Down { peer });
            }
            Inbound::Refused { address, why } => members.cast(MembersMsg::Refused { address, why }),
            Inbound::Found { address } => members.cast(MembersMsg::Found { address }),
            Inbound::Gossip { from, frame } => match Gossip::decode(&frame) {
                Ok(Gossip::Swim(packet)) => members.cast(MembersMsg::Swim { from, packet }),
                Ok(Gossip::Dead { incarnation }) => members.cast(MembersMsg::Dead { from, incarnation }),
                Ok(Gossip::StaleIncarnation { incarnation }) => {
                    members.cast(MembersMsg::StaleIncarnation { from, incarnation })
                }
                Ok(Gossip::Leaving { incarnation }) => members.cast(MembersMsg::Leaving { from, incarnation }),
                Ok(Gossip::Info(info)) => members.cast(MembersMsg::Info { from, info }),
                Ok(Gossip::Layout { mesh, version, replicas }) => {
                    let theirs = ClusterInfo { mesh, replicas };
                    self.layouts.actor.cast(LayoutMsg::Hint { from, theirs, version });
                }
                Ok(Gossip::NotInCluster) => {
                    members.cast(MembersMsg::NotInCluster(from));
                    self.layouts.actor.cast(LayoutMsg::NotInCluster(from));
                }
                Ok(Gossip::Unknown) => {}
                Err(error) => tracing::warn!(%error, from = %from.short(), "invalid gossip frame"),
            },
            Inbound::Call { from, request, reply } => {
                let services = self.clone();
                self.spawn("call", async move {
                    let answer = async { services.answer(from, Request::decode(&request)?).await };
                    respond(reply, &answer.await);
                });
            }
            Inbound::Open { from, header, flow } => {
                self.spawn("flow", self.clone().serve_flow(from, header, flow));
            }
        }
    }
}

fn respond(reply: Reply, answer: &Result<Response, Error>) {
    match Response::encode(answer) {
        Ok(frame) => reply.send(frame),
        Err(error) => tracing::error!(%error, "a response could not be encoded"),
    }
}
