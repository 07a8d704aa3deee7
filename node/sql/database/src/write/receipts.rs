//! The table `_shoal_writes`. A write commits its id there with its rows, so that no later attempt repeats it.

use shoal_types::{Error, Result};
use tokio_postgres::error::SqlState;

use super::target::{Target, lock_key};
use crate::connection::{Connection, Fault, WATCH_CLIENT};

const NAME: &str = "_shoal_writes";
const COLUMNS: &str = "(id text PRIMARY KEY, rows bigint, written_at timestamptz)";

/// Longer than [`DatabaseWrite::TRACEABLE_MS`](super::DatabaseWrite::TRACEABLE_MS), since clocks differ.
const KEPT_DAYS: u32 = 40;

/// Each statement must see what was committed while the one before waited for a lock.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '120s'; \
    SET LOCAL idle_in_transaction_session_timeout = '60s'";

pub(super) struct Receipts(Target);

impl Receipts {
    pub(super) fn beside(table: &Target) -> Self {
        Self(Target { schema: table.schema.clone(), name: NAME.into() })
    }

    /// Creates the table in a transaction of its own, so that other writes need not wait for this one.
    pub(super) async fn create_if_missing(&self, connection: &Connection) -> Result<(), Fault> {
        connection.run(BEGIN).await?;
        if self.0.claim_if_missing(connection).await? {
            connection.run(&format!("CREATE TABLE {} {COLUMNS}", self.0)).await.map_err(|fault| self.explain(fault))?;
        }
        connection.run("COMMIT").await
    }

    /// Begins a transaction once no other has this id. Returns the count of rows if the write was made.
    pub(super) async fn begin(&self, connection: &Connection, id: &str) -> Result<Option<i64>, Fault> {
        connection.run(&format!("{BEGIN}; {WATCH_CLIENT}")).await?;
        lock_key(connection, id).await?;
        if !self.0.exists(connection).await? {
            return Ok(None);
        }
        let found = connection.rows(&format!("SELECT rows FROM {} WHERE id = $1", self.0), &[id]).await;
        Ok(found.map_err(|fault| self.explain(fault))?.pop().map(|row| row.try_get(0)).transpose()?)
    }

    /// Adds a receipt, and deletes the expired ones.
    pub(super) async fn add(&self, connection: &Connection, id: &str, rows: i64) -> Result<(), Fault> {
        let table = &self.0;
        let sql = format!(
            "WITH expired AS (DELETE FROM {table} WHERE written_at < now() - interval '{KEPT_DAYS} days') \
             INSERT INTO {table} VALUES ($1, {rows}, now())"
        );
        connection.rows(&sql, &[id]).await.map(drop).map_err(|fault| self.explain(fault))
    }

    fn explain(&self, fault: Fault) -> Fault {
        if fault.code() != Some(&SqlState::INSUFFICIENT_PRIVILEGE) {
            return fault;
        }
        let table = &self.0;
        Fault::Own(Error::invalid(
            format!("the database's user may not create or use {table}, which keeps a write from being made twice"),
            format!(
                "have the schema's owner run: CREATE TABLE IF NOT EXISTS {table} {COLUMNS}; \
                 GRANT SELECT, INSERT, DELETE ON {table} TO the_user"
            ),
        ))
    }
}
