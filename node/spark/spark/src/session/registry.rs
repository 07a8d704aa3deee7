//! The sessions of a peer. Each belongs to a key, a user and an id; an idle one ends.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use shoal_budget::Purpose;
use shoal_runtime::Peer;
use shoal_spark_plan::{Settings, spark_error};
use shoal_types::{Caller, Error, KeyId, Result};
use tokio::time::Instant;

use super::store::{SessionStore, moved};
use super::{Session, SessionMemory, TemporaryViews};

const SESSIONS_MAX: usize = 1_000;

/// A session that has been idle so long makes room for a new one. Many programs end without releasing theirs.
const EVICTED_AFTER: Duration = Duration::from_secs(60);

const ID_BYTES_MAX: usize = 256;

/// For so long after it has learnt of a move, a peer does not take the session back. Requests that have waited in a
/// frozen peer must not be performed: their client has gone on elsewhere. A client that is still there asks again.
const QUARANTINE: Duration = Duration::from_secs(1);

/// Sessions that are opened at once, and that a sweep looks after at once.
const AT_ONCE: usize = 32;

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
    /// Keeps two requests from opening the same session.
    opening: [tokio::sync::Mutex<()>; AT_ONCE],
}

impl SessionRegistry {
    pub(crate) fn new() -> Self {
        Self { all: Mutex::default(), global_views: Mutex::default(), opening: Default::default() }
    }

    /// Returns a session. It is taken over from another peer, or begun at its first request.
    pub(crate) async fn open(&self, peer: &Peer, address: &SessionAddress) -> Result<Arc<Session>> {
        let observed_id = address.observed_id.as_deref().filter(|id| !id.is_empty());
        let session = self.obtain(peer, address, observed_id, observed_id.is_none()).await?;
        if observed_id.is_some_and(|id| id != session.server_id) {
            return Err(session_ended());
        }
        session.state().last_used = Instant::now();
        Ok(session)
    }

    async fn obtain(
        &self,
        peer: &Peer,
        address: &SessionAddress,
        observed_id: Option<&str>,
        may_begin: bool,
    ) -> Result<Arc<Session>> {
        if address.id.is_empty() || address.id.len().max(address.user.len()) > ID_BYTES_MAX {
            return Err(spark_error("INVALID_HANDLE.FORMAT", "The id of the session or its user is not valid."));
        }
        let key = session_key(peer.caller(), address);
        if let Some(session) = self.held(&key).await? {
            return Ok(session);
        }
        let turn = usize::from(blake3::hash(address.id.as_bytes()).as_bytes()[0]) % AT_ONCE;
        let _opening = self.opening[turn].lock().await;
        if let Some(session) = self.held(&key).await? {
            return Ok(session);
        }
        make_room(&mut self.all.lock(), key.0)?;
        let user = peer.caller().key().map(|key| key.name.to_string());
        let user =
            user.or(Some(address.user.clone()).filter(|user| !user.is_empty())).unwrap_or(Settings::default().user);
        let mut session = Session::new(
            address.id.clone(),
            user,
            SessionMemory::within(peer.account(Purpose::Sessions)),
            self.views_of(key.0),
        );
        let record = peer.session_record(&["spark", &address.user, &address.id])?;
        session.store = record.map(|record| SessionStore::new(peer.clone(), record));
        let session = Box::pin(session.take_over(observed_id, may_begin)).await?;
        self.all.lock().insert(key, session.clone());
        Ok(session)
    }

    /// Returns a session that this peer still holds. It drops one that has moved or expired.
    async fn held(&self, key: &SessionKey) -> Result<Option<Arc<Session>>> {
        let Some(session) = self.all.lock().get(key).cloned() else { return Ok(None) };
        let asked = Instant::now();
        session.check_holder().await?;
        match session.moved_at() {
            Some(at) if asked < at + QUARANTINE => {
                tokio::time::sleep_until(at + QUARANTINE).await;
                return Err(moved());
            }
            Some(_) => session.global_views.lock().retain(|_, view| !session.memory.holds(view)),
            None if session.has_expired() => session.clone().end().await,
            None => return Ok(Some(session)),
        }
        self.forget(&session);
        Ok(None)
    }

    fn forget(&self, session: &Arc<Session>) {
        self.all.lock().retain(|_, other| !Arc::ptr_eq(other, session));
    }

    /// Returns a session if there is one.
    pub(crate) fn find(&self, caller: &Caller, address: &SessionAddress) -> Option<Arc<Session>> {
        let session = self.all.lock().get(&session_key(caller, address))?.clone();
        session.state().last_used = Instant::now();
        Some(session)
    }

    /// Ends a session, at whichever peer it was last.
    pub(crate) async fn release(&self, peer: &Peer, address: &SessionAddress) -> Result<()> {
        match self.obtain(peer, address, None, false).await {
            Ok(session) => {
                session.clone().end().await;
                self.forget(&session);
            }
            Err(error) if error == moved() => return Err(error),
            // It has ended before, or will expire.
            Err(_) => {}
        }
        Ok(())
    }

    /// Ends the sessions that have expired, stops the streams of those that have moved, and renews the others.
    pub(crate) async fn sweep(&self) {
        let all = self.all.lock().clone();
        let look_after = |(key, session): (SessionKey, Arc<Session>)| async move {
            // What fails is tried again by the next sweep.
            if session.has_expired() || session.moved_at().is_some() || session.operations.streams.is_busy() {
                let _ = self.held(&key).await;
            }
            let _ = session.save().await;
        };
        stream::iter(all).for_each_concurrent(AT_ONCE, look_after).await;
        self.global_views.lock().retain(|_, views| views.strong_count() > 0);
    }

    fn views_of(&self, key: Option<KeyId>) -> Arc<Mutex<TemporaryViews>> {
        let mut all = self.global_views.lock();
        let views = all.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(key, Arc::downgrade(&views));
        views
    }
}

impl Session {
    pub(super) fn idle_time(&self) -> Duration {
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

/// If the peer is full, ends the session that has been idle longest; one of the newcomer's key if there is one.
fn make_room(all: &mut BTreeMap<SessionKey, Arc<Session>>, newcomer: Option<KeyId>) -> Result<()> {
    if all.len() < SESSIONS_MAX {
        return Ok(());
    }
    let idle = all.iter().map(|(key, session)| (key.0 == newcomer, session.idle_time(), key));
    let Some((.., key)) = idle.filter(|(_, idle_time, _)| *idle_time >= EVICTED_AFTER).max() else {
        let what = format!("this peer has {SESSIONS_MAX} sessions of Spark in use");
        return Err(Error::invalid(what, "end sessions with spark.stop(), or connect to another peer"));
    };
    if let Some(session) = all.remove(&key.clone()) {
        tokio::spawn(session.end());
    }
    Ok(())
}

pub(super) fn session_ended() -> Error {
    session_lost("it was stopped or idle for too long, or its server has restarted without a mesh")
}

/// Clients know this class: after it, `getOrCreate` makes a new session.
pub(super) fn session_lost(cause: &str) -> Error {
    Error::invalid(
        format!("[INVALID_HANDLE.SESSION_CHANGED] The session has ended: {cause}. Its settings and views are gone."),
        "begin a new one, with SparkSession.builder.remote(…).getOrCreate()",
    )
}
