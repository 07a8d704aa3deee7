//! Names, lists and reads the entries of a table's log.

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future, stream};
use serde::{Deserialize, Serialize};
use shoal_ports::{StoredFile, TableSource, TableStore};
use shoal_types::{Error, Result};

use crate::Snapshot;
use crate::actions::Actions;

/// The folder of the log, within the table's.
pub(crate) const LOG_FOLDER: &str = "_delta_log";

/// How many calls to the store one operation has under way at most.
pub(crate) const CONCURRENT_CALLS: usize = 16;

/// The log of the Delta table in one folder. The table need not exist.
#[derive(Clone)]
pub struct DeltaLog {
    pub(crate) store: Arc<dyn TableStore>,
    folder: String,
}

/// One committed version.
pub(crate) struct VersionEntry {
    pub version: u64,
    pub file: StoredFile,
    pub actions: Actions,
    /// The hash of a local file, whose ETag is only its size and time.
    pub local_hash: Option<blake3::Hash>,
}

/// Identifies the file of the log that a version was read from.
///
/// A drop and a cleanup delete entries oldest first. So while the anchor exists, every later entry
/// belongs to the same table, and none of them has been deleted.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub(crate) struct LogAnchor {
    name: String,
    etag: String,
}

/// The files of a log at one time, sorted by name.
#[derive(Clone, PartialEq)]
pub(crate) struct LogListing {
    pub files: Arc<[StoredFile]>,
    /// The length of the names up to and including `_delta_log/`.
    prefix_bytes: usize,
}

impl DeltaLog {
    pub fn new(store: Arc<dyn TableStore>, folder: &str) -> Self {
        Self { store, folder: folder.trim_end_matches('/').to_owned() }
    }

    /// The table's folder, without a trailing slash.
    pub fn folder(&self) -> &str {
        &self.folder
    }

    /// The table's name as a hint writes it in a statement.
    pub(crate) fn quoted_folder(&self) -> String {
        format!("'{}'", self.folder.replace('\'', "''"))
    }

    /// The folder that holds the table's, with its slash or else empty, and the last part of the table's name.
    pub(crate) fn parent_and_name(&self) -> Option<(&str, &str)> {
        let (parent, name) = self.folder.split_at(self.folder.rfind('/').map_or(0, |at| at + 1));
        (!parent.ends_with("://") && !matches!(name, "" | "." | "..")).then_some((parent, name))
    }

    /// The whole name of a file in the table's folder.
    pub(crate) fn name_of(&self, path: &str) -> String {
        format!("{}/{path}", self.folder)
    }

