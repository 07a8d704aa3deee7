//! The ordinary connection of a source. It reads the catalogue, and manages the slot.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use shoal_types::{Error, Result};
use tokio::time::{Instant, sleep, timeout};

use super::feed::FeedHandle;
use super::shared_slot::SharedSlot;
use super::spec::SourceSpec;
use super::table::{CatalogTable, DESCRIBE, SourceTable};
use super::tap::Tap;
use super::wire::Wire;
use crate::connection::{Connection, Fault};
use crate::{DatabaseAccess, DatabaseRoute};

/// How long another session has to end by itself, and how often the server is asked meanwhile.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);
pub(super) const POLL: Duration = Duration::from_millis(25);

/// A server that does not answer a query of its catalogue within this is given up.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// They fix how values are printed and in which order a table is scanned, whatever the defaults of the user are.
const SETTINGS: &str = "('DateStyle', 'ISO'), ('TimeZone', 'UTC'), \
    ('IntervalStyle', 'postgres'), ('extra_float_digits', '3'), ('bytea_output', 'hex'), ('row_security', 'off'), \
    ('synchronize_seqscans', 'off'), ('max_parallel_workers_per_gather', '0'), ('jit', 'off'), \
    ('statement_timeout', '0'), ('transaction_timeout', '0'), ('idle_in_transaction_session_timeout', '0'), \
    ('lock_timeout', '10s'), ('wal_sender_timeout', '60s'), ('default_transaction_isolation', 'read committed')";

/// They keep the connection of a reader open.
const READER_SETTINGS: &str = "('idle_session_timeout', '0'), ('tcp_keepalives_idle', '15')";

const SLOT_IS_FREE: &str = "NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND active)";
const READERS: &str = "FROM pg_stat_activity WHERE application_name = $1 AND usename = session_user";

pub(super) struct Control {
    pub spec: SourceSpec,
    pub connection: Connection,
    pub shared: Arc<SharedSlot>,
    access: Arc<dyn DatabaseAccess>,
    route: DatabaseRoute,
}

#[derive(Deserialize)]
pub(super) struct SlotState {
    /// `None` if there is no slot, or the server has removed a part of the log that it needs.
    pub confirmed_lsn: Option<u64>,
    /// The end of the server's log.
    pub end_lsn: u64,
    /// The beginning of the log that the server keeps for the slot.
    pub restart_lsn: Option<u64>,
}

impl SlotState {
    /// How much of its log the server keeps for the slot.
    pub(super) fn retained_bytes(&self) -> u64 {
        self.restart_lsn.map_or(0, |lsn| self.end_lsn.saturating_sub(lsn))
    }
}

impl Control {
    pub(super) async fn open(
        spec: SourceSpec,
        access: Arc<dyn DatabaseAccess>,
        shared: Arc<SharedSlot>,
    ) -> Result<Self> {
        let route = access.route(spec.server.url.clone()).await?;
        let connection = Connection::open(&spec.server, &route).await?;
        let control = Self { spec, connection, shared, access, route };
        if control.holds("current_setting('server_version_num')::int < 140000 OR pg_is_in_recovery()", &[]).await? {
            let what = format!("'{}' is a standby, or older than PostgreSQL 14", control.spec.server.url);
            return Err(Error::invalid(what, "a source follows a primary server of version 14 or later"));
        }
        Ok(control)
    }

    pub(super) async fn open_wire(&self) -> Result<Wire> {
        open_wire(&self.spec, &*self.access, &self.spec.reader).await
    }

    /// The server's identifier and timeline. A pooler, or a user who may not replicate, fails here.
    pub(super) async fn identify_system(&self) -> Result<Vec<String>> {
        let _probing = self.shared.probing.lock().await;
        Ok(self.open_wire().await?.run("IDENTIFY_SYSTEM").await?.into_iter().take(2).collect())
    }

    pub(super) fn tap(&self) -> Tap {
        let SharedSlot { feed, positions, .. } = &*self.shared;
        feed.get_or_init(|| FeedHandle::spawn(self.spec.clone(), Arc::clone(&self.access), Arc::clone(positions))).tap()
    }

