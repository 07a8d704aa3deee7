//! The peer that a client and its clones ask now, and those that they asked before.

pub(super) mod losses;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use reqwest::Url;
use tokio::sync::Mutex;

use self::losses::Losses;
use super::address::Address;

/// The most different peers that one client turns to in its life.
const STOPS_MAX: usize = 1024;

/// A list that only grows, since [`Client::address`](super::Client::address) lends its entries.
#[derive(Debug)]
pub(super) struct Route {
    first: Stop,
    current: AtomicUsize,
    /// Whether the client stays at the first peer.
    pub(super) is_pinned: bool,
    /// Held while another peer is looked for.
    pub(super) moving: Mutex<()>,
    /// Shared with the routes of pinned clients, whose callers turn to other peers themselves.
    pub(super) losses: Arc<Losses>,
}

#[derive(Debug)]
struct Stop {
    address: Address,
    next: OnceLock<Box<Stop>>,
}

impl Route {
    pub(super) fn new(address: Address, is_pinned: bool) -> Self {
        let first = Stop { address, next: OnceLock::new() };
        Self { first, current: AtomicUsize::new(0), is_pinned, moving: Mutex::new(()), losses: Arc::default() }
    }

    /// Returns a route that stays at `address`, and shares the losses of this one.
    pub(super) fn pinned_to(&self, address: Address) -> Self {
        Self { losses: Arc::clone(&self.losses), ..Self::new(address, true) }
    }

    pub(super) fn first(&self) -> &Address {
        &self.first.address
    }

    pub(super) fn current(&self) -> &Address {
        &self.stops().nth(self.current.load(Ordering::Acquire)).unwrap_or(&self.first).address
    }

    /// The peer that a request went to. Other requests may have moved on since.
    pub(super) fn peer_of(&self, url: &Url) -> &Address {
        let mut addresses = self.stops().map(|stop| &stop.address);
        addresses.find(|address| address.base.origin() == url.origin()).unwrap_or_else(|| self.current())
    }

    /// Makes a peer the current one, unless the list is full.
    pub(super) fn turn_to(&self, address: &Address) -> bool {
        let mut stop = &self.first;
        for at in 0..STOPS_MAX {
            if stop.address.shown == address.shown {
                self.current.store(at, Ordering::Release);
                return true;
            }
            stop = stop.next.get_or_init(|| Box::new(Stop { address: address.clone(), next: OnceLock::new() }));
        }
        false
    }

    fn stops(&self) -> impl Iterator<Item = &Stop> {
        std::iter::successors(Some(&self.first), |stop| stop.next.get().map(Box::as_ref))
    }
}
