//! Finds the files in a table's folder that no version needs any more.

use std::collections::{HashMap, HashSet};
use std::pin::pin;

use futures::TryStreamExt;
use shoal_ports::{STAGING_FOLDER, StoredFile, TableFile};
use shoal_types::Result;

use crate::actions::{Actions, DeletionVector};
use crate::log::{LOG_FOLDER, LogListing};
use crate::{DeltaLog, Snapshot};

impl DeltaLog {
    /// The data and deletion vector files that neither `snapshot` nor a later version uses, and
    /// that were removed at least `retain_ms` ago. A file that was never committed counts from
    /// when it was written. Hidden files, except staged ones, and those of nested tables are never among them.
    pub async fn unreferenced_files(
        &self,
        snapshot: &Snapshot,
        retain_ms: u64,
        now_ms: u64,
    ) -> Result<Vec<StoredFile>> {
        let stored = self.store.list(self.folder(), None).await?;
        let mentioned = self.mentioned_files(&self.list().await?, snapshot.version).await?;
        let mut used = HashSet::new();
        for file in &snapshot.files {
            used.extend(self.paths(&file.uri, file.deletion_vector.as_ref()));
        }
        let mut version = snapshot.version + 1;
        while let Some(later) = self.find_entry(version).await? {
            for file in &later.actions.added {
                used.extend(self.paths(&file.path, file.deletion_vector.as_ref()));
            }
            version += 1;
        }
        if !self.exists(&snapshot.anchor).await? {
            return Ok(Vec::new());
        }
        let is_expired = |file: &&StoredFile| {
            let path = self.path_of(file);
            let since_ms = match mentioned.get(path) {
                Some(removed_ms) => removed_ms.unwrap_or(file.modified_ms),
                None if is_named_like_data(path, "") => file.modified_ms,
                None => return false,
            };
            let is_hidden = path.split('/').any(TableFile::is_hidden) && !is_staged(path);
            !is_hidden && !used.contains(path) && now_ms.saturating_sub(since_ms) >= retain_ms
        };
        Ok(self.outside_nested_tables(&stored).into_iter().filter(is_expired).cloned().collect())
    }

    /// The path of every file that the log mentions, with the time of its last removal.
    pub(crate) async fn mentioned_files(
        &self,
        listing: &LogListing,
        version: u64,
    ) -> Result<HashMap<String, Option<u64>>> {
        let mut mentioned = HashMap::<String, Option<u64>>::new();
        let mut note = |actions: Actions| {
            for file in actions.files() {
                for path in self.paths(&file.path, file.deletion_vector.as_ref()) {
                    let removed_ms = mentioned.entry(path).or_default();
                    *removed_ms = (*removed_ms).max(file.deletion_timestamp.and_then(|ms| ms.try_into().ok()));
                }
            }
        };
        // A checkpoint forgets old removals, and old entries may have been cleaned up.
        note(self.file_actions(listing, version).await?);
        let mut entries = pin!(self.read_entries(listing));
        while let Some(entry) = entries.try_next().await? {
            note(entry.actions);
        }
        Ok(mentioned)
    }

    /// Leaves out the files of other tables whose folders lie within this one.
    pub(crate) fn outside_nested_tables<'a>(&self, stored: &'a [StoredFile]) -> Vec<&'a StoredFile> {
        let log = format!("/{LOG_FOLDER}/");
        let nested: HashSet<_> =
            stored.iter().filter_map(|file| Some(self.path_of(file).split_once(&log)?.0)).collect();
        let is_nested = |path: &str| path.match_indices('/').any(|(at, _)| nested.contains(&path[..at]));
        stored.iter().filter(|file| !is_nested(self.path_of(file))).collect()
    }

    /// The paths within the folder of a data file and of its deletion vector.
    fn paths(&self, uri: &str, vector: Option<&DeletionVector>) -> Vec<String> {
        let vector = vector.and_then(DeletionVector::uri);
        [Some(uri), vector.as_deref()].into_iter().flatten().filter_map(|uri| self.decode_path(uri).ok()).collect()
    }
}

/// Whether a file may be left from a failed write: it lies in the table's folder or in a
/// partition's, and is a deletion vector or a Parquet file whose name begins with `prefix`; or it is staged.
pub(crate) fn is_named_like_data(path: &str, prefix: &str) -> bool {
    if is_staged(path) {
        return true;
    }
    let mut parts = path.rsplit('/');
    let name = parts.next().unwrap_or_default();
    let is_vector = name.starts_with("deletion_vector_") && name.ends_with(".bin");
    (is_vector || name.starts_with(prefix) && name.ends_with(".parquet")) && parts.all(|folder| folder.contains('='))
}

fn is_staged(path: &str) -> bool {
    path.split_once('/').is_some_and(|(folder, _)| folder == STAGING_FOLDER)
}
