//! Brings a request to the first peer in the rank of the actor's name that can host it.
//!
//! The rank only keeps hosts from competing. Two hosts at once waste work, and the compare-and-set refuses one.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, select};
use shoal_actor::Activity;
use shoal_messages::FlowHeader;
use shoal_placement::roles;
use shoal_ports::Flow;
use shoal_types::{Caller, Error, ErrorClass, ErrorCode, PeerId, Result};

use super::{ActorAnswer, ActorRequest, Asked, HostAnswer, NamedActors, Refusal};
use crate::actors::host_name;
use crate::flow_messages;

/// How long a peer goes on asking after failures, and its pause between two rounds.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(200);

/// How long a peer comes last that could not run a class, and how many such pairs are remembered.
const UNFIT_FOR: Duration = Duration::from_secs(30);
const UNFIT_MAX: usize = 4_096;

impl NamedActors {
    /// After an error of the class [`ErrorClass::Retry`], the request may have been carried out.
    pub(crate) async fn ask_named_actor(
        self: &Arc<Self>,
        request: ActorRequest,
        caller: Caller,
    ) -> Result<ActorAnswer> {
        self.route((request, caller)).await.map_err(|refusal| match refusal {
            Refusal::Failed(error) if error.class() != ErrorClass::Retry => self.not_ready(&error.to_string()),
            refusal => refusal.into_error(),
        })
    }

