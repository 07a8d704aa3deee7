//! A table at one version.

use std::any::Any;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use shoal_ports::StoredFile;
use shoal_types::{Error, Result};

use crate::log::{LogAnchor, VersionEntry};
use crate::protocol::Protocol;
use crate::undecided::NewName;
use crate::{ColumnMapping, DataFile, DeltaLog, TableMetadata};

/// How many places of removed files are remembered, beyond one for each live file.
const STALE_LOCATIONS_MAX: usize = 256;

/// A table at one version: its columns and its data files.
#[derive(Debug, Clone)]
pub struct Snapshot {
    pub version: u64,
    pub metadata: TableMetadata,
    /// Sorted by modification time and path, which is the order of insertion.
    pub files: Vec<DataFile>,
    /// When this version was committed, in ms since the epoch.
    pub timestamp_ms: i64,
    pub(crate) protocol: Protocol,
    pub(crate) anchor: LogAnchor,
    /// The hash of the anchor, if that is an entry in a local file.
    pub(crate) local_hash: Option<blake3::Hash>,
    /// The data files found in the store so far, by path; later versions share them. `None` for
    /// an old version, whose files `VACUUM` may delete at any time.
    pub(crate) located: Option<Arc<Mutex<HashMap<String, StoredFile>>>>,
    /// How many of its last entries belong to an intent. They change nothing.
    pub(crate) open_entries: u64,
    pub(crate) new_name: Option<Arc<NewName>>,
    folder: String,
    file_index: FileIndexSlot,
}

/// Holds a reader's index of the files. A clone is empty, since a snapshot is cloned to be changed.
#[derive(Debug, Default)]
struct FileIndexSlot(OnceLock<Arc<dyn Any + Send + Sync>>);

impl Clone for FileIndexSlot {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl Snapshot {
    pub(crate) fn new(
        folder: &str,
        (version, anchor, timestamp_ms): (u64, LogAnchor, i64),
        protocol: Protocol,
        metadata: TableMetadata,
        files: Vec<DataFile>,
    ) -> Self {
        let (located, folder, file_index) = (Some(Arc::default()), folder.to_owned(), FileIndexSlot::default());
        let mut snapshot = Self {
            version,
            metadata,
            files,
            timestamp_ms,
            protocol,
            anchor,
            local_hash: None,
            located,
            open_entries: 0,
            new_name: None,
            folder,
            file_index,
        };
        snapshot.sort_files();
        snapshot
    }

    /// The version from which a commit goes on: this one, or that before the intent with which it ends.
    pub fn settled_version(&self) -> u64 {
        self.version.saturating_sub(self.open_entries)
    }

    /// Fails, with the feature's name, if a write would break a rule of the table.
    pub fn check_writable(&self, removes_rows: bool) -> Result<()> {
        match self.protocol.obstacle_to_writing(&self.metadata, removes_rows)? {
            None => Ok(()),
            Some(why) => Err(Error::invalid(
                format!("Shoal cannot make this change to the Delta table '{}': {why}", self.folder),
                "copy it to a new name, by CREATE TABLE … AS SELECT; or change it with an engine that can, unless it is append-only",
            )),
        }
    }

    /// How the table's columns are found in its data files.
    pub fn column_mapping(&self) -> Result<ColumnMapping> {
        self.protocol.column_mapping(&self.metadata)
    }

    /// The index of the files that a reader has [kept](Self::keep_file_index) here.
    pub fn file_index<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        Arc::clone(self.file_index.0.get()?).downcast().ok()
    }

    /// Keeps an index of the files for as long as this version is cached. The first one stays.
    pub fn keep_file_index<T: Any + Send + Sync>(&self, index: Arc<T>) {
        self.file_index.0.get_or_init(|| index);
    }

    /// Applies the entries that follow this version. They change neither metadata nor protocol.
    pub(crate) fn advance(&self, log: &DeltaLog, entries: Vec<VersionEntry>) -> Result<Self> {
        let mut next = self.clone();
        // The last action on a file decides.
        let (mut added, mut replaced) = (HashMap::new(), HashSet::new());
        for entry in entries {
            (next.version, next.timestamp_ms) = (entry.version, entry.timestamp_ms());
            (next.anchor, next.local_hash) = (LogAnchor::of(&entry.file), entry.local_hash);
            (next.open_entries, next.new_name) = (entry.actions.info.open_entries(), None);
            for remove in entry.actions.removed {
                let key = (log.decode_path(&remove.path)?, remove.deletion_vector);
                added.remove(&key);
                replaced.insert(key);
            }
            for add in entry.actions.added {
                let file = log.data_file(add)?;
                added.insert((file.path.clone(), file.deletion_vector.clone()), file);
            }
        }
        if let Some(located) = &next.located {
            let mut located = located.lock();
            for (path, _) in &replaced {
                located.remove(path);
            }
            // A view may have looked for files after their removal.
            if located.len() > 2 * self.files.len() + STALE_LOCATIONS_MAX {
                located.clear();
            }
        }
        replaced.extend(added.keys().cloned());
        next.files.retain(|file| !replaced.contains(&(file.path.clone(), file.deletion_vector.clone())));
        next.files.extend(added.into_values());
        next.sort_files();
        Ok(next)
    }

    /// Forgets where files were found, so that the store is asked again.
    pub(crate) fn without_locations(self) -> Self {
        Self { located: None, ..self }
    }

    fn sort_files(&mut self) {
        self.files.sort_by(|one, other| (one.modified_ms, &one.path).cmp(&(other.modified_ms, &other.path)));
    }
}
