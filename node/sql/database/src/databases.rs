//! A peer's state about databases: its way to them, and the snapshots that it holds for jobs.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::prelude::SessionConfig;
use parking_lot::Mutex;
use shoal_ports::Planning;
use shoal_types::{Error, Result};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::DatabaseAccess;
use crate::connection::Connection;
use crate::database_url::Server;
use crate::read::{LOST_SNAPSHOT, Snapshot, SnapshotHolder};
use crate::sealed_password::open_password;

/// The snapshots that a peer holds at once, each on a connection, and how long a further job waits.
const SNAPSHOTS_MAX: usize = 16;
const SNAPSHOT_WAIT: Duration = Duration::from_secs(300);

/// How often one coordinator plans a job again for a lost snapshot, and how many losses it remembers.
const REPLANS_MAX: usize = 3;
const LOSSES_KEPT: usize = 256;

/// Connects to databases and holds their snapshots. Operators find it as an extension of their session.
pub struct Databases {
    access: OnceLock<Arc<dyn DatabaseAccess>>,
    holders: Mutex<Vec<Weak<SnapshotHolder>>>,
    snapshot_permits: Arc<Semaphore>,
    /// The notes of the latest lost snapshots, which name their jobs.
    losses: Mutex<VecDeque<Vec<u8>>>,
}

impl Default for Databases {
    fn default() -> Self {
        let (access, holders, losses) = Default::default();
        Self { access, holders, snapshot_permits: Arc::new(Semaphore::new(SNAPSHOTS_MAX)), losses }
    }
}

impl Databases {
    /// Lets the peer reach databases. Only the first call counts.
    pub fn set_access(&self, access: Arc<dyn DatabaseAccess>) {
        self.access.get_or_init(|| access);
    }

    /// Whether a job is planned again after an [`Error::WrongGuess`]; `None` if its notes are not about a snapshot.
    pub fn may_plan_again(&self, notes: &[u8]) -> Option<bool> {
        notes.starts_with(LOST_SNAPSHOT.as_bytes()).then(|| {
            let mut losses = self.losses.lock();
            losses.push_front(notes.to_vec());
            losses.truncate(LOSSES_KEPT);
            losses.iter().filter(|known| *known == notes).count() <= REPLANS_MAX
        })
    }

    pub(crate) fn of_session(config: &SessionConfig) -> DfResult<Arc<Self>> {
        config.get_extension().ok_or_else(|| internal_datafusion_err!("a session has no databases"))
    }

    pub(crate) async fn connect(&self, server: &Server) -> Result<Connection> {
        let access = self.access.get().ok_or_else(|| Error::invalid("this peer reaches no databases", ""))?;
        let password = server.password.as_ref().map(|sealed| open_password(sealed, &access.secrets())).transpose()?;
        Connection::open(&Server { password, ..server.clone() }, &access.route(server.url.clone()).await?).await
    }

    /// Returns the one holder that a plan has for a server.
    pub(crate) fn holder_for(&self, planning: &Arc<dyn Planning>, server: &Server) -> Arc<SnapshotHolder> {
        let mut holders = self.holders.lock();
        holders.retain(|holder| holder.strong_count() > 0);
        let known = holders.iter().filter_map(Weak::upgrade).find(|holder| holder.serves(planning, server));
        known.unwrap_or_else(|| {
            let holder = SnapshotHolder::start(planning, server);
            holders.push(Arc::downgrade(&holder));
            holder
        })
    }

    /// Returns the holder of a snapshot, if that is on this peer.
    pub(crate) fn holder_of(&self, snapshot: &Snapshot) -> Option<Arc<SnapshotHolder>> {
        let holders = self.holders.lock();
        holders.iter().filter_map(Weak::upgrade).find(|holder| holder.holds(snapshot))
    }

    pub(crate) async fn snapshot_permit(&self) -> Result<OwnedSemaphorePermit> {
        let permit = tokio::time::timeout(SNAPSHOT_WAIT, Arc::clone(&self.snapshot_permits).acquire_owned()).await;
        permit.ok().and_then(Result::ok).ok_or_else(|| {
            let what = format!("this peer holds {SNAPSHOTS_MAX} snapshots of databases, and none has become free");
            Error::invalid(what, "wait for other jobs, or send the query to another peer")
        })
    }
}
