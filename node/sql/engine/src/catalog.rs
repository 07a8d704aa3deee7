//! The catalogue: what a name stands for. There is no list beside the files, so every peer sees the same.
//!
//! | in the folder of a name | the name is |
//! |---|---|
//! | `_delta_log/` | a table |
//! | `_shoal_view.json` | a view or an external table |
//! | nothing, and the name itself is live | a source, a materialized view or a sink |
//! | none of these | plain files, if any |

pub(crate) mod dependent_views;
mod entry_lookup;
mod function_trust;
mod joint_reads;
mod kept_folders;
mod macros;
mod plain_folders;
mod private_changes;
pub(crate) mod scratch;
mod session_view;
pub(crate) mod uncommitted_files;
mod view;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::{Mutex, MutexGuard};
use shoal_delta::{DeltaLog, Snapshot, walk_folder};
use shoal_ports::{LiveStore, Planning, StoredFile, TableFile, TableStore};
use shoal_sql::{Session, TEMPORARY_SCHEMA, TableName};
use shoal_types::{Error, ErrorCode, Live, LiveKind, Result, is_remote_url};

pub use self::entry_lookup::{EntryFacts, EntryLookup};
pub(crate) use self::macros::macro_file;
use self::uncommitted_files::is_written_for_table;
pub(crate) use self::view::ViewDefinition;
use crate::state::Planner;

/// The file that makes a schema without tables visible.
pub(crate) const SCHEMA_FILE: &str = "_shoal_schema";

/// The folders that are looked into at the same time.
pub(crate) const LOOKUPS_AT_ONCE: usize = 16;

/// How many files are read to prove that their schema exists.
const PROBED_FILES_MAX: usize = 16;

/// The catalogue as one statement sees it: each name is looked up once, so a table has one version in it.
pub(crate) struct Catalog<'a> {
    pub planner: &'a Planner,
    pub planning: &'a Arc<dyn Planning>,
    pub(crate) store: Option<Arc<dyn TableStore>>,
    pub(crate) seen: Mutex<HashMap<String, Option<CatalogEntry>>>,
    pub(crate) seen_live: Mutex<HashMap<String, Option<Arc<Live>>>>,
    pub(crate) plain_folders: plain_folders::PlainFolders,
    pub(crate) read_tables: joint_reads::ReadTables,
    /// The views whose columns were found to mean what they did.
    pub(crate) checked_views: Mutex<HashSet<String>>,
    /// The statement changes it as it is planned.
    pub(crate) session: Option<Mutex<Session>>,
    pub(crate) planned_entries: Mutex<Vec<private_changes::PlannedEntry>>,
}

#[derive(Clone)]
pub(crate) enum CatalogEntry {
    Table(CatalogTable),
    View(Arc<ViewDefinition>, Box<StoredFile>),
    Live(Arc<Live>),
}

/// A Delta table at its latest version.
#[derive(Clone)]
pub(crate) struct CatalogTable {
    pub log: DeltaLog,
    pub snapshot: Arc<Snapshot>,
}

impl CatalogEntry {
    /// The word for it in messages and in `SHOW TABLES`.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Table(_) => "table",
            Self::View(view, _) if view.is_external => "external table",
            Self::View(..) => "view",
            Self::Live(live) if live.definition.kind == LiveKind::View => "materialized view",
            Self::Live(live) => live.definition.kind.as_str(),
        }
    }

    /// The words for it after DROP.
    pub(crate) fn keywords(&self) -> &'static str {
        match self {
            Self::View(view, _) if !view.is_external => "VIEW",
            Self::Table(_) | Self::View(..) => "TABLE",
            Self::Live(live) => live.definition.kind.keywords(),
        }
    }
}

impl<'a> Catalog<'a> {
    pub(crate) fn new(planner: &'a Planner, planning: &'a Arc<dyn Planning>) -> Self {
        let (seen, seen_live, plain_folders, read_tables, checked_views, planned_entries) = Default::default();
        Self {
            planner,
            planning,
            store: planning.table_store(),
            seen,
            seen_live,
            plain_folders,
            read_tables,
            checked_views,
            session: None,
            planned_entries,
        }
    }

    pub(crate) fn store(&self) -> Result<&Arc<dyn TableStore>> {
        self.store.as_ref().ok_or_else(|| Error::invalid("this peer keeps no tables", "it can only read files"))
    }

    /// Returns the log that a name stands for.
    pub(crate) fn log(&self, folder: &str) -> Result<DeltaLog> {
        self.stored_log(&self.home(folder)?)
    }

    /// Returns the log in a folder, whatever the session has made of its name.
    pub(crate) fn stored_log(&self, folder: &str) -> Result<DeltaLog> {
        Ok(DeltaLog::new(Arc::clone(self.store()?), folder))
    }