    /// The path within the table's folder of a file that was listed there.
    pub(crate) fn path_of<'a>(&self, file: &'a StoredFile) -> &'a str {
        file.file.name.get(self.folder.len() + 1..).unwrap_or_default()
    }

    pub(crate) fn entry_name(&self, version: u64) -> String {
        self.name_of(&format!("{LOG_FOLDER}/{version:020}.json"))
    }

    /// Lists the whole log. [`DeltaLog::list_tail`] costs less.
    pub(crate) async fn list(&self) -> Result<LogListing> {
        Ok(self.listing_of(self.store.list(&self.name_of(LOG_FOLDER), None).await?))
    }

    /// `files` are sorted by name.
    pub(crate) fn listing_of(&self, files: Vec<StoredFile>) -> LogListing {
        LogListing { files: files.into(), prefix_bytes: self.name_of(LOG_FOLDER).len() + 1 }
    }

    pub(crate) async fn find_entry(&self, version: u64) -> Result<Option<VersionEntry>> {
        let Some(file) = self.store.find(&self.entry_name(version)).await? else { return Ok(None) };
        self.read_entry_unless_deleted(version, file).await
    }

    /// Reads an entry that a drop or a cleanup may have deleted since it was found.
    pub(crate) async fn read_entry_unless_deleted(
        &self,
        version: u64,
        file: StoredFile,
    ) -> Result<Option<VersionEntry>> {
        let anchor = LogAnchor::of(&file);
        match self.read_entry(version, file).await {
            Err(_) if !self.exists(&anchor).await? => Ok(None),
            read => read.map(Some),
        }
    }

    pub(crate) async fn read_entry(&self, version: u64, file: StoredFile) -> Result<VersionEntry> {
        let json = self.store.read(&file).await?;
        let actions = Actions::parse(&json).map_err(|error| self.damaged(format!("version {version}: {error}")))?;
        let local_hash = matches!(file.file.source, TableSource::Local { .. }).then(|| blake3::hash(&json));
        Ok(VersionEntry { version, file, actions, local_hash })
    }

    /// Reads the listed entries that are still there, oldest first.
    pub(crate) fn read_entries(&self, listing: &LogListing) -> BoxStream<'_, Result<VersionEntry>> {
        let listed: Vec<_> = listing.entries().map(|(version, file)| (version, file.clone())).collect();
        let reads = stream::iter(listed).map(move |(version, file)| self.read_entry_unless_deleted(version, file));
        reads.buffered(CONCURRENT_CALLS).try_filter_map(future::ok).boxed()
    }

    pub(crate) async fn exists(&self, anchor: &LogAnchor) -> Result<bool> {
        Ok(self.find_anchor(anchor).await?.is_some())
    }

    /// Whether a cached snapshot is of this table, and not of one that `cp -p` or an archive has overwritten.
    pub(crate) async fn has_snapshot(&self, known: &Snapshot) -> Result<bool> {
        Ok(match (self.find_anchor(&known.anchor).await?, known.local_hash) {
            (Some(file), Some(hash)) => self.store.read(&file).await.is_ok_and(|json| blake3::hash(&json) == hash),
            (file, _) => file.is_some(),
        })
    }

    async fn find_anchor(&self, anchor: &LogAnchor) -> Result<Option<StoredFile>> {
        Ok(self.store.find(&anchor.name).await?.filter(|file| file.etag == anchor.etag))
    }

    pub(crate) fn damaged(&self, why: impl std::fmt::Display) -> Error {
        Error::BadData {
            object: self.folder.clone(),
            what: format!("the log of this Delta table cannot be read: {why}"),
            hint: format!("check that {LOG_FOLDER}/ is complete, and as its writer left it"),
        }
    }
}

impl VersionEntry {
    /// When it was committed. The file's own time is the last resort, since copying changes it.
    pub(crate) fn timestamp_ms(&self) -> i64 {
        self.actions.info.timestamp_ms().unwrap_or(self.file.modified_ms as i64)
    }
}

impl LogAnchor {
    pub(crate) fn of(file: &StoredFile) -> Self {
        Self { name: file.file.name.clone(), etag: file.etag.clone() }
    }
}

impl LogListing {
    /// The commits with their versions, oldest first.
    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = (u64, &StoredFile)> {
        self.versioned(|kind| kind == "json")
    }

    /// The files of checkpoints with their versions, oldest first.
    pub(crate) fn checkpoints(&self) -> impl DoubleEndedIterator<Item = (u64, &StoredFile)> {
        self.versioned(|kind| kind.starts_with("checkpoint."))
    }

    pub(crate) fn latest_version(&self) -> Option<u64> {
        self.entries().chain(self.checkpoints()).map(|(version, _)| version).max()
    }

    /// The files that are named after a version, and whose ending is wanted.
    pub(crate) fn versioned(&self, is_wanted: fn(&str) -> bool) -> impl DoubleEndedIterator<Item = (u64, &StoredFile)> {
        self.files.iter().filter_map(move |file| {
            let (version, kind) = file.file.name.get(self.prefix_bytes..)?.split_once('.')?;
            (version.len() == 20 && is_wanted(kind)).then_some((version.parse().ok()?, file))
        })
    }
}
