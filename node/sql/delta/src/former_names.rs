//! Records where a table was before its renames, so that a purge finds what it has left there.
//!
//! The commit of a rename names the old folder. Before that entry is deleted, its record is copied to a file of the
//! log. See "Purging" in `docs/design/upkeep.md`.

use std::collections::BTreeSet;

use futures::TryStreamExt;
use serde::{Deserialize, Serialize};
use serde_json::json;
use shoal_ports::{StoredFile, TableStore};
use shoal_types::Result;

use crate::log::{LOG_FOLDER, LogListing, VersionEntry};
use crate::rename::RENAME_OPERATION;
use crate::{DeltaLog, DroppedTable, Transaction};

/// The file of the log with the records of deleted entries. Other engines ignore it, like the next.
const FORMER_NAMES_FILE: &str = "_shoal_former_names";

/// The file that marks a log with versions of tables that have another name now. It holds an id, and a purge deletes it.
const HISTORY_MARK_FILE: &str = "_shoal_shared_history";

/// The parameter of a commit that copies a table as part of a rename.
const PARAMETER: &str = "formerNames";

/// A folder that a table has had.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FormerName {
    pub folder: String,
    pub leftover: Leftover,
}

/// What a rename has left of a table, apart from the former versions of deleted files.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
pub enum Leftover {
    /// The table has moved with its history.
    Nothing,
    /// The table was copied, and the drop with this id has put the original into the trash.
    Dropped(String),
    /// The table was copied, and another took its name. Its history stays in the log that has this mark.
    History(String),
}

impl Transaction {
    /// Records where the rows of this commit come from.
    pub fn record_former_names(&mut self, names: &BTreeSet<FormerName>) {
        self.parameters.insert(PARAMETER.into(), json!(names).to_string());
    }
}

impl DroppedTable {
    /// See [`DeltaLog::history_mark`].
    pub async fn history_mark(&self) -> Result<Option<String>> {
        read_mark(self.entry.store(), &self.entry.name_for(&format!("{LOG_FOLDER}/{HISTORY_MARK_FILE}"))).await
    }
}

impl DeltaLog {
    /// Returns the names under which the table may have left something since its last purge.
    pub async fn former_names(&self) -> Result<BTreeSet<FormerName>> {
        // The entries come first, since a cleanup writes the file before it deletes them.
        let mut names = self.former_names_in(&self.list().await?).await?;
        names.extend(self.saved_former_names().await?);
        Ok(names)
    }

    /// Copies the records of entries that are about to be deleted.
    pub(crate) async fn save_former_names(&self, deleted: &LogListing) -> Result<()> {
        let mut names = self.former_names_in(deleted).await?;
        if names.is_empty() {
            return Ok(());
        }
        names.extend(self.saved_former_names().await?);
        self.store.replace(&self.log_file(FORMER_NAMES_FILE), json!(names).to_string().into()).await
    }

    /// Deletes the records of deleted entries. Call it when nothing is left under those names.
    pub async fn forget_former_names(&self) -> Result<()> {
        match self.store.find(&self.log_file(FORMER_NAMES_FILE)).await? {
            Some(file) => self.store.remove(&file).await,
            None => Ok(()),
        }
    }

    /// Gives the log the mark `id`, unless it has one. Returns its mark.
    pub async fn mark_history(&self, id: &str) -> Result<String> {
        self.store.create(&self.log_file(HISTORY_MARK_FILE), id.to_owned().into()).await?;
        Ok(self.history_mark().await?.unwrap_or_else(|| id.to_owned()))
    }

    /// Returns the mark of a log that has versions of a renamed table.
    pub async fn history_mark(&self) -> Result<Option<String>> {
        read_mark(&*self.store, &self.log_file(HISTORY_MARK_FILE)).await
    }

    /// The file of the mark in a listing of the log.
    pub(crate) fn history_mark_in<'a>(&self, listing: &'a LogListing) -> Option<&'a StoredFile> {
        let name = self.log_file(HISTORY_MARK_FILE);
        listing.files.iter().rfind(|file| file.file.name == name)
    }

    async fn former_names_in(&self, listing: &LogListing) -> Result<BTreeSet<FormerName>> {
        self.read_entries(listing).map_ok(|entry| recorded_names(&entry)).try_concat().await.map(BTreeSet::from_iter)
    }

    async fn saved_former_names(&self) -> Result<Vec<FormerName>> {
        let Some(file) = self.store.find(&self.log_file(FORMER_NAMES_FILE)).await? else { return Ok(Vec::new()) };
        let names = serde_json::from_slice(&self.store.read(&file).await?);
        names.map_err(|error| self.damaged(format!("{FORMER_NAMES_FILE}: {error}")))
    }

    fn log_file(&self, name: &str) -> String {
        self.name_of(&format!("{LOG_FOLDER}/{name}"))
    }
}

async fn read_mark(store: &dyn TableStore, name: &str) -> Result<Option<String>> {
    let Some(file) = store.find(name).await? else { return Ok(None) };
    Ok(Some(String::from_utf8_lossy(&store.read(&file).await?).into_owned()))
}

fn recorded_names(entry: &VersionEntry) -> Vec<FormerName> {
    let info = &entry.actions.info.0;
    let parameter = |key: &str| info["operationParameters"][key].as_str();
    match parameter("from").filter(|_| info["operation"] == RENAME_OPERATION) {
        Some(folder) => vec![FormerName { folder: folder.to_owned(), leftover: Leftover::Nothing }],
        None => parameter(PARAMETER).and_then(|names| serde_json::from_str(names).ok()).unwrap_or_default(),
    }
}