    pub(crate) fn live_store(&self) -> Result<Arc<dyn LiveStore>> {
        self.planning.live_store().ok_or_else(|| {
            let hint = "start a peer with shoal up, and send the statement there; for local files there is CREATE VIEW";
            Error::invalid("sources, materialized views and sinks need a mesh", hint)
        })
    }

    /// Returns the source, materialized view or sink of this name.
    pub(crate) async fn live(&self, name: &str) -> Result<Option<Arc<Live>>> {
        let store = self.planning.live_store().filter(|_| name.contains('/') && !is_remote_url(name));
        let Some(store) = store.filter(|_| !self.is_overridden(name)) else { return Ok(None) };
        let seen = || self.seen_live.lock();
        if let Some(live) = seen().get(name) {
            return Ok(live.clone());
        }
        let live = store.find(name).await?;
        Ok(seen().entry(name.to_owned()).or_insert(live).clone())
    }

    /// Returns what everybody finds in a folder, or under its name.
    pub(crate) async fn stored_entry(&self, folder: &str) -> Result<Option<CatalogEntry>> {
        if let Some(live) = self.live(folder).await? {
            return Ok(Some(CatalogEntry::Live(live)));
        }
        if self.store.is_none() {
            return Ok(None);
        }
        if let Some(entry) = self.seen().get(folder) {
            return Ok(entry.clone());
        }
        let log = self.stored_log(folder)?;
        let entry = match log.latest_settled(&self.planner.delta_snapshots).await? {
            Some(snapshot) => Some(CatalogEntry::Table(CatalogTable { log, snapshot })),
            // Views are not read from other stores: their writers must not decide what a query here reads.
            None if is_remote_url(folder) => None,
            None => self.view_entry(folder).await?,
        };
        Ok(self.seen().entry(folder.to_owned()).or_insert(entry).clone())
    }

    async fn view_entry(&self, folder: &str) -> Result<Option<CatalogEntry>> {
        let mut found = ViewDefinition::read(self.store()?, folder).await?;
        while let Some((view, file)) = found.as_ref().filter(|(view, _)| view.awaits_decision) {
            let id = view.created_by.as_deref().unwrap_or_default();
            Box::pin(self.stored_log(folder)?.await_decision(id, &self.planner.delta_snapshots)).await?;
            // A rollback removes the view before the mark.
            let again = ViewDefinition::read(self.store()?, folder).await?;
            if again.as_ref().is_some_and(|(_, again)| again.etag == file.etag) {
                break;
            }
            found = again;
        }
        Ok(found.map(|(view, file)| CatalogEntry::View(view.into(), file.into())))
    }