    /// Fails if the credential was removed or replaced, so that the next reader logs in again.
    pub(super) async fn check_credential(&self) -> Result<()> {
        fn login(route: &DatabaseRoute) -> [&Option<String>; 4] {
            [&route.user, &route.password, &route.ssl_mode, &route.root_certificates]
        }
        let url = &self.spec.server.url;
        // A name that does not resolve for a moment is no reason to leave.
        if self.access.route(url.clone()).await.is_ok_and(|now| login(&now) != login(&self.route)) {
            return Err(Error::invalid(format!("the credential for '{url}' has changed"), ""));
        }
        Ok(())
    }

    /// Refuses a source that could not start.
    pub(super) async fn verify(&self) -> Result<()> {
        self.check_wal_level().await?;
        SourceTable::new(self.read_catalog().await?, &self.spec)?;
        let is_full = "current_setting('max_replication_slots')::int < \
            (SELECT count(*) + 2 FROM pg_replication_slots WHERE slot_name <> $1 AND NOT temporary)";
        if self.holds(is_full, &[&self.spec.slot]).await? {
            let what = format!("'{}' has fewer than two free replication slots", self.spec.server.url);
            return Err(Error::invalid(what, "raise max_replication_slots, and restart the server"));
        }
        self.identify_system().await.map(drop)
    }

    pub(super) async fn check_wal_level(&self) -> Result<()> {
        if self.holds("current_setting('wal_level') = 'logical'", &[]).await? {
            return Ok(());
        }
        let what = format!("'{}' does not log enough for logical replication", self.spec.server.url);
        Err(Error::invalid(what, "run ALTER SYSTEM SET wal_level = logical, and restart the server"))
    }

    /// Becomes the source's only reader. A peer that hangs would keep a snapshot with its locks.
    pub(super) async fn take_over(&self) -> Result<()> {
        let reader = &self.spec.reader;
        if !self.wait_until(&format!("NOT EXISTS (SELECT {READERS})"), reader).await? {
            self.end_sessions(reader).await?;
        }
        // A pooler that passes no replication is found out before a setting is left in one of its sessions.
        self.identify_system().await?;
        self.run(&format!("SET application_name = {reader}; {}", set_all(READER_SETTINGS, false))).await
    }

    /// `other_tables` is a JSON array with those of the sources that still share the slot.
    pub(super) async fn release(&self, other_tables: Option<&str>) -> Result<()> {
        self.end_sessions(&self.spec.reader).await?;
        if let Some(other_tables) = other_tables {
            return self.unpublish_all_but(other_tables).await;
        }
        self.end_sessions(&self.spec.slot).await?;
        self.drop_slot().await?;
        self.drop_publication().await
    }

    pub(super) async fn slot_state(&self) -> Result<SlotState> {
        let query = "SELECT json_build_object('end_lsn', pg_current_wal_flush_lsn() - '0/0', 'confirmed_lsn', \
            (SELECT confirmed_flush_lsn - '0/0' FROM pg_replication_slots \
            WHERE slot_name = $1 AND database = current_database() AND wal_status <> 'lost'), \
            'restart_lsn', (SELECT restart_lsn - '0/0' FROM pg_replication_slots WHERE slot_name = $1))::text";
        self.ask(query, &[&self.spec.slot]).await?.ok_or_else(|| Error::bug("a query without FROM has no row"))
    }

    /// Makes the slot unless it is usable. That waits for all transactions that have written and are still open.
    pub(super) async fn ensure_slot(&self) -> Result<()> {
        let _creating = self.shared.creating.lock().await;
        let slot = self.slot_state().await?;
        if slot.confirmed_lsn.is_some_and(|lsn| lsn <= slot.end_lsn) {
            return Ok(());
        }
        self.drop_slot().await?;
        let create = format!("pg_create_logical_replication_slot('{}', 'pgoutput')", self.spec.slot);
        self.run(&format!("SET LOCAL lock_timeout = 0; SELECT {create}")).await
    }