    /// Neither the letters nor their acknowledgement pass while a backup reads the actors.
    ///
    /// An actor's letters start other actors, so the type of this future must be named.
    pub(super) fn route_letters(self: Arc<Self>, asked: Asked) -> BoxFuture<'static, HostAnswer> {
        Box::pin(async move {
            let receiver = asked.0.name.clone();
            self.await_release(&receiver, Activity::Letters).await;
            let answer = self.route(asked).await;
            self.await_release(&receiver, Activity::Letters).await;
            answer
        })
    }

    pub(super) async fn route(self: &Arc<Self>, mut asked: Asked) -> HostAnswer {
        let (mut unfit, mut failure, mut until) = (BTreeMap::new(), None, None);
        let mut is_shipped = asked.0.shipped_code().is_some();
        let mut unreadable = None;
        'round: loop {
            is_shipped = is_shipped || self.has_only_shipped_code(&asked.0).await;
            let (hosts, mut busy) = (self.hosts_of(&asked.0, is_shipped), None);
            for &host in &hosts {
                if unfit.contains_key(&host) {
                    continue;
                }
                match self.ask_host_of_actor(host, &asked).await {
                    Err(Refusal::Unfit(error)) => {
                        self.note_unfit(host, &asked.0);
                        unfit.insert(host, error);
                    }
                    // Each program has its own code, so another host may have a newer one.
                    Err(refusal @ Refusal::Unreadable(_)) if asked.0.is_rust && !is_shipped => {
                        unfit.insert(host, refusal.clone().into_error());
                        unreadable = Some(refusal);
                    }
                    Err(Refusal::OtherKind(error)) => {
                        let now = self.ports.clock.now();
                        if now >= *until.get_or_insert(now + PATIENCE) {
                            return Err(Refusal::Failed(error));
                        }
                        is_shipped = !is_shipped;
                        unfit.clear();
                        continue 'round;
                    }
                    Err(Refusal::Failed(error)) => {
                        asked.0.mark_resent();
                        failure = Some(error);
                        if until.is_some_and(|until| self.ports.clock.now() >= until) {
                            break;
                        }
                    }
                    Err(Refusal::Busy(error)) => {
                        busy = Some(error);
                        break;
                    }
                    answer => return answer,
                }
                until.get_or_insert(self.ports.clock.now() + PATIENCE);
            }
            let now = self.ports.clock.now();
            let are_unfit = !hosts.is_empty() && hosts.iter().all(|host| unfit.contains_key(host));
            if are_unfit || now >= *until.get_or_insert(now + PATIENCE) || self.jobs.is_stopping() {
                let refusal = failure.map(Refusal::Failed).or(busy.map(Refusal::Busy)).or(unreadable);
                return Err(refusal.unwrap_or_else(|| Refusal::Unfit(self.without_host(&asked.0, is_shipped, unfit))));
            }
            self.ports.clock.sleep(PAUSE).await;
        }
    }

    /// Whether a Rust actor is shipped, and no live program has its type to say so.
    pub(super) async fn has_only_shipped_code(&self, request: &ActorRequest) -> bool {
        let has_hosts = |is_shipped| !self.jobs.capabilities.peers_with(&request.capability(is_shipped)).is_empty();
        if !request.is_rust || has_hosts(false) || !has_hosts(true) {
            return false;
        }
        matches!(self.read_head(&request.name).await, Ok(Some(stored)) if stored.head.class.code.shipped().is_some())
    }

    /// Rendezvous hashing over the peers that may have the class. Guests come and go, so members come first.
    fn hosts_of(&self, request: &ActorRequest, is_shipped: bool) -> Vec<PeerId> {
        let peers = self.jobs.capabilities.peers_with(&request.capability(is_shipped));
        let (unfit, now) = (self.unfit.lock(), self.ports.clock.now());
        let is_unfit = |peer| !unfit.is_empty() && unfit.get(&unfit_key(peer, request)).is_some_and(|it| now < *it);
        let rank = |peer: PeerId| roles::actor_host_rank(&request.name, peer);
        let mut ranked: Vec<_> =
            peers.into_iter().map(|(peer, its)| (is_unfit(peer), its.is_guest, its.leaves, rank(peer), peer)).collect();
        ranked.sort_unstable();
        ranked.into_iter().map(|(.., peer)| peer).collect()
    }

    fn note_unfit(&self, peer: PeerId, request: &ActorRequest) {
        let mut unfit = self.unfit.lock();
        if unfit.len() >= UNFIT_MAX {
            unfit.clear();
        }
        unfit.insert(unfit_key(peer, request), self.ports.clock.now() + UNFIT_FOR);
    }

    fn without_host(&self, request: &ActorRequest, is_shipped: bool, unfit: BTreeMap<PeerId, Error>) -> Error {
        // Peers that run no programs at all explain least.
        match unfit.into_iter().min_by_key(|(_, error)| error.is(ErrorCode::RunsNoPrograms)) {
            Some((_, error)) if error.is_over_quota() => error,
            Some((peer, error)) => {
                let what =
                    format!("no peer can run the actor '{}'\n  {}: {error}", request.name, host_name(self, peer));
                error.reworded(what)
            }
            None if is_shipped => Error::invalid(
                format!("no living peer can run the shipped code of the actor '{}'", request.name),
                "start a peer of this release with: shoal up --allow-exec",
            ),
            None if request.is_rust => Error::invalid(
                format!("no living peer has the actor class '{}'", request.class),
                "start a program that adds it with Tasks::actor",
            ),
            None => self.not_ready("no living peer runs programs"),
        }
    }

    async fn ask_host_of_actor(self: &Arc<Self>, host: PeerId, asked: &Asked) -> HostAnswer {
        if host == self.me {
            return self.host_request(asked.clone()).await;
        }
        let ask = pin!(async {
            let open = self.ports.transport.open(host, FlowHeader::NamedActor.encode()?);
            let Flow { mut writer, mut reader } =
                self.timeout("reaching an actor", self.config.timing.call, open).await?;
            flow_messages::send(&mut writer, asked).await?;
            writer.finish().await?;
            let answer = flow_messages::receive::<HostAnswer>(&mut reader).await?;
            let actors = self.clone();
            self.spawn("actor answer", async move { actors.drain(reader).await });
            answer.ok_or_else(|| self.unexpected("a call of an actor"))
        });
        let parted = pin!(self.jobs.clone().until_parted(host).map(Err));
        select(ask, parted).await.factor_first().0.unwrap_or_else(|error| match error {
            Error::Busy { .. } => Err(Refusal::Busy(error)),
            error => Err(Refusal::Failed(error)),
        })
    }

    pub(crate) async fn serve_named_actor(self: &Arc<Self>, Flow { mut writer, mut reader }: Flow) -> Result<()> {
        let receive = flow_messages::receive::<Asked>(&mut reader);
        let asked = self.timeout("a call of an actor", self.config.timing.chunk, receive).await?;
        flow_messages::send(&mut writer, &self.host_request(asked.ok_or(Error::Cancelled)?).await).await?;
        writer.finish().await?;
        self.drain(reader).await;
        Ok(())
    }
}

fn unfit_key(peer: PeerId, request: &ActorRequest) -> (PeerId, String) {
    (peer, format!("{}/{}", request.name.bucket(), request.class))
}
