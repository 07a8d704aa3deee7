//! The sessions of a peer. Each belongs to a key, a user and an id; an idle one ends.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use shoal_spark_plan::{Settings, spark_error};
use shoal_types::{Caller, Error, KeyId, Result};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::{Session, SessionMemory, TemporaryViews};
use crate::lock;

const SESSIONS_MAX: usize = 1_000;

/// A session that has been idle so long makes room for a new one. Many programs end without releasing theirs.
const EVICTED_AFTER: Duration = Duration::from_secs(60);

const ID_BYTES_MAX: usize = 256;

/// How a request names its session.
pub(crate) struct SessionAddress {
    pub user: String,
    pub id: String,
    /// The [`Session::server_id`] that the client has seen.
    pub observed_id: Option<String>,
}

type SessionKey = (Option<KeyId>, String, String);

pub(crate) struct SessionRegistry {
    all: Mutex<BTreeMap<SessionKey, Arc<Session>>>,
    /// They last as long as their key has a session.
    global_views: Mutex<BTreeMap<Option<KeyId>, Weak<Mutex<TemporaryViews>>>>,
    memory: Arc<Semaphore>,
}

impl SessionRegistry {
    pub(crate) fn new() -> Self {
        Self { all: Mutex::default(), global_views: Mutex::default(), memory: SessionMemory::of_peer() }
    }

    /// Returns a session, and begins it at its first request.
    pub(crate) fn open(&self, caller: &Caller, address: SessionAddress) -> Result<Arc<Session>> {
        if address.id.is_empty() || address.id.len().max(address.user.len()) > ID_BYTES_MAX {
            return Err(spark_error("INVALID_HANDLE.FORMAT", "The id of the session or its user is not valid."));
        }
        let (key, mut all) = (session_key(caller, &address), lock(&self.all));
        let found = all.get(&key).filter(|session| !session.has_expired()).cloned();
        let observed_id = address.observed_id.filter(|id| !id.is_empty());
        if observed_id.is_some_and(|id| found.as_ref().is_none_or(|session| session.server_id != id)) {
            return Err(session_lost());
        }
        if let Some(session) = found {
            session.state().last_used = Instant::now();
            return Ok(session);
        }
        if all.len() >= SESSIONS_MAX {
            evict(&mut all, key.0)?;
        }
        let user = caller.key().map(|key| key.name.to_string());
        let user = user.or(Some(address.user).filter(|user| !user.is_empty())).unwrap_or(Settings::default().user);
        let session =
            Arc::new(Session::new(address.id, user, SessionMemory::within(&self.memory), self.views_of(key.0)));
        all.insert(key, session.clone());
        Ok(session)
    }

    /// Returns a session if there is one.
    pub(crate) fn find(&self, caller: &Caller, address: &SessionAddress) -> Option<Arc<Session>> {
        let session = lock(&self.all).get(&session_key(caller, address))?.clone();
        session.state().last_used = Instant::now();
        Some(session)
    }

    /// Ends a session, and cancels its jobs.
    pub(crate) fn release(&self, caller: &Caller, address: &SessionAddress) {
        if let Some(session) = lock(&self.all).remove(&session_key(caller, address)) {
            session.operations.interrupt(|_| true);
            session.operations.streams.stop_all();
        }
    }

    pub(crate) fn end_expired(&self) {
        lock(&self.all)
            .extract_if(.., |_, session| session.has_expired())
            .for_each(|(_, it)| it.operations.streams.stop_all());
        lock(&self.global_views).retain(|_, views| views.strong_count() > 0);
    }

    fn views_of(&self, key: Option<KeyId>) -> Arc<Mutex<TemporaryViews>> {
        let mut all = lock(&self.global_views);
        let views = all.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(key, Arc::downgrade(&views));
        views
    }
}

impl Session {
    fn idle_time(&self) -> Duration {
        if self.operations.is_busy() || self.operations.streams.is_busy() {
            self.state().last_used = Instant::now();
        }
        self.state().last_used.elapsed()
    }

    fn has_expired(&self) -> bool {
        let idle_time = self.idle_time();
        idle_time > self.state().config.idle_time_max()
    }
}

fn session_key(caller: &Caller, address: &SessionAddress) -> SessionKey {
    (caller.key().map(|key| key.id), address.user.clone(), address.id.clone())
}

/// Ends the session that has been idle longest; one of the newcomer's key if there is one.
fn evict(all: &mut BTreeMap<SessionKey, Arc<Session>>, newcomer: Option<KeyId>) -> Result<()> {
    let idle = all.iter().map(|(key, session)| (key.0 == newcomer, session.idle_time(), key));
    let Some((.., key)) = idle.filter(|(_, idle_time, _)| *idle_time >= EVICTED_AFTER).max() else {
        let what = format!("this peer has {SESSIONS_MAX} sessions of Spark in use");
        return Err(Error::invalid(what, "end sessions with spark.stop(), or connect to another peer"));
    };
    if let Some(session) = all.remove(&key.clone()) {
        session.operations.streams.stop_all();
    }
    Ok(())
}

/// Clients know this class: after it, `getOrCreate` makes a new session.
fn session_lost() -> Error {
    Error::invalid(
        "[INVALID_HANDLE.SESSION_CHANGED] The session has ended: it was idle for too long, or its peer has restarted. \
         Its settings and temporary views are gone.",
        "begin a new one, with SparkSession.builder.remote(…).getOrCreate()",
    )
}
