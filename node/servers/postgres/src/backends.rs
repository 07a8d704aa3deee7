//! The open connections of a peer. PostgreSQL calls them backends, and knows each by a process id.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use shoal_types::{Caller, KeyId};
use tokio::sync::watch;

use crate::error::{PgError, Result, state};

/// The most sessions at once.
pub(crate) const BACKENDS_MAX: usize = 512;

/// What one connection asks of another, the weaker first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Signal {
    Cancel,
    Terminate,
}

impl Signal {
    /// The function of SQL that sends it.
    pub(crate) fn function(self) -> &'static str {
        match self {
            Self::Cancel => "pg_cancel_backend",
            Self::Terminate => "pg_terminate_backend",
        }
    }
}

#[derive(Default)]
pub(crate) struct Backends(Mutex<BTreeMap<i32, Arc<Entry>>>);

struct Entry {
    secret: i32,
    key: Option<KeyId>,
    signal: watch::Sender<Option<Signal>>,
}

impl Entry {
    fn raise(&self, signal: Signal) {
        self.signal.send_modify(|pending| *pending = Some(signal).max(*pending));
    }
}

impl Backends {
    /// Process ids are random, so that a request that reaches another peer finds nothing.
    pub(crate) fn register(self: &Arc<Self>, caller: &Caller) -> Result<Backend> {
        let mut entries = self.lock();
        if entries.len() >= BACKENDS_MAX {
            let error = PgError::new(state::TOO_MANY_CONNECTIONS, format!("this peer has {BACKENDS_MAX} connections"));
            return Err(error.hint("close some, or connect to another peer"));
        }
        let mut pid = 0;
        while pid <= 0 || entries.contains_key(&pid) {
            pid = rand::random();
        }
        let key = caller.key().map(|key| key.id);
        let entry = Arc::new(Entry { secret: rand::random(), key, signal: watch::Sender::default() });
        entries.insert(pid, entry.clone());
        Ok(Backend { pid, entry, all: self.clone() })
    }

    pub(crate) fn cancel(&self, pid: i32, secret: i32) {
        if let Some(entry) = self.lock().get(&pid).filter(|entry| entry.secret == secret) {
            entry.raise(Signal::Cancel);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, Arc<Entry>>> {
        self.0.lock()
    }
}

/// A connection's place in the list, until it is dropped.
pub(crate) struct Backend {
    pub pid: i32,
    entry: Arc<Entry>,
    all: Arc<Backends>,
}

impl Backend {
    pub(crate) fn secret(&self) -> i32 {
        self.entry.secret
    }

    /// Signals a connection of the same key. Returns whether there is one.
    pub(crate) fn signal(&self, pid: i32, signal: Signal) -> bool {
        self.all.lock().get(&pid).filter(|other| other.key == self.entry.key).map(|other| other.raise(signal)).is_some()
    }

    /// Waits for this signal or a stronger one, and returns its error.
    pub(crate) async fn signalled(&self, least: Signal) -> PgError {
        match self.entry.signal.subscribe().wait_for(|signal| *signal >= Some(least)).await.as_deref() {
            Ok(Some(Signal::Cancel)) => PgError::new(state::QUERY_CANCELED, "canceling statement due to user request"),
            _ => PgError::new(state::ADMIN_SHUTDOWN, "terminating connection due to administrator command").fatal(),
        }
    }

    pub(crate) fn forget_cancel(&self) {
        self.entry.signal.send_if_modified(|signal| signal.take_if(|signal| *signal == Signal::Cancel).is_some());
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        self.all.lock().remove(&self.pid);
    }
}
