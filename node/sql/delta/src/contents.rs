//! Tells the files of a table from others in its folder. `VACUUM` and `DROP` delete only what passes here.

use std::collections::{HashMap, HashSet};

use futures::TryStreamExt;
use shoal_ports::{STAGING_FOLDER, StoredFile, TableSource};
use shoal_types::{Error, Result};

use crate::DeltaLog;
use crate::actions::Actions;
use crate::log::{LOG_FOLDER, LogListing};

/// The folder of the change data feed, within the table's.
pub const CHANGE_DATA_FOLDER: &str = "_change_data";

impl DeltaLog {
    /// The path of every file that the log mentions, with the time of its last removal.
    pub(crate) async fn mentioned_files(
        &self,
        listing: &LogListing,
        version: u64,
    ) -> Result<HashMap<String, Option<u64>>> {
        let mut mentioned = HashMap::<String, Option<u64>>::new();
        let mut note = |actions: Actions, committed_ms: Option<i64>| {
            let removed = actions.removed.iter().map(|file| (file, file.deletion_timestamp.or(committed_ms)));
            for (file, ms) in actions.added.iter().map(|file| (file, None)).chain(removed) {
                for path in self.paths(&file.path, file.deletion_vector.as_ref()).unwrap_or_default() {
                    let removed_ms = mentioned.entry(path).or_default();
                    *removed_ms = (*removed_ms).max(ms.and_then(|ms| ms.try_into().ok()));
                }
            }
        };
        // A checkpoint forgets old removals, and old entries may have been cleaned up.
        note(self.file_actions(listing, version).await?, None);
        let mut entries = self.read_entries(listing);
        while let Some(entry) = entries.try_next().await? {
            let committed_ms = entry.timestamp_ms();
            note(entry.actions, Some(committed_ms));
        }
        Ok(mentioned)
    }

    /// Leaves out the streams, and the files of other tables, that lie within this table's folder.
    pub(crate) fn without_nested<'a>(&self, stored: &'a [StoredFile]) -> Vec<&'a StoredFile> {
        let is_stream = |file: &StoredFile| file.file.manifest().is_some_and(|it| it.live_kind().is_some());
        let owner = |file: &'a StoredFile| {
            let path = self.path_of(file);
            let delta = || path.split_once("/_delta_log/").map(|(folder, _)| folder);
            if is_stream(file) { Some(path) } else { delta().or_else(|| foreign_table_of(path)) }
        };
        let nested: HashSet<_> = stored.iter().filter_map(owner).collect();
        let is_nested =
            |path: &str| nested.contains(path) || path.match_indices('/').any(|(at, _)| nested.contains(&path[..at]));
        stored.iter().filter(|file| !is_nested(self.path_of(file))).collect()
    }

    /// Whether the table's folder may be a partition of another table, whose files would look like orphans here.
    pub(crate) async fn may_be_partition(&self) -> Result<bool> {
        let mut inner = self.clone();
        while let Some((parent, _)) = inner.parent_and_name().filter(|(_, name)| name.contains('=')) {
            inner = Self::new(self.store.clone(), if parent.is_empty() { "." } else { parent });
            match inner.list().await {
                Ok(listing) if listing.files.is_empty() => {}
                Ok(_) | Err(Error::Forbidden { .. }) => return Ok(true),
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }

    /// The unpublished files of each write to a local table. They wait beside it, in `.NAME.JOB.partial/`.
    pub(crate) async fn local_writes(&self, stored: &[StoredFile]) -> Result<Vec<Vec<StoredFile>>> {
        let is_local = stored.first().is_some_and(|it| matches!(it.file.source, TableSource::Local { .. }));
        let Some((parent, name)) = self.parent_and_name().filter(|_| is_local) else { return Ok(Vec::new()) };
        let (prefix, mut writes) = (format!(".{name}."), Vec::new());
        // Nothing was written to a folder that may not be read.
        for folder in self.store.folders(parent).await.unwrap_or_default() {
            let job = folder.strip_prefix(&prefix).and_then(|rest| rest.strip_suffix(".partial"));
            if job.is_some_and(|job| !job.contains('.')) {
                writes.push(self.store.list(&format!("{parent}{folder}"), None).await?);
            }
        }
        Ok(writes)
    }
}

/// The folder of the Iceberg or Hudi table whose metadata has this path. It is empty for the folder itself.
pub(crate) fn foreign_table_of(path: &str) -> Option<&str> {
    let (folder, name) = path.rsplit_once('/')?;
    let table = match path.split_once(".hoodie/") {
        Some((table, _)) => table,
        None => folder.strip_suffix("metadata").filter(|_| name.contains(".metadata.json"))?,
    };
    if table.is_empty() { Some(table) } else { table.strip_suffix('/') }
}

/// Whether a file may be left from a failed write: it lies in the table's folder or in a
/// partition's, and is a deletion vector or a Parquet file whose name begins with `prefix`.
pub(crate) fn is_named_like_data(path: &str, prefix: &str) -> bool {
    let mut parts = path.rsplit('/');
    let name = parts.next().unwrap_or_default();
    let is_vector = name.starts_with("deletion_vector_") && name.ends_with(".bin");
    (is_vector || name.starts_with(prefix) && name.ends_with(".parquet")) && parts.all(|folder| folder.contains('='))
}

/// Whether a write keeps the file until it is published. At a mount point, a local one does so in `.JOB.partial/`.
pub(crate) fn is_staged(path: &str) -> bool {
    let job = path.split_once('/').and_then(|(first, _)| first.strip_prefix('.')?.strip_suffix(".partial"));
    is_within(path, STAGING_FOLDER) || job.is_some_and(|job| !job.contains('.'))
}

pub(crate) fn is_change_data(path: &str) -> bool {
    is_within(path, CHANGE_DATA_FOLDER)
}

pub(crate) fn is_in_log(path: &str) -> bool {
    is_within(path, LOG_FOLDER)
}

fn is_within(path: &str, folder: &str) -> bool {
    path.split_once('/').is_some_and(|(first, _)| first == folder)
}
