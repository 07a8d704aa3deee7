//! Lists and kills the actors of a mesh. Only its host knows an actor, so all peers are asked.

use std::sync::Arc;

use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_types::{Caller, Error, PeerId, Result};

use super::host::HostedActor;
use super::{HostRequest, UserActors};
use crate::actors::host_name;

/// The most peers that are asked at once.
const ASKED_AT_ONCE_MAX: usize = 64;

/// The running actors that a caller may see.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActorList {
    /// Oldest first.
    pub actors: Vec<ActorSummary>,
    /// The names of live peers that did not answer. Their actors are missing.
    pub unanswered: Vec<String>,
}

/// A running actor.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActorSummary {
    pub id: String,
    /// What its client calls it, such as its class.
    pub name: String,
    /// The name of the peer that runs it.
    pub peer: String,
    /// The name of the peer that its client is connected to.
    pub gateway: String,
    /// The name of its client's key.
    pub key: Option<String>,
    pub gpus: f64,
    /// The memory that is set aside for it.
    pub memory_bytes: u64,
    pub started_ms: u64,
}

/// Asks a host for the actors of a caller. An admin has all.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ActorQuery {
    caller: Caller,
    /// The id of the only one that is wanted, and is to be killed.
    kill: Option<String>,
}

impl ActorQuery {
    fn matches(&self, actor: &HostedActor) -> bool {
        let key_of = |caller: &Caller| caller.key().map(|key| key.id);
        (self.caller.is_admin() || key_of(&self.caller) == key_of(&actor.spec.caller))
            && self.kill.as_ref().is_none_or(|id| id.parse().ok() == Some(actor.id))
            && !actor.is_killed()
    }
}

impl UserActors {
    pub(crate) async fn list_actors(self: &Arc<Self>, caller: Caller) -> ActorList {
        self.query_hosts(ActorQuery { caller, kill: None }).await
    }

    pub(crate) async fn kill_actor(self: &Arc<Self>, caller: Caller, id: &str) -> Result<()> {
        let killed = self.query_hosts(ActorQuery { caller, kill: Some(id.into()) }).await;
        if !killed.actors.is_empty() {
            return Ok(());
        }
        Err(match killed.unanswered.first() {
            Some(peer) => self.not_ready(&format!("{peer} did not answer, and may run the actor")),
            None => Error::not_found(format!("there is no actor '{id}'"), "list them with: shoal actor ls"),
        })
    }

    async fn query_hosts(self: &Arc<Self>, query: ActorQuery) -> ActorList {
        let peers = self.jobs.capabilities.same_build().into_keys();
        let asked: Vec<_> = peers.map(|peer| self.clone().query_host(peer, query.clone())).collect();
        let (mut replies, mut list) = (stream::iter(asked).buffered(ASKED_AT_ONCE_MAX), ActorList::default());
        while let Some(reply) = replies.next().await {
            match reply {
                Ok(actors) => list.actors.extend(actors),
                Err(peer) => list.unanswered.push(peer),
            }
        }
        list.actors.sort_by_key(|actor| actor.started_ms);
        list
    }

    /// Fails with the name of the peer.
    async fn query_host(self: Arc<Self>, peer: PeerId, query: ActorQuery) -> Result<Vec<ActorSummary>, String> {
        if peer == self.me {
            return Ok(self.query_hosted_actors(&query));
        }
        let name = host_name(&self, peer);
        let (flow, actors) = self.call_host(peer, HostRequest::Query(query)).await.map_err(|_| name)?;
        // The reply is whole.
        let _ = flow.writer.finish().await;
        Ok(actors)
    }

    pub(super) fn query_hosted_actors(&self, query: &ActorQuery) -> Vec<ActorSummary> {
        let mut actors = self.hosted.all();
        actors.retain(|actor| query.matches(actor));
        if query.kill.is_some() {
            actors.iter().for_each(|actor| actor.kill());
        }
        actors.iter().map(|actor| self.summarize_actor(actor)).collect()
    }

    fn summarize_actor(&self, actor: &HostedActor) -> ActorSummary {
        let spec = &actor.spec;
        ActorSummary {
            id: actor.id.to_string(),
            name: spec.name.clone(),
            peer: host_name(self, self.me),
            gateway: host_name(self, spec.gateway),
            key: spec.caller.key().map(|key| key.name.to_string()),
            gpus: f64::from(spec.needs.milli_gpus) / 1000.0,
            memory_bytes: spec.needs.memory_bytes,
            started_ms: actor.started_ms,
        }
    }
}
