//! Going on at another peer when the one that is asked is lost.
//!
//! A request is sent again only if it changes nothing or has not arrived. Any other
//! fails as [cut](ClientError::Cut), and its sender may repeat it under its request id.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use reqwest::{Method, Request, Response, Url};
use shoal_types::Health;
use tokio::sync::Mutex;

use super::address::Address;
use super::{Client, ClientError, Result};
use crate::view::StatusView;

/// How long a peer may take to show that it is there.
const PROBE_TIME_MAX: Duration = Duration::from_secs(15);

/// The peers that a client and its clones may ask. There is at least one.
#[derive(Debug)]
pub(super) struct Peers {
    all: Vec<Address>,
    current: AtomicUsize,
    has_answered: AtomicBool,
    /// Held while another peer is looked for.
    moving: Mutex<()>,
}

impl Peers {
    pub(super) fn new(all: Vec<Address>) -> Self {
        Self { all, current: AtomicUsize::new(0), has_answered: AtomicBool::new(false), moving: Mutex::new(()) }
    }

    pub(super) fn current(&self) -> &Address {
        &self.all[self.current.load(Ordering::Relaxed)]
    }

    pub(super) fn has_several(&self) -> bool {
        self.all.len() > 1
    }
}

type Observe = dyn Fn(Vec<String>) + Send + Sync;

/// Is told the mesh's peers whenever a status has come.
#[derive(Clone)]
pub(super) struct Observer(Arc<Observe>);

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}

impl Client {
    /// The addresses that this client may ask.
    pub fn addresses(&self) -> Vec<String> {
        self.peers.all.iter().map(|address| address.shown.clone()).collect()
    }

    /// The addresses of the members that this client could ask too, the living first. Without TLS these are
    /// the ones on this machine.
    pub fn addresses_in(&self, status: &StatusView) -> Vec<String> {
        let mut members: Vec<_> = status.members.iter().collect();
        members.sort_by_key(|member| member.state != Health::Alive);
        let is_tls = self.peers.current().is_tls();
        let addresses = members.into_iter().filter_map(|member| match is_tls {
            true => member.faces.get("https").cloned(),
            false => member.pid.and(member.gateway.clone()),
        });
        addresses.collect()
    }

    /// A client with the same key and trust, which asks only the peer at `address`.
    pub fn only_at(&self, address: &str) -> Result<Self> {
        let peers = Arc::new(Peers::new(vec![Address::parse(address, self.has_key)?]));
        Ok(Self { peers, ..self.clone() })
    }

    /// The client to [wait](Client::attend) with for an answer from `url`. It asks that peer whether it is
    /// there, even if other requests have moved on.
    pub(super) fn pinned_to(&self, url: &Url) -> Cow<'_, Self> {
        let mut all = self.peers.all.iter();
        match all.find(|address| self.peers.has_several() && address.base.origin() == url.origin()) {
            Some(address) => Cow::Owned(Self { peers: Arc::new(Peers::new(vec![address.clone()])), ..self.clone() }),
            None => Cow::Borrowed(self),
        }
    }

    /// Calls back with the mesh's addresses whenever a status has come, first the one that has answered.
    pub fn on_addresses(self, observe: impl Fn(Vec<String>) + Send + Sync + 'static) -> Self {
        Self { observer: Some(Observer(Arc::new(observe))), ..self }
    }

    pub(super) fn observe(&self, status: &StatusView) {
        if let Some(Observer(observe)) = &self.observer {
            observe(std::iter::once(self.address().to_owned()).chain(self.addresses_in(status)).collect());
        }
    }

    /// Sends a request until some peer answers it, with whatever status.
    pub(super) async fn send_to_any(&self, mut request: Request, sent: impl Fn() -> u64) -> Result<Response> {
        let peers = &self.peers;
        let is_read = request.method() == Method::GET || request.method() == Method::HEAD;
        let is_streamed = request.body().is_some_and(|body| body.as_bytes().is_none());
        // A stream is sent once, so it goes to a peer that is known to be there.
        if is_streamed && peers.has_several() && !peers.has_answered.load(Ordering::Relaxed) {
            let at = peers.current.load(Ordering::Relaxed);
            if self.probe(at).await.is_none() {
                self.move_on(at).await;
            }
        }
        let mut moves = 0;
        loop {
            let at = peers.current.load(Ordering::Relaxed);
            let address = &peers.all[at];
            *request.url_mut() = address.rebase(request.url());
            let again = if peers.has_several() { request.try_clone() } else { None };
            let pinned = self.pinned_to(request.url());
            let error = match pinned.attend_while(self.http.execute(request), &sent).await {
                Ok(Ok(response)) => {
                    peers.has_answered.store(true, Ordering::Relaxed);
                    return Ok(response);
                }
                Ok(Err(error)) => ClientError::from_http(&address.shown, &error),
                Err(silent) => silent,
            };
            moves += 1;
            if moves >= peers.all.len() || !self.move_on(at).await {
                return Err(error);
            }
            request = match (again, error) {
                (Some(again), ClientError::NoPeer { .. }) => again,
                (Some(again), _) if is_read => again,
                (_, cut @ ClientError::Cut { .. }) => return Err(cut),
                (_, _) => return Err(ClientError::Cut { address: address.shown.clone(), why: "it is gone".into() }),
            };
        }
    }

    /// Turns to the first other peer that answers, and returns whether there is one.
    async fn move_on(&self, lost: usize) -> bool {
        let _moving = self.peers.moving.lock().await;
        if self.peers.current.load(Ordering::Relaxed) != lost {
            return true;
        }
        let mut probes = FuturesUnordered::new();
        for other in 0..self.peers.all.len() {
            if other != lost {
                probes.push(self.probe(other));
            }
        }
        while let Some(probed) = probes.next().await {
            if let Some((other, status)) = probed {
                self.peers.current.store(other, Ordering::Relaxed);
                self.observe(&status);
                return true;
            }
        }
        false
    }

    async fn probe(&self, at: usize) -> Option<(usize, StatusView)> {
        let url = self.peers.all[at].rebase(&self.url(&["status"]));
        let response = self.request(Method::GET, url).timeout(PROBE_TIME_MAX).send().await.ok()?;
        let status = self.parse(response.error_for_status().ok()?).await.ok()?;
        self.peers.has_answered.store(true, Ordering::Relaxed);
        Some((at, status))
    }
}
