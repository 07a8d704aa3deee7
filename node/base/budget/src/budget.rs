//! Decides how much each account may hold.
//!
//! The rule is the dynamic threshold of Choudhury and Hahne (1998), by which switches share their buffers: an account
//! may hold a multiple of what is free. The first one gets at most a half, the next a half of the rest, and so on.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_types::{Error, PeerId};

use crate::{Account, Client, Purpose};

/// The budget of a peer that is given none.
const DEFAULT_BYTES: usize = 1 << 30;

/// The budget divided by this is reserved for connections, so that a new client is heard while others hold the rest.
const RESERVED_SHARE: usize = 8;

/// The connections of a client may hold this multiple of the free memory.
const CONNECTIONS_TIMES: usize = 8;

/// The read-ahead of a client may hold the free memory divided by this.
const READ_AHEAD_SHARE: usize = 2;

/// The memory of all clients of a peer. Clones share it.
#[derive(Clone)]
pub struct ClientBudget(Arc<Mutex<Ledger>>);

struct Ledger {
    peer: PeerId,
    bytes_max: usize,
    bytes: usize,
    /// The accounts that hold anything.
    accounts: BTreeMap<(Client, Purpose), usize>,
    refusals: u64,
}

impl ClientBudget {
    pub fn new(peer: PeerId) -> Self {
        let ledger = Ledger { peer, bytes_max: DEFAULT_BYTES, bytes: 0, accounts: BTreeMap::new(), refusals: 0 };
        Self(Arc::new(Mutex::new(ledger)))
    }

    /// Sets the size of the budget. Existing charges stay.
    pub fn limit(&self, bytes_max: usize) {
        self.0.lock().bytes_max = bytes_max;
    }

    pub fn account(&self, client: Client, purpose: Purpose) -> Account {
        Account { budget: self.clone(), client, purpose }
    }

    /// The bytes that are charged now.
    pub fn bytes(&self) -> usize {
        self.0.lock().bytes
    }

    pub fn bytes_max(&self) -> usize {
        self.0.lock().bytes_max
    }

    /// How many charges were refused for now. Listeners make room when it rises.
    pub fn refusals(&self) -> u64 {
        self.0.lock().refusals
    }

    /// Returns the retryable error for a client that the peer has no room for.
    pub fn overloaded(&self, why: String) -> Error {
        Error::NotReady { peer: self.0.lock().peer, why }
    }

    /// Changes a charge from `old` to `new` bytes, if the account may hold them or `is_forced`.
    pub(crate) fn change(&self, account: &Account, old: usize, new: usize, is_forced: bool) -> bool {
        let (ledger, key) = (&mut *self.0.lock(), (account.client, account.purpose));
        let held = (ledger.accounts.get(&key).copied().unwrap_or(0) - old).saturating_add(new);
        let bytes = (ledger.bytes - old).saturating_add(new);
        if new > old && !is_forced && !ledger.allows(account.purpose, held, bytes) {
            return false;
        }
        ledger.bytes = bytes;
        match held {
            0 => ledger.accounts.remove(&key),
            _ => ledger.accounts.insert(key, held),
        };
        true
    }

    /// Returns the error for a charge of `bytes` that was not granted.
    pub(crate) fn refuse(&self, account: &Account, bytes: usize) -> Error {
        let (ledger, noun) = (&mut *self.0.lock(), account.purpose.noun());
        let mib = |bytes: usize| bytes.div_ceil(1 << 20);
        if !ledger.allows(account.purpose, bytes, bytes) {
            let what = format!("{} MiB is more than a client may hold at this peer for {noun}", mib(bytes));
            return Error::invalid(what, "send less at a time; a peer with more --memory allows more");
        }
        ledger.refusals += 1;
        let held = ledger.accounts.get(&(account.client, account.purpose)).copied().unwrap_or(0);
        let why = format!(
            "it has no memory for more {noun}: those of this client hold {} MiB, and all clients {} of {} MiB",
            mib(held),
            mib(ledger.bytes),
            mib(ledger.bytes_max)
        );
        Error::NotReady { peer: ledger.peer, why }
    }
}

impl Ledger {
    /// Whether an account may hold `held` bytes while all accounts hold `bytes`.
    fn allows(&self, purpose: Purpose, held: usize, bytes: usize) -> bool {
        let free = self.bytes_max.saturating_sub(bytes);
        let unreserved = free.saturating_sub(self.bytes_max / RESERVED_SHARE);
        held <= match purpose {
            Purpose::Connections => free.saturating_mul(CONNECTIONS_TIMES),
            Purpose::ReadAhead => unreserved / READ_AHEAD_SHARE,
            _ => unreserved,
        }
    }
}
