//! Going on at another peer when the one that is asked is lost.
//!
//! A request is sent again only if it changes nothing, collects garbage, has not arrived, or has a request id and a
//! body that is at hand. Any other fails as [cut](ClientError::Cut), and the next one goes to the other peer.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use reqwest::{Method, Request, Response, StatusCode};
use shoal_types::Health;

use super::address::Address;
use super::error::body_error;
use super::known::Contact;
use super::route::Route;
use super::route::losses::{LOSSES_MAX, RequestKey};
use super::{Client, ClientError, Result};
use crate::view::StatusView;
use crate::{APPEND_ID_HEADER, REQUEST_ID_HEADER};

/// The most peers that one request goes to.
const TRIES_MAX: usize = 4;

/// For how long after its last answer a peer counts as there.
const FRESH_TIME_MAX: Duration = Duration::from_secs(1);

type OnAddresses = dyn Fn(Vec<String>) + Send + Sync;
type OnFailover = dyn Fn(&ClientError, &str) + Send + Sync;

/// The callbacks of a client.
#[derive(Clone, Default)]
pub(super) struct Observers {
    addresses: Option<Arc<OnAddresses>>,
    failover: Option<Arc<OnFailover>>,
}

impl fmt::Debug for Observers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observers")
    }
}

impl Client {
    /// The addresses that this client was opened with.
    pub fn addresses(&self) -> Vec<String> {
        if self.route.is_pinned { vec![self.address().to_owned()] } else { self.login.peers.clone() }
    }

    /// The addresses of the members that this client could ask too, the living first. Without TLS these are
    /// the ones on this machine.
    pub fn addresses_in(&self, status: &StatusView) -> Vec<String> {
        addresses_of(status, self.route.current().is_tls())
    }

    /// A client with the same key and trust, which asks only the peer at `address`.
    pub fn only_at(&self, address: &str) -> Result<Self> {
        // The caller has chosen this peer, whatever became of others.
        let route = Route::new(Address::parse(address, self.login.key.is_some())?, true);
        Ok(Self { route: Arc::new(route), ..self.clone() })
    }

    /// A client that asks only the peer which this one asks now.
    pub fn pinned(&self) -> Self {
        self.pinned_to(self.route.current().clone())
    }

    /// A client that asks only another peer of the same mesh, if one answers.
    pub async fn pinned_to_another(&self) -> Option<Self> {
        let (address, status) = self.find_successor(self.route.current()).await?;
        let other = self.pinned_to(address);
        other.learn(other.route.current(), &status);
        Some(other)
    }

    /// Names peers to go on at if the first one hangs before it has told the members. `mesh` is the id that they
    /// must have, if it is known. If the first peer is down from the start, they are not asked.
    pub fn with_standbys(self, mesh: Option<String>, addresses: Vec<String>) -> Self {
        self.known.set_standbys(mesh, addresses);
        self
    }

    /// Calls back with the mesh's addresses whenever a status has come, first the one that has answered.
    pub fn on_addresses(mut self, observe: impl Fn(Vec<String>) + Send + Sync + 'static) -> Self {
        self.observers.addresses = Some(Arc::new(observe));
        self
    }

    /// Calls back whenever the client turns to another peer, with the cause and that peer's address.
    pub fn on_failover(mut self, observe: impl Fn(&ClientError, &str) + Send + Sync + 'static) -> Self {
        self.observers.failover = Some(Arc::new(observe));
        self
    }

    /// Whether the client stands for a mesh, and not for one peer of it.
    pub(super) fn has_several(&self) -> bool {
        !self.route.is_pinned && self.login.peers.len() > 1
    }

    /// The client for a request about a member. `self` is the peer that was named, wherever other requests go.
    pub(super) fn for_member(&self, member: &str) -> Self {
        if member == "self" && !self.has_several() { self.pinned_to(self.route.first().clone()) } else { self.clone() }
    }

    fn pinned_to(&self, address: Address) -> Self {
        Self { route: Arc::new(self.route.pinned_to(address)), ..self.clone() }
    }

    /// Takes in the status of the peer at `address`.
    pub(super) fn learn(&self, address: &Address, status: &StatusView) {
        let mut members = addresses_of(status, address.is_tls());
        // A login keeps addresses of one kind.
        let is_observed = address.shown == self.address() && address.is_tls() == self.is_opened_with_tls();
        if let Some(observe) = self.observers.addresses.as_ref().filter(|_| is_observed) {
            observe(std::iter::once(address.shown.clone()).chain(members.clone()).collect());
        }
        if !address.is_tls() && self.login.key.is_some() && status.members.iter().any(|member| member.pid.is_none()) {
            members.extend(addresses_of(status, true));
            self.learn_authority(address);
        }
        self.known.contact(address, Contact::hear);
        self.known.learn(address, status, members);
    }

    /// Whether a request that has lost this peer may fare better if it is sent again.
    pub(super) fn knows_other_than(&self, address: &Address) -> bool {
        !self.route.is_pinned && !self.known.others(address, &self.login.peers, true).is_empty()
    }

