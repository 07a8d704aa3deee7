//! What the log contributes to the check of keys. The engine reads the rows.

use std::collections::HashSet;

use futures::future::BoxFuture;
use shoal_types::{Error, Result};

use crate::data_file::uri_of;
use crate::{DataFile, DeltaLog, NewFile, Snapshot, TableMetadata, Transaction};

/// The key of a `commitInfo` that says that the table's keys were valid after the commit.
pub(crate) const KEYS_ARE_VALID: &str = "shoalKeysAreValid";
/// How many entries are searched for that mark. Without it, the whole table is checked.
const SEARCHED_ENTRIES_MAX: usize = 256;

/// Runs after a commit has seen the end of the log, and before it writes its entry. An error cancels the commit.
pub type CommitCheck<'a> = dyn Fn() -> BoxFuture<'a, Result<()>> + Send + Sync + 'a;

/// The result of checking a transaction against the keys of its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyVerdict {
    /// All rows of the table obey the keys.
    Valid,
    /// The transaction adds no key. The rows of another engine have not been checked.
    Unverified,
}

impl Transaction {
    /// Whether its table has keys, before or after it.
    pub fn involves_keys(&self) -> bool {
        let has_keys = self.read.as_ref().is_some_and(|read| read.has_keys)
            || self.metadata.as_ref().is_some_and(TableMetadata::has_keys);
        has_keys && !self.drops_table
    }

    /// The version that it changes; `None` if it creates the table.
    pub fn read_version(&self) -> Option<u64> {
        self.read.as_ref().map(|read| read.version)
    }

    /// Whether a snapshot is of the table that it changes.
    pub fn has_read(&self, snapshot: &Snapshot) -> bool {
        self.read.as_ref().is_some_and(|read| read.table_id == snapshot.metadata.id)
    }

    /// Returns the files that a table with `files` has after the transaction.
    pub fn files_after(&self, files: &[DataFile], added: &[DataFile]) -> Vec<DataFile> {
        let new = self.restored.iter().chain(added);
        let replaced: HashSet<_> = self.removed.iter().chain(new.clone()).map(|file| &file.path).collect();
        files.iter().filter(|file| !replaced.contains(&file.path)).chain(new).cloned().collect()
    }

    /// Fails for a change of a table with keys that has no verdict. So no writer can bypass the check.
    pub(crate) fn require_verdict(&self, added: &[NewFile]) -> Result<()> {
        let is_empty =
            added.is_empty() && self.removed.is_empty() && self.restored.is_empty() && self.metadata.is_none();
        match self.key_verdict {
            None if self.involves_keys() && !is_empty => Err(Error::bug("a commit has skipped the check of its keys")),
            _ => Ok(()),
        }
    }
}

impl DataFile {
    /// Describes a file that is about to be committed.
    pub fn of_new(file: &NewFile) -> Self {
        let statistics: serde_json::Value = file.statistics.parse().unwrap_or_default();
        Self {
            path: file.path.clone(),
            bytes: file.bytes,
            partition_values: file.partition_values.clone(),
            live_rows: statistics["numRecords"].as_u64(),
            statistics: Some(file.statistics.as_str().into()),
            uri: uri_of(&file.path),
            modified_ms: 0,
            deletion_vector: None,
        }
    }

    /// Identifies its rows: by its path, and by its deletion vector.
    pub fn rows_id(&self) -> String {
        format!("{}\0{:?}", self.path, self.deletion_vector)
    }
}

impl DeltaLog {
    /// Whether the keys are known to be valid at a version. They are not after a writer that ignores keys.
    pub async fn has_valid_keys(&self, version: u64) -> Result<bool> {
        // The latest mark is about the version that its commit has read, so the entries since then count too.
        let mut first_unseen = None;
        for version in (0..=version).rev().take(SEARCHED_ENTRIES_MAX) {
            let Some(entry) = self.find_entry(version).await? else { break };
            let actions = &entry.actions;
            if actions.info.0[KEYS_ARE_VALID] == true {
                first_unseen.get_or_insert(actions.info.0["readVersion"].as_u64().map_or(version, |read| read + 1));
            } else if !actions.added.is_empty() || actions.changes_metadata || actions.protocol.is_some() {
                break;
            }
            if first_unseen.is_some_and(|first| version <= first) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the files with new rows that other commits have added from a version on, and the next version.
    ///
    /// It stops at the transaction's own entry, and at a change of the definition or of the files that the transaction
    /// removes. Those are conflicts anyway.
    pub async fn files_of_winners(&self, transaction: &Transaction, mut version: u64) -> Result<(Vec<DataFile>, u64)> {
        let mut files = Vec::new();
        while let Some(entry) = self.find_entry(version).await?
            && entry.actions.info.transaction_id() != Some(&transaction.id)
            && !entry.actions.changes_metadata
            && !transaction.removes_same_file(self, &entry.actions)
        {
            for add in entry.actions.added.into_iter().filter(|add| add.data_change != Some(false)) {
                files.push(self.data_file(add)?);
            }
            version += 1;
        }
        Ok((files, version))
    }
}
