//! The catalogue as a session sees it: with its temporary tables, its snapshot, and its own changes.

use std::sync::Arc;

use shoal_arrow::wall_clock;
use shoal_delta::AsOf;
use shoal_ports::Planning;
use shoal_sql::{
    OpenTransaction, Parameters, PinnedVersion, Session, TEMPORARY_SCHEMA, TableName, folders_of, tables_in_session,
};
use shoal_types::{Error, QuerySource, Result};

use super::scratch::{is_in_scratch, is_usable};
use super::{Catalog, CatalogEntry, CatalogTable};
use crate::state::Planner;

impl<'a> Catalog<'a> {
    /// Returns the catalogue of a source's session, and the source with no more of the session than its meaning
    /// depends on. So a plan can be used again in another transaction.
    pub(crate) async fn of_source(
        planner: &'a Planner,
        planning: &'a Arc<dyn Planning>,
        source: &QuerySource,
    ) -> Result<(Self, QuerySource)> {
        let mut catalog = Self::new(planner, planning);
        let Some(session) = Session::of_source(source)? else { return Ok((catalog, source.clone())) };
        let mut bound = Session::with_settings(session.current_settings());
        bound.settings.found_in = session.temporary.keys().map(|it| (it.clone(), TEMPORARY_SCHEMA.into())).collect();
        if !bound.settings.search_path.is_empty() || !session.temporary.is_empty() {
            // The name of a data frame, or of a table that the client keeps, has the empty schema.
            let named = tables_in_session(&Parameters::text_of(source).unwrap_or_default(), &session.settings);
            let aliases = named.into_iter().filter(|name| planning.alias_target(name).is_some());
            bound.settings.found_in.extend(aliases.map(|name| (name, String::new())));
        }
        catalog.session = Some(session.into());
        if let [first, _, ..] = &bound.settings.search_path[..] {
            let (text, parameters) = Parameters::decode(&bound.adopt(source)?)?;
            for folder in folders_of(&text, &parameters) {
                if let Some((_, name)) = folder.split_once('/').filter(|(schema, _)| schema == first)
                    && let Some(schema) = catalog.search(&bound.settings.search_path, name).await?
                {
                    bound.settings.found_in.entry(name.to_owned()).or_insert(schema);
                }
            }
        }
        Ok((catalog, bound.adopt(source)?))
    }

    /// Returns the first of some schemas that has a name.
    async fn search(&self, schemas: &[String], name: &str) -> Result<Option<String>> {
        for schema in schemas {
            let folder = format!("{schema}/{name}");
            if self.planning.caller().may_read(&folder)
                && (self.listed_entry(&folder).await?.is_some() || self.has_plain_files(&folder).await?)
            {
                return Ok(Some(schema.clone()));
            }
        }
        Ok(None)
    }

    /// Reads or changes the session; `None` if the statement has none.
    pub(crate) fn with_session<T>(&self, visit: impl FnOnce(&mut Session) -> T) -> Option<T> {
        Some(visit(&mut self.session.as_ref()?.lock()))
    }

    pub(crate) fn with_transaction<T>(&self, visit: impl FnOnce(&mut OpenTransaction) -> T) -> Option<T> {
        self.with_session(|session| session.transaction.as_mut().map(visit)).flatten()
    }

    pub(crate) fn is_in_transaction(&self) -> bool {
        self.with_transaction(|_| ()).is_some()
    }

    /// The value of `now()`, in µs since the epoch.
    pub(crate) fn now_us(&self) -> i64 {
        self.with_transaction(|transaction| transaction.began_us).unwrap_or_else(wall_clock::now_us)
    }

