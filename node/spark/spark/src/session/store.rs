//! Keeps a copy of a session in the mesh, from which any peer can go on.
//!
//! ```text
//! request ─▶ is the head still ours? ─▶ work ─▶ store what has changed ─▶ response
//! ```
//!
//! See `docs/design/spark-sessions.md`.

mod entries;
mod plans;
mod sealing;
mod takeover;
mod writer;

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use shoal_runtime::{Peer, SessionRecord};
use shoal_types::{Error, ErrorClass, Etag, Result};
use tokio::time::Instant;
use uuid::Uuid;

pub(crate) use self::entries::{Entry, EntryKey, EntryKind, Snapshot};
pub(crate) use self::plans::StoredRows;
use self::writer::Written;
use super::Session;

/// How long a request waits for a mesh that has just lost a member, or has just started.
const PATIENCE: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(200);

pub(super) struct SessionStore {
    /// It has the rights of the session's key.
    peer: Peer,
    record: SessionRecord,
    /// Drawn at each takeover. The versions of the head begin with it.
    holder: String,
    standing: Arc<Mutex<Standing>>,
    written: tokio::sync::Mutex<Written>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    Opening,
    Held,
    /// Another peer has the session, as is known here since then.
    Moved(Instant),
    /// This peer has removed the head.
    Ended,
}

/// Tells whether the files of rows that this peer has dropped may be deleted.
#[derive(Clone)]
pub(crate) struct DeletionFence {
    session: Weak<Session>,
    standing: Option<Arc<Mutex<Standing>>>,
}

impl DeletionFence {
    /// Returns true once the stored session no longer names them.
    pub(crate) async fn pass(self) -> bool {
        let Some(standing) = self.standing else { return true };
        if let Some(session) = self.session.upgrade()
            && session.save().await.is_ok()
        {
            return true;
        }
        *standing.lock() == Standing::Ended
    }
}

impl SessionStore {
    pub(super) fn new(peer: Peer, record: SessionRecord) -> Self {
        let (holder, standing) = (Uuid::new_v4().simple().to_string(), Arc::new(Mutex::new(Standing::Opening)));
        Self { peer, record, holder, standing, written: Default::default() }
    }

    /// Returns the version of the head, unless that is gone or another's.
    async fn own_version(&self) -> Result<Option<Etag>> {
        Ok(patiently(|| self.record.version()).await?.filter(|version| version.0.starts_with(&self.holder)))
    }
}

impl Session {
    pub(crate) fn is_stored(&self) -> bool {
        self.store.is_some()
    }

    pub(crate) fn deletion_fence(self: &Arc<Self>) -> DeletionFence {
        DeletionFence { session: Arc::downgrade(self), standing: self.store.as_ref().map(|it| it.standing.clone()) }
    }

    /// Stores what has changed. If nothing has, it asks no other peer.
    pub(crate) async fn save(self: &Arc<Self>) -> Result<()> {
        if !self.is_stored() {
            return Ok(());
        }
        // A client that hangs up must not cut a write short.
        let session = self.clone();
        let saved = tokio::spawn(async move { session.write_changes().await }).await;
        saved.map_err(|error| Error::bug(format!("storing a session broke off: {error}")))?
    }

    /// Finds out whether another peer has taken the session over. That is one read of a name.
    pub(super) async fn check_holder(&self) -> Result<()> {
        if let Some(store) = &self.store
            && store.own_version().await?.is_none()
        {
            self.stand_down(store);
        }
        Ok(())
    }

    pub(super) fn moved_at(&self) -> Option<Instant> {
        if let Standing::Moved(at) = *self.store.as_ref()?.standing.lock() { Some(at) } else { None }
    }

    /// Ends the session everywhere, and cancels its jobs. One that has moved is left alone.
    pub(super) async fn end(self: Arc<Self>) {
        self.operations.interrupt(|_| true);
        self.operations.streams.stop_all();
        if let Some(store) = &self.store
            && let Err(error) = store.remove().await
        {
            tracing::debug!(%error, "a stored session of Spark stays until it expires");
        }
    }

    /// Its writes are not cancelled: the successor may be following them.
    fn stand_down(&self, store: &SessionStore) {
        self.operations.streams.stop_all();
        let mut standing = store.standing.lock();
        if *standing == Standing::Held {
            *standing = Standing::Moved(Instant::now());
        }
    }
}

/// On this class, clients send their request again.
pub(super) fn moved() -> Error {
    Error::invalid(
        "[INVALID_CURSOR.DISCONNECTED] Another peer has taken this session over.",
        "use a session at one peer at a time: let a balancer choose for each connection, not for each call",
    )
}

fn may_pass(error: &Error) -> bool {
    error.class() == ErrorClass::Retry && !matches!(error, Error::DiskFull { .. })
}

async fn patiently<T, F: Future<Output = Result<T>>>(attempt: impl Fn() -> F) -> Result<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt().await {
            Err(error) if may_pass(&error) && Instant::now() < deadline => {}
            outcome => return outcome,
        }
        tokio::time::sleep(PAUSE).await;
    }
}
