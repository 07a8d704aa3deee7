//! What one client holds for one purpose.

use std::net::{IpAddr, SocketAddr};

use shoal_types::{Caller, KeyId, Result};

use crate::{Charge, ClientBudget};

/// The holder of memory, as far as the peer can tell its clients apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    /// All callers without a key.
    Owner,
    Key(KeyId),
    /// One machine at one listener, which checks no keys.
    Machine {
        address: IpAddr,
        listener: SocketAddr,
    },
    /// This peer's own work.
    ThisPeer,
    /// Other members and guests.
    OtherPeers,
}

impl From<&Caller> for Client {
    fn from(caller: &Caller) -> Self {
        caller.key().map_or(Self::Owner, |key| Self::Key(key.id))
    }
}

/// What memory is held for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    Connections,
    /// The bodies of requests, and long messages.
    Requests,
    /// Responses that are in memory as a whole.
    Responses,
    Downloads,
    /// The answers of jobs, while they are read.
    Answers,
    Tails,
    /// The requests of jobs that run without a client.
    DetachedJobs,
    /// Prepared statements, cursors, temporary views and local rows.
    Sessions,
    /// Buffers that only make a transfer faster. Without them it goes on in small pieces.
    ReadAhead,
}

impl Purpose {
    pub(crate) const fn noun(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Requests => "requests and uploads",
            Self::Responses => "unread responses",
            Self::Downloads => "downloads",
            Self::Answers => "unread answers",
            Self::Tails => "tails of streams",
            Self::DetachedJobs => "detached jobs",
            Self::Sessions => "sessions and cursors",
            Self::ReadAhead => "read-ahead",
        }
    }
}

/// A handle on the memory of one client for one purpose. Cheap to make and to clone.
#[derive(Clone)]
pub struct Account {
    pub(crate) budget: ClientBudget,
    pub(crate) client: Client,
    pub(crate) purpose: Purpose,
}

impl Account {
    /// Returns a charge of no bytes, which may grow.
    pub fn empty(&self) -> Charge {
        Charge::new(self.clone())
    }

    /// Charges `bytes` to the account. It fails as [`Charge::resize`] does.
    pub fn charge(&self, bytes: usize) -> Result<Charge> {
        let mut charge = self.empty();
        charge.resize(bytes).map(|()| charge)
    }

    /// Charges memory that the caller can do without.
    pub fn try_charge(&self, bytes: usize) -> Option<Charge> {
        let mut charge = self.empty();
        charge.try_resize(bytes).then_some(charge)
    }

    /// Returns the same client's account for another purpose.
    #[must_use]
    pub fn for_purpose(&self, purpose: Purpose) -> Self {
        Self { purpose, ..self.clone() }
    }
}