    /// Returns the bare name if a folder stands for a temporary table or view.
    pub(crate) fn temporary_name<'f>(&self, folder: &'f str) -> Option<&'f str> {
        folder.strip_prefix(TEMPORARY_SCHEMA)?.strip_prefix('/').filter(|_| self.session.is_some())
    }

    /// Whether the session alone says what a name stands for, whatever lies in its folder.
    pub(crate) fn is_overridden(&self, folder: &str) -> bool {
        self.temporary_name(folder).is_some()
            || self.with_transaction(|it| it.changes.names.contains_key(folder)).unwrap_or(false)
    }

    /// Returns the folder that has the files of a name. It is another for a temporary table, and for a name that the
    /// transaction has created or renamed.
    pub(crate) fn home(&self, folder: &str) -> Result<String> {
        self.find_home(folder).ok_or_else(|| super::no_table(&TableName::of_folder(folder)))
    }

    pub(super) fn find_home(&self, folder: &str) -> Option<String> {
        if let Some(name) = self.temporary_name(folder) {
            let home = self.with_session(|session| session.temporary.get(name).cloned())?;
            return home.filter(|home| home.rsplit('/').next().is_some_and(is_usable));
        }
        match self.with_transaction(|it| it.changes.names.get(folder).cloned()).flatten() {
            Some(change) => change.now.map(|(_, home)| home),
            None => Some(folder.to_owned()),
        }
    }

    /// Returns the table or view in a folder, or what lives under its name.
    pub(crate) async fn entry(&self, folder: &str) -> Result<Option<CatalogEntry>> {
        let Some(home) = self.find_home(folder) else { return Ok(None) };
        match self.is_in_transaction() {
            true => {
                Box::pin(self.follow_commits(&home)).await?;
                Box::pin(self.entry_in_transaction(&home)).await
            }
            false => match self.stored_entry(&home).await? {
                Some(CatalogEntry::Table(table)) => {
                    Ok(Some(CatalogEntry::Table(Box::pin(self.fit_to_statement(&home, table)).await?)))
                }
                other => Ok(other),
            },
        }
    }

    /// Like [`Catalog::entry`], for a listing: it adds no table to the transaction's snapshot.
    pub(crate) async fn listed_entry(&self, folder: &str) -> Result<Option<CatalogEntry>> {
        let Some(home) = self.find_home(folder) else { return Ok(None) };
        match self.with_transaction(|it| it.changes.depend_on(&home)) {
            Some(true) => self.entry(folder).await,
            Some(false) | None => self.stored_entry(&home).await,
        }
    }

    /// Returns what a home has in the transaction's snapshot, with the transaction's changes.
    pub(crate) async fn entry_in_transaction(&self, home: &str) -> Result<Option<CatalogEntry>> {
        let Some(mut table) = self.pinned_table(home).await? else { return self.stored_entry(home).await };
        if let Some(last) = self.with_transaction(|it| it.changes.entries.get(home).cloned()).flatten() {
            table.snapshot = table.log.with_pending(&table.snapshot, &last, &self.planner.delta_snapshots).await?;
        }
        Ok(Some(CatalogEntry::Table(table)))
    }

    /// Returns the table in a home at the version that the transaction reads, which the first call chooses.
    pub(crate) async fn pinned_table(&self, home: &str) -> Result<Option<CatalogTable>> {
        let (pin, time) = self.with_transaction(|it| (it.pins.get(home).cloned(), it.snapshot_ms)).unwrap_or_default();
        let dropped = || {
            Error::conflict(
                home.to_owned(),
                "conflict with a concurrent write that dropped the table, after this transaction had read it",
            )
        };
        let Some(CatalogEntry::Table(CatalogTable { log, snapshot: latest })) = self.stored_entry(home).await? else {
            return pin.map_or(Ok(None), |_| Err(dropped()));
        };
        let pin = match pin {
            Some(pin) => pin,
            None => Box::pin(self.pin(home, CatalogTable { log: log.clone(), snapshot: latest.clone() }, time)).await?,
        };
        let snapshot = match pin.version == latest.settled_version() || pin.table_id != latest.metadata.id {
            true => Some(latest),
            false => log.as_of(&self.planner.delta_snapshots, AsOf::Version(pin.version)).await?,
        };
        let snapshot = snapshot.filter(|it| it.metadata.id == pin.table_id).ok_or_else(dropped)?;
        Ok(Some(CatalogTable { log, snapshot }))
    }

    /// Chooses the version of a table that the transaction reads from now on. `time` is that of its snapshot.
    async fn pin(&self, home: &str, mut table: CatalogTable, time: Option<i64>) -> Result<PinnedVersion> {
        // A table that is younger than the snapshot is read as it is now.
        if let Some(ms) = time.filter(|ms| table.snapshot.timestamp_ms > *ms && !is_in_scratch(home))
            && let Some(version) = table.log.search_by_time(table.snapshot.version, ms).await?.0
            && let Some(snapshot) = table.log.as_of(&self.planner.delta_snapshots, AsOf::Version(version)).await?
        {
            table.snapshot = snapshot;
        }
        let (table, _held) = match self.with_transaction(|it| it.reads_committed) {
            Some(false) => {
                let held = self.read_tables.lock().await;
                (self.fit_to_snapshot(table).await?, Some(held))
            }
            _ => (self.fit_to_statement(home, table).await?, None),
        };
        let pin =
            PinnedVersion { table_id: table.snapshot.metadata.id.clone(), version: table.snapshot.settled_version() };
        Ok(self.with_transaction(|it| it.pins.entry(home.into()).or_insert(pin.clone()).clone()).unwrap_or(pin))
    }

    /// Fixes the time of the transaction's snapshot, after the first statement that has read a table.
    pub(crate) fn fix_snapshot_time(&self, statement_ms: i64) {
        let seen = self.seen.lock();
        let committed_ms = |home: &String| match seen.get(home) {
            Some(Some(CatalogEntry::Table(table))) => table.snapshot.timestamp_ms.max(statement_ms),
            _ => statement_ms,
        };
        self.with_transaction(|it| match it.reads_committed {
            true => it.release_snapshot(),
            false => it.snapshot_ms = it.snapshot_ms.or_else(|| it.pins.keys().map(committed_ms).max()),
        });
    }

    /// Returns the next parts of the names below a folder that only the session has.
    pub(crate) fn session_names_in(&self, folder: &str) -> Vec<String> {
        let names = self.with_session(|session| {
            let temporary = session.temporary.keys().map(|name| format!("{TEMPORARY_SCHEMA}/{name}"));
            let changes = session.transaction.iter().map(|it| &it.changes);
            temporary
                .chain(changes.flat_map(|it| it.names.keys().chain(it.schemas.keys())).cloned())
                .collect::<Vec<_>>()
        });
        let next_part = |name: &String| {
            let rest = if folder.is_empty() { name } else { name.strip_prefix(folder)?.strip_prefix('/')? };
            rest.split('/').next().filter(|part| !part.is_empty() && !part.ends_with(':')).map(str::to_owned)
        };
        names.iter().flatten().filter_map(next_part).collect()
    }
}
