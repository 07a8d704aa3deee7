//! Remembers the peers that were lost under each request, so that no request ends one peer after another.
//!
//! A client cannot tell whether a peer died of a request or only during it, so the request may go to a second peer.
//! If that is lost too, it goes to no third. The rule holds across calls, since callers repeat requests themselves.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use reqwest::{Method, Request};

use crate::client::{ClientError, Result};
use crate::{APPEND_ID_HEADER, REQUEST_ID_HEADER};

/// The most peers that may be lost under one request.
pub(in crate::client) const LOSSES_MAX: usize = 2;

/// How long a loss counts against a request. It outlasts the repeats of any command.
const LOSS_AGE_MAX: Duration = Duration::from_secs(120);

/// The most losses that are remembered. The oldest is forgotten first.
const REMEMBERED_MAX: usize = 1024;

/// Identifies a request across its repeats, at any peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::client) struct RequestKey(u64);

impl RequestKey {
    /// Returns `None` for the requests with which a client looks for a living peer.
    pub(in crate::client) fn of(request: &Request) -> Option<Self> {
        let (method, url) = (request.method(), request.url());
        if (method == Method::HEAD && url.path() == "/") || url.path() == "/v1/status" {
            return None;
        }
        let ids = [REQUEST_ID_HEADER, APPEND_ID_HEADER].map(|name| request.headers().get(name));
        let body_bytes = request.body().and_then(|body| body.as_bytes()).map(<[u8]>::len);
        let mut hasher = DefaultHasher::new();
        (method, url.path(), url.query(), ids, body_bytes).hash(&mut hasher);
        Some(Self(hasher.finish()))
    }
}

/// The recent losses of a client and its clones, oldest first.
#[derive(Debug, Default)]
pub(in crate::client) struct Losses(Mutex<VecDeque<Loss>>);

#[derive(Debug)]
struct Loss {
    request: RequestKey,
    peer: String,
    at: Instant,
}

impl Losses {
    /// Fails if the request has lost as many peers as it may, and `peer` is none of them.
    pub(in crate::client) fn check(&self, request: Option<RequestKey>, peer: &str) -> Result<()> {
        let losses = self.0.lock();
        let counts = |loss: &&Loss| Some(loss.request) == request && loss.at.elapsed() < LOSS_AGE_MAX;
        let addresses: Vec<String> = losses.iter().filter(counts).map(|loss| loss.peer.clone()).collect();
        if addresses.len() < LOSSES_MAX || addresses.iter().any(|lost| lost == peer) {
            return Ok(());
        }
        Err(ClientError::PeersLost { addresses })
    }

    /// Records that a peer was lost after the request had reached it.
    pub(in crate::client) fn record(&self, request: Option<RequestKey>, peer: &str) {
        let Some(request) = request else { return };
        let mut losses = self.0.lock();
        losses.retain(|loss| loss.request != request || loss.peer != peer);
        if losses.len() == REMEMBERED_MAX {
            losses.pop_front();
        }
        losses.push_back(Loss { request, peer: peer.to_owned(), at: Instant::now() });
    }

    /// Forgets the losses of a request that a peer has answered.
    pub(in crate::client) fn forget(&self, request: Option<RequestKey>) {
        self.0.lock().retain(|loss| Some(loss.request) != request);
    }
}
