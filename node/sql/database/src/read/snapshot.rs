//! An exported snapshot, which lets all tasks of a job see the same rows.

use std::fmt::Display;

use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};
use tokio_postgres::error::SqlState;

use crate::connection::{Connection, Fault, WATCH_CLIENT};
use crate::database_url::Server;
use crate::quoting::quote_text;

/// The notes of the error about a lost snapshot begin with this.
pub(crate) const LOST_SNAPSHOT: &str = "lost snapshot of job ";

/// Parallel and synchronized scans would give rows in another order each time.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; \
    SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL synchronize_seqscans = off";

/// The server releases the snapshot of a holder that is frozen.
const HOLDER_TIMEOUTS: &str = "SET LOCAL lock_timeout = '60s'; SET LOCAL idle_in_transaction_session_timeout = '120s'";

/// A reader waits for a lock only behind somebody who waits for the holder. The server cannot see that deadlock.
const READER_TIMEOUTS: &str = "SET LOCAL lock_timeout = '2s'; SET LOCAL idle_in_transaction_session_timeout = 0";

/// `pg_class` is read as of the snapshot, and `pg_relation_filenode` as of now.
const REWRITTEN_TABLES: &str = "SELECT 1 FROM pg_locks l LEFT JOIN pg_class c ON c.oid = l.relation \
    WHERE l.pid = pg_backend_pid() AND l.locktype = 'relation' \
    AND (c.oid IS NULL OR c.relkind IN ('r', 'm') AND c.relfilenode NOT IN (0, pg_relation_filenode(c.oid)))";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    pub server: Server,
    id: String,
    /// The transactions that it sees. After a restart, a server may give the same id to another snapshot.
    visible: String,
    job: String,
}

impl Snapshot {
    /// Begins a transaction, whose snapshot others can import until it ends.
    pub(super) async fn export(connection: &Connection, server: &Server, job: &str) -> Result<Self, Fault> {
        connection.run(&format!("{BEGIN}; {HOLDER_TIMEOUTS}; {WATCH_CLIENT}")).await?;
        let row = connection.row("SELECT pg_export_snapshot(), txid_current_snapshot()::text", &[]).await?;
        Ok(Self { server: server.clone(), id: row.try_get(0)?, visible: row.try_get(1)?, job: job.into() })
    }

    /// Begins a transaction that sees this snapshot, and locks a relation in it.
    pub(super) async fn import(&self, connection: &Connection, relation: &str) -> Result<(), Fault> {
        let id = quote_text(&self.id);
        let begin = format!("{BEGIN}; {READER_TIMEOUTS}; SET TRANSACTION SNAPSHOT {id}; {WATCH_CLIENT}");
        connection.run(&begin).await.map_err(|fault| self.lost(connection.explain(fault)))?;
        if connection.row("SELECT txid_current_snapshot()::text", &[]).await?.try_get::<_, &str>(0)? != self.visible {
            return Err(self.lost("the server has restarted, or is another").into());
        }
        connection.rows(&format!("SELECT FROM {relation} t LIMIT 0"), &[]).await?;
        self.check_locked_tables(connection).await
    }

    /// Fails if a table was truncated or rewritten between the snapshot and its lock. It would seem empty.
    pub(super) async fn check_locked_tables(&self, connection: &Connection) -> Result<(), Fault> {
        match connection.rows(REWRITTEN_TABLES, &[]).await?.is_empty() {
            true => Ok(()),
            false => Err(self.lost("a table was replaced").into()),
        }
    }

    /// Words the fault of a reader.
    pub(super) fn explain(&self, connection: &Connection, fault: Fault) -> Error {
        match fault.code() {
            Some(&SqlState::LOCK_NOT_AVAILABLE) => self.lost("another session waits to alter a table"),
            _ if connection.is_broken_by(&fault) => self.lost(connection.explain(fault)),
            _ => connection.explain(fault),
        }
    }

    /// The error that has the job planned again, with a new snapshot.
    fn lost(&self, why: impl Display) -> Error {
        Error::WrongGuess {
            object: self.server.url.clone(),
            what: format!("the query has lost its snapshot: {why}"),
            hint: "run it again; all peers must reach the same server, and not several behind one name".into(),
            notes: format!("{LOST_SNAPSHOT}{}", self.job).into(),
        }
    }
}
