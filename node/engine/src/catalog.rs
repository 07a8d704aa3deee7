//! The catalogue: what a name stands for. There is no list beside the files, so every peer sees the same.
//!
//! | in the folder of a name | the name is |
//! |---|---|
//! | `_delta_log/` | a table |
//! | `_shoal_view.json` | a view or an external table |
//! | neither | plain files, if any |

mod information_schema;
mod view;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use futures::{StreamExt, TryStreamExt, stream};
use shoal_delta::{DeltaLog, Snapshot};
use shoal_ports::{Planning, StoredFile, TableFile, TableStore};
use shoal_sql::{INFORMATION_SCHEMA, TableName, ViewBody};
use shoal_types::{Error, Result, is_remote_url};

pub(crate) use self::view::ViewDefinition;
use crate::planner::Planner;

/// The file that makes a schema without tables visible.
pub(crate) const SCHEMA_FILE: &str = "_shoal_schema";

/// The folders that are looked into at the same time.
const LOOKUPS_AT_ONCE: usize = 16;

/// The catalogue as one statement sees it: each name is looked up once, so a table has one version in it.
pub(crate) struct Catalog<'a> {
    pub planner: &'a Planner,
    pub planning: &'a Arc<dyn Planning>,
    store: Option<Arc<dyn TableStore>>,
    seen: Mutex<HashMap<String, Option<Entry>>>,
}

#[derive(Clone)]
pub(crate) enum Entry {
    Table(Table),
    View(Arc<ViewDefinition>, Box<StoredFile>),
}

/// A Delta table at its latest version.
#[derive(Clone)]
pub(crate) struct Table {
    pub log: DeltaLog,
    pub snapshot: Arc<Snapshot>,
}

impl Entry {
    /// The word for it in messages and in `SHOW TABLES`.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Table(_) => "table",
            Self::View(view, _) if view.is_external => "external table",
            Self::View(..) => "view",
        }
    }
}

impl<'a> Catalog<'a> {
    pub(crate) fn new(planner: &'a Planner, planning: &'a Arc<dyn Planning>) -> Self {
        Self { planner, planning, store: planning.table_store(), seen: Mutex::default() }
    }

    pub(crate) fn store(&self) -> Result<&Arc<dyn TableStore>> {
        self.store.as_ref().ok_or_else(|| Error::invalid("this peer keeps no tables", "it can only read files"))
    }

    pub(crate) fn log(&self, folder: &str) -> Result<DeltaLog> {
        Ok(DeltaLog::new(Arc::clone(self.store()?), folder))
    }

    /// Returns the table or view in a folder.
    pub(crate) async fn entry(&self, folder: &str) -> Result<Option<Entry>> {
        let Some(store) = &self.store else { return Ok(None) };
        let seen = || self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(entry) = seen().get(folder) {
            return Ok(entry.clone());
        }
        let log = self.log(folder)?;
        let entry = match log.latest(&self.planner.delta_snapshots).await? {
            Some(snapshot) => Some(Entry::Table(Table { log, snapshot })),
            // Views are not read from other stores: their writers must not decide what a query here reads.
            None if is_remote_url(folder) => None,
            None => {
                ViewDefinition::read(store, folder).await?.map(|(view, file)| Entry::View(view.into(), file.into()))
            }
        };
        Ok(seen().entry(folder.to_owned()).or_insert(entry).clone())
    }

    /// Returns the table or view that a statement names, or says why there is none.
    pub(crate) async fn require(&self, name: &TableName) -> Result<Entry> {
        if let Some(entry) = self.entry(&name.folder).await? {
            return Ok(entry);
        }
        Err(match self.has_plain_files(&name.folder).await? {
            true => Error::invalid(
                format!("{name} is plain files, and not a table that Shoal has written"),
                format!("make a table of them: CREATE TABLE schema.name AS FROM '{}'", name.folder),
            ),
            false => Error::not_found(format!("there is no table {name}"), "see what there is with: SHOW TABLES"),
        })
    }

    /// Like [`Catalog::require`], for a statement that a view cannot have.
    pub(crate) async fn table(&self, name: &TableName) -> Result<Table> {
        match self.require(name).await? {
            Entry::Table(table) => Ok(table),
            view @ Entry::View(..) => Err(Error::invalid(
                format!("the {} {name} has no rows or versions of its own", view.kind()),
                format!("see what it reads with: SHOW CREATE TABLE {name}"),
            )),
        }
    }

    /// Whether a folder has visible files, or is a file. Those that a failed write has left do not count.
    pub(crate) async fn has_plain_files(&self, folder: &str) -> Result<bool> {
        let is_left_over = |name: &str| {
            let parts: Vec<&str> = name.rsplit('/').next().unwrap_or_default().split('-').collect();
            matches!(parts[..], ["part", _, _, id, _] if id.len() == 32) && name.ends_with(".parquet")
        };
        // The mesh also finds `orders.csv` by the name `orders`.
        let is_beside = |name: &str| name.strip_prefix(folder).is_some_and(|ending| ending.starts_with('.'));
        match self.planning.resolve(folder.to_owned()).await {
            Ok(files) => Ok(files.iter().any(|file| !is_left_over(&file.name) && !is_beside(&file.name))),
            Err(Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns what a name stands for if it is a view.
    pub(crate) async fn view_body(&self, folder: &str) -> Result<Option<ViewBody>> {
        if let Some((INFORMATION_SCHEMA, table)) = folder.split_once('/') {
            return Box::pin(information_schema::rows(self, table)).await.map(Some);
        }
        Ok(match self.entry(folder).await? {
            Some(Entry::View(view, _)) => Some(ViewBody::Definition(view.statement.clone())),
            Some(Entry::Table(_)) | None => None,
        })
    }

    /// Returns the visible folders in `folder`; for the empty name these are the schemas.
    pub(crate) async fn folders(&self, folder: &str) -> Result<Vec<String>> {
        let Some(store) = &self.store else { return Ok(Vec::new()) };
        Ok(store.folders(folder).await?.into_iter().filter(|name| !TableFile::is_hidden(name)).collect())
    }

    /// Returns the tables and views directly in a folder, by the last part of their names. One that cannot be read
    /// is left out, so that it does not hide the others.
    pub(crate) async fn entries_in(&self, folder: &str) -> Result<Vec<(String, Entry)>> {
        let look_up = async |name: String| {
            let whole = if folder.is_empty() { name.clone() } else { format!("{folder}/{name}") };
            match self.entry(&whole).await {
                Ok(entry) => Ok(entry.map(|entry| (name, entry))),
                Err(error @ (Error::Invalid { .. } | Error::BadData { .. })) => {
                    tracing::info!(%error, folder = whole, "a table is not listed");
                    Ok(None)
                }
                Err(error) => Err(error),
            }
        };
        let names = match self.folders(folder).await {
            // A local folder that may not be read.
            Err(Error::Invalid { .. }) => Vec::new(),
            names => names?,
        };
        let lookups: Vec<_> = names.into_iter().map(look_up).collect();
        let found: Vec<_> = stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }
}