    /// Sends a request until some peer answers it, with whatever status.
    pub(super) async fn send_to_any(&self, request: Request, sent: &(dyn Fn() -> u64 + Sync)) -> Result<Response> {
        let address = self.route.current();
        if self.knows_other_than(address) && self.known.contact(address, |contact| contact.is_silent) {
            self.move_on(address, &address.silent()).await;
        }
        if !is_repeatable(&request) {
            // It is sent once, so it goes to a peer that is known to be there.
            let address = self.route.current();
            let heard_at = self.known.contact(address, |contact| contact.heard_at());
            if self.knows_other_than(address) && heard_at.is_none_or(|at| at.elapsed() > FRESH_TIME_MAX) {
                self.send_and_repeat(Request::new(Method::HEAD, address.base.clone()), &|| 0).await?;
            }
        }
        if request.body().is_some() {
            self.refresh_members();
        }
        let is_status = request.url().path() == "/v1/status";
        let response = self.send_and_repeat(request, sent).await?;
        if response.status().is_success() && !is_status {
            self.refresh_members();
        }
        Ok(response)
    }

    /// Asks for the members in the background, now and then: a peer that is lost can no longer tell them.
    fn refresh_members(&self) {
        if !self.route.is_pinned && self.known.claim_refresh() {
            self.probe(self.route.current());
        }
    }

    async fn send_and_repeat(&self, mut request: Request, sent: &(dyn Fn() -> u64 + Sync)) -> Result<Response> {
        let (is_read, is_repeatable) = (is_read(&request), is_repeatable(&request));
        // The first loss after which a write may be in effect.
        let (mut doubt, mut tries, mut losses) = (None, 0, 0);
        let key = RequestKey::of(&request);
        loop {
            let address = self.route.current();
            self.route.losses.check(key, &address.shown)?;
            *request.url_mut() = address.rebase(request.url());
            let again = if self.route.is_pinned { None } else { request.try_clone() };
            // After the clone, so that the token of one peer does not go to another.
            request.headers_mut().extend(address.token_headers());
            let error = match self.attend(address, self.http_for(address).execute(request), sent).await {
                Ok(Ok(response)) => {
                    self.known.contact(address, Contact::hear);
                    self.route.losses.forget(key);
                    // That it cannot be done now says nothing of the earlier try.
                    return doubt.filter(|_| is_passing(response.status())).map_or(Ok(response), Err);
                }
                Ok(Err(error)) => {
                    if let Some(own) = body_error(&error) {
                        // The client has refused its own body, and the peer is well.
                        return Err(own.clone().into());
                    }
                    // A peer that hangs never ends a TLS handshake.
                    if error.is_connect() && error.is_timeout() {
                        self.known.contact(address, |contact| contact.is_silent = true);
                    }
                    ClientError::from_http(&address.shown, &error)
                }
                Err(silent) => silent,
            };
            let has_arrived = !matches!(error, ClientError::NoPeer { .. });
            if has_arrived {
                self.route.losses.record(key, &address.shown);
            }
            (tries, losses) = (tries + 1, losses + usize::from(has_arrived));
            if tries == TRIES_MAX || losses == LOSSES_MAX || !self.move_on(address, &error).await {
                return Err(doubt.filter(|_| !has_arrived).unwrap_or(error));
            }
            let cut = match error {
                cut @ ClientError::Cut { .. } => cut,
                _ => ClientError::Cut { address: address.shown.clone(), why: "it does not answer".into() },
            };
            request = match again {
                Some(again) if is_repeatable || !has_arrived => again,
                _ => return Err(cut),
            };
            if has_arrived && !is_read {
                doubt = Some(cut);
            }
        }
    }

    /// Turns to the first other peer that answers, and returns whether there is one.
    async fn move_on(&self, lost: &Address, cause: &ClientError) -> bool {
        if self.route.is_pinned {
            return false;
        }
        let _moving = self.route.moving.lock().await;
        if self.address() != lost.shown {
            return true;
        }
        let Some((other, status)) = self.find_successor(lost).await else { return false };
        if !self.route.turn_to(&other) {
            return false;
        }
        self.learn(&other, &status);
        if let Some(observe) = &self.observers.failover {
            observe(cause, &other.shown);
        }
        true
    }

    async fn find_successor(&self, lost: &Address) -> Option<(Address, StatusView)> {
        let is_silent = self.known.contact(lost, |contact| contact.is_silent);
        self.find_other(lost, is_silent).await
    }
}

/// The members' addresses with TLS, or else their gateways on the machine of the status. The living come first.
fn addresses_of(status: &StatusView, is_tls: bool) -> Vec<String> {
    let mut members: Vec<_> = status.members.iter().collect();
    members.sort_by_key(|member| member.state != Health::Alive);
    let addresses = members.into_iter().filter_map(|member| match is_tls {
        true => member.faces.get("https").cloned(),
        false => member.pid.and(member.gateway.clone()),
    });
    addresses.collect()
}

fn is_read(request: &Request) -> bool {
    request.method() == Method::GET || request.method() == Method::HEAD
}

/// Whether a request can be sent twice, and takes effect once.
fn is_repeatable(request: &Request) -> bool {
    let has_id = [REQUEST_ID_HEADER, APPEND_ID_HEADER].iter().any(|name| request.headers().contains_key(*name));
    // A second collection frees what the first has left.
    let is_collection = request.url().path() == "/v1/gc";
    is_read(request) || is_collection || (has_id && request.body().is_none_or(|body| body.as_bytes().is_some()))
}

fn is_passing(status: StatusCode) -> bool {
    [StatusCode::TOO_MANY_REQUESTS, StatusCode::BAD_GATEWAY, StatusCode::SERVICE_UNAVAILABLE].contains(&status)
}

#[cfg(test)]
mod tests;
