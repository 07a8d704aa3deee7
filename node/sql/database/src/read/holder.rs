//! Keeps a snapshot and the locks on its tables for as long as a plan may run.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use shoal_ports::Planning;
use shoal_types::Result;
use tokio::sync::{Mutex, OwnedSemaphorePermit};
use tokio::time::sleep;

use super::Snapshot;
use crate::Databases;
use crate::connection::{Connection, Fault};
use crate::database_url::Server;

/// How soon a snapshot is released after its plan.
const RELEASE_INTERVAL: Duration = Duration::from_millis(50);

/// How often the server hears that the holder is alive.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(20);

/// The transaction that has exported a snapshot. It ends when the coordinator drops the plan's [`Planning`].
pub(crate) struct SnapshotHolder {
    planning: Weak<dyn Planning>,
    job: String,
    server: Server,
    snapshot: OnceLock<Snapshot>,
    /// `None` before its first use. An error ends the transaction, and answers all later uses.
    transaction: Mutex<Option<Result<HeldTransaction>>>,
}

struct HeldTransaction {
    connection: Connection,
    snapshot: Snapshot,
    _permit: OwnedSemaphorePermit,
}

impl SnapshotHolder {
    pub(crate) fn start(planning: &Arc<dyn Planning>, server: &Server) -> Arc<Self> {
        let job = planning.job().map(|job| job.to_string()).unwrap_or_default();
        let (planning, (snapshot, transaction)) = (Arc::downgrade(planning), Default::default());
        let holder = Arc::new(Self { planning, job, server: server.clone(), snapshot, transaction });
        let kept = Arc::clone(&holder);
        tokio::spawn(async move {
            tokio::select! {
                () = kept.wait_for_end_of_plan() => {}
                () = kept.send_heartbeats() => {}
            }
        });
        holder
    }

    pub(crate) fn serves(&self, planning: &Arc<dyn Planning>, server: &Server) -> bool {
        self.planning.ptr_eq(&Arc::downgrade(planning)) && self.server == *server
    }

    pub(crate) fn holds(&self, snapshot: &Snapshot) -> bool {
        self.snapshot.get() == Some(snapshot)
    }

    /// Runs statements in the transaction, which the first call begins.
    pub(super) async fn run<T>(
        &self,
        databases: &Databases,
        work: impl for<'a> FnOnce(&'a Connection, &'a Snapshot) -> BoxFuture<'a, Result<T, Fault>>,
    ) -> Result<T> {
        let mut guard = self.transaction.lock().await;
        let state = match &mut *guard {
            Some(state) => state,
            empty => empty.insert(self.begin(databases).await),
        };
        let HeldTransaction { connection, snapshot, .. } = state.as_ref().map_err(Clone::clone)?;
        let result = work(connection, snapshot).await.map_err(|fault| connection.explain(fault));
        result.inspect_err(|error| *state = Err(error.clone()))
    }

    async fn begin(&self, databases: &Databases) -> Result<HeldTransaction> {
        let permit = databases.snapshot_permit().await?;
        let connection = databases.connect(&self.server).await?;
        let snapshot = Snapshot::export(&connection, &self.server, &self.job).await;
        let snapshot = snapshot.map_err(|fault| connection.explain(fault))?;
        self.snapshot.get_or_init(|| snapshot.clone());
        Ok(HeldTransaction { connection, snapshot, _permit: permit })
    }

    async fn wait_for_end_of_plan(&self) {
        while self.planning.strong_count() > 0 {
            sleep(RELEASE_INTERVAL).await;
        }
    }

    async fn send_heartbeats(&self) {
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            if let Some(Ok(held)) = &*self.transaction.lock().await {
                // The next task that needs the snapshot reports its loss.
                let _ = held.connection.run("SELECT").await;
            }
        }
    }
}