    fn seen(&self) -> MutexGuard<'_, HashMap<String, Option<CatalogEntry>>> {
        self.seen.lock()
    }

    /// Makes the next look-up of a folder see what the statement itself has done to it.
    pub(crate) fn forget(&self, folder: &str) {
        let home = self.find_home(folder);
        self.plain_folders.lock().remove(folder);
        let mut seen = self.seen();
        seen.remove(folder);
        if let Some(mut read) = self.read_tables.try_lock() {
            read.retain(|name, _| name != folder && Some(name) != home.as_ref());
        }
        home.and_then(|home| seen.remove(&home));
    }

    /// Returns the table or view that a statement names, or says why there is none.
    pub(crate) async fn require(&self, name: &TableName) -> Result<CatalogEntry> {
        if let Some(entry) = self.entry(&name.folder).await? {
            return Ok(entry);
        }
        if self.store.is_some() && self.log(&name.folder)?.is_half_dropped().await? {
            return Err(half_dropped(name));
        }
        Err(match self.has_plain_files(&name.folder).await? {
            true => Error::invalid(
                format!("{name} is plain files, and not a table that Shoal has written"),
                format!("make a table of them: CREATE TABLE schema.name AS FROM '{}'", name.folder),
            ),
            false => no_table(name),
        })
    }

    /// Like [`Catalog::require`], for a statement that a view cannot have.
    pub(crate) async fn table(&self, name: &TableName) -> Result<CatalogTable> {
        match self.require(name).await? {
            CatalogEntry::Table(table) => Ok(table),
            live @ CatalogEntry::Live(_) => Err(Error::invalid(
                format!("the {} {name} is no table, and has no such statement", live.kind()),
                "a source has INSERT INTO and ALTER SOURCE, and with a PRIMARY KEY also UPDATE and DELETE; \
                 its views follow by themselves",
            )),
            view @ CatalogEntry::View(..) => Err(Error::invalid(
                format!("the {} {name} has no rows or versions of its own", view.kind()),
                format!("see what it reads with: SHOW CREATE TABLE {name}"),
            )),
        }
    }

    /// Whether a folder has visible files, or is a file. Those that a failed write has left do not count.
    pub(crate) async fn has_plain_files(&self, folder: &str) -> Result<bool> {
        if self.is_overridden(folder) {
            return Ok(false);
        }
        // The mesh also finds `orders.csv` by the name `orders`.
        let is_beside = |name: &str| name.strip_prefix(folder).is_some_and(|ending| ending.starts_with('.'));
        match self.planning.resolve(folder.to_owned()).await {
            Ok(files) => Ok(files.iter().any(|file| !is_written_for_table(&file.name) && !is_beside(&file.name))),
            Err(Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns the visible folders in `folder`; for the empty name these are the schemas.
    pub(crate) async fn folders(&self, folder: &str) -> Result<Vec<String>> {
        let Some(store) = &self.store else { return Ok(Vec::new()) };
        let mut names = self.session_names_in(folder);
        if !self.is_temporary_schema(folder) {
            let is_schema = !folder.is_empty() && !folder.contains('/');
            let is_shown =
                |name: &String| !TableFile::is_hidden(name) || is_schema && !shoal_sql::is_reserved_name(name);
            names.extend(store.folders(folder).await?.into_iter().filter(is_shown));
        }
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// Whether a schema exists. If the schemas cannot be listed, one readable file in it proves that.
    pub(crate) async fn has_schema(&self, schema: &str) -> Result<bool> {
        let cause = match self.folders("").await {
            Err(cause @ Error::NoQuorum { .. }) if !schema.contains('/') && !TableFile::is_hidden(schema) => cause,
            schemas => return Ok(schemas?.iter().any(|name| name == schema)),
        };
        let store = self.store()?;
        let names = store.survey(schema, None).await?.unwrap_or_default();
        for name in names.iter().take(PROBED_FILES_MAX) {
            if matches!(store.find(name).await, Ok(Some(_))) {
                return Ok(true);
            }
        }
        Err(cause)
    }

    pub(crate) fn is_temporary_schema(&self, folder: &str) -> bool {
        self.session.is_some() && folder == TEMPORARY_SCHEMA
    }

    /// Whether CREATE SCHEMA has made a schema, which then exists without tables.
    pub(crate) async fn is_schema_created(&self, schema: &str) -> Result<bool> {
        match self.with_transaction(|it| it.changes.schemas.get(schema).copied()).flatten() {
            Some(is_created) => Ok(is_created),
            None => Ok(self.store()?.find(&format!("{schema}/{SCHEMA_FILE}")).await?.is_some()),
        }
    }

    /// Returns the last parts of the live names directly in a folder.
    async fn live_names(&self, folder: &str) -> Result<Vec<String>> {
        let has_none = folder.is_empty() || is_remote_url(folder) || self.is_temporary_schema(folder);
        if has_none || self.planning.live_store().is_none() {
            return Ok(Vec::new());
        }
        let mut names = Vec::new();
        let mut note = |StoredFile { file, .. }: StoredFile| {
            if file.manifest().is_some_and(|manifest| manifest.live_kind().is_some()) {
                names.extend(file.name.rsplit('/').next().map(str::to_owned));
            }
        };
        walk_folder(&**self.store()?, folder, None, &|_| true, &mut note).await?;
        Ok(names)
    }

    /// Returns the tables and views directly in a folder, by the last part of their names. One that cannot be read
    /// is left out, so that it does not hide the others.
    pub(crate) async fn entries_in(&self, folder: &str) -> Result<Vec<(String, CatalogEntry)>> {
        let look_up = async |name: String| {
            let whole = if folder.is_empty() { name.clone() } else { format!("{folder}/{name}") };
            match self.listed_entry(&whole).await {
                Ok(entry) => Ok(entry.map(|entry| (name, entry))),
                Err(error @ (Error::Invalid { .. } | Error::BadData { .. } | Error::Forbidden { .. })) => {
                    tracing::info!(%error, folder = whole, "a table is not listed");
                    Ok(None)
                }
                Err(error) => Err(error),
            }
        };
        let mut names = match self.folders(folder).await {
            // A local folder that may not be read.
            Err(Error::Invalid { .. }) => Vec::new(),
            names => names?,
        };
        names.extend(self.live_names(folder).await?);
        names.sort();
        names.dedup();
        let lookups: Vec<_> = names.into_iter().map(look_up).collect();
        let found: Vec<_> = stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }
}

/// The error for a table whose drop or undrop is under way, or was interrupted.
pub(crate) fn half_dropped(name: &TableName) -> Error {
    let sql = name.as_sql();
    Error::not_found(
        format!("there is no table {name}: it is being dropped or undropped, or renamed"),
        format!(
            "if that was interrupted, finish it with DROP TABLE {sql} or UNDROP TABLE {sql}; \
             a rename is finished when a key that may write both names reads one"
        ),
    )
    .with_code(ErrorCode::UndefinedTable)
}

pub(crate) fn no_table(name: &TableName) -> Error {
    Error::not_found(format!("there is no table {name}"), "see what there is with: SHOW TABLES")
        .with_code(ErrorCode::UndefinedTable)
}