    /// Fails if the server has given the stream up, and the network has lost that news.
    pub(super) async fn check_streaming(&self) -> Result<()> {
        if self.holds(SLOT_IS_FREE, &[&self.spec.slot]).await? {
            return Err(Error::invalid(format!("'{}' has ended the replication", self.spec.server.url), ""));
        }
        Ok(())
    }

    /// Whether a condition with one parameter comes true within a few seconds.
    pub(super) async fn wait_until(&self, condition: &str, value: &str) -> Result<bool> {
        let deadline = Instant::now() + PATIENCE;
        while !self.holds(condition, &[value]).await? {
            if Instant::now() >= deadline {
                return Ok(false);
            }
            sleep(POLL).await;
        }
        Ok(true)
    }

    pub(super) fn explain(&self, fault: impl Into<Fault>) -> Error {
        self.connection.explain(fault.into())
    }

    pub(super) async fn read_catalog(&self) -> Result<CatalogTable> {
        let SourceSpec { server, table, publication, .. } = &self.spec;
        self.ask(DESCRIBE, &[table, publication]).await?.ok_or_else(|| {
            let hint = "spell it as PostgreSQL does, such as sales.\"Orders\"; if it is gone for good, drop its source";
            Error::invalid(format!("'{}' has no table {table}", server.url), hint)
        })
    }

    async fn end_sessions(&self, application: &str) -> Result<()> {
        let end = format!("(SELECT count(pg_terminate_backend(pid, 5000)) {READERS}) > 0");
        self.holds(&end, &[application]).await.map(drop)
    }

    async fn drop_slot(&self) -> Result<()> {
        // The server takes a moment to notice that a connection is closed.
        self.wait_until(SLOT_IS_FREE, &self.spec.slot).await?;
        let slots = format!("pg_replication_slots WHERE slot_name = '{}'", self.spec.slot);
        self.run(&format!("SELECT pg_drop_replication_slot(slot_name) FROM {slots}")).await
    }

    async fn holds(&self, condition: &str, values: &[&str]) -> Result<bool> {
        Ok(self.ask(&format!("SELECT ({condition})::text"), values).await? == Some(true))
    }

    /// Runs a query whose one value is JSON.
    pub(super) async fn ask<T: DeserializeOwned>(&self, query: &str, values: &[&str]) -> Result<Option<T>> {
        let failed = |what: String| Error::invalid(format!("'{}' {what}", self.spec.server.url), "");
        let asking = async {
            self.connection.run(&format!("BEGIN; {}", with_settings(""))).await?;
            let rows = self.connection.rows(query, values).await;
            self.connection.run("ROLLBACK").await.and(rows)
        };
        let rows = timeout(ANSWER_TIMEOUT, asking).await;
        let rows = rows.map_err(|_| failed("does not answer".into()))?.map_err(|fault| self.explain(fault))?;
        let json = rows.first().map(|row| row.try_get(0)).transpose().map_err(|error| self.explain(error))?;
        json.map(serde_json::from_str).transpose().map_err(|error| failed(format!("has another catalogue: {error}")))
    }

    pub(super) async fn run(&self, statements: &str) -> Result<()> {
        self.connection.run(&with_settings(statements)).await.map_err(|fault| self.explain(fault))
    }
}

pub(super) async fn open_wire(spec: &SourceSpec, access: &dyn DatabaseAccess, application: &str) -> Result<Wire> {
    let mut wire = Wire::open(&spec.server, &access.route(spec.server.url.clone()).await?, application).await?;
    wire.run(&set_all(&format!("{SETTINGS}, {READER_SETTINGS}"), false)).await.map(|_| wire)
}

/// Begins statements with settings that end with their transaction. A pooler hands its sessions on as they are left.
pub(super) fn with_settings(statements: &str) -> String {
    format!("SET TRANSACTION ISOLATION LEVEL READ COMMITTED; {}; {statements}", set_all(SETTINGS, true))
}

/// A query without rows that sets those of the settings which the server knows.
fn set_all(settings: &str, is_local: bool) -> String {
    format!(
        "SELECT FROM (SELECT count(set_config(name, value, {is_local})) FROM (VALUES {settings}) AS wanted (name, value) \
         WHERE current_setting(name, true) IS NOT NULL) AS changed WHERE count < 0"
    )
}
