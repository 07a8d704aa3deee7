//! Finds a table's latest version, starting from the one that was seen last.

use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::Cache;
use shoal_types::{Error, Result};

use crate::log::LogListing;
use crate::{DataFile, DeltaLog, Snapshot};

/// The memory that snapshots may take in all.
const CACHE_BYTES: u64 = 256 << 20;

/// The most snapshots of earlier versions and of transactions. Each transaction leaves one, which is not read again.
const VERSIONS_MAX: u64 = 128;

/// The memory that a file takes in a snapshot beside its texts, with its place in the store.
const FILE_BYTES: usize = 768;

/// With more new entries than this, a checkpoint is the shorter way.
const CATCH_UP_ENTRIES_MAX: usize = 100;

/// How often a log is replayed while it changes under the reader.
const REPLAY_TRIES: u32 = 5;

/// Recent snapshots, by folder and version (`None` for the latest). Each use checks the log first.
pub struct SnapshotCache(pub(crate) Cache<(String, Option<u64>), Arc<Snapshot>, SnapshotBytes>);

#[derive(Clone)]
pub(crate) struct SnapshotBytes;

impl Default for SnapshotCache {
    fn default() -> Self {
        // Few expected items mean one shard, so that one large table may take most of the room.
        Self(Cache::with_weighter(32, CACHE_BYTES, SnapshotBytes))
    }
}

impl SnapshotCache {
    /// Whether the folder had a table when it was last looked up.
    pub fn has_latest(&self, folder: &str) -> bool {
        self.0.contains_key(&(folder.to_owned(), None))
    }
}

impl Weighter<(String, Option<u64>), Arc<Snapshot>> for SnapshotBytes {
    fn weight(&self, (_, version): &(String, Option<u64>), snapshot: &Arc<Snapshot>) -> u64 {
        let texts = |file: &DataFile| 4 * file.path.len() + file.statistics.as_deref().map_or(0, str::len);
        let files: usize = snapshot.files.iter().map(|file| FILE_BYTES + texts(file)).sum();
        let bytes = (FILE_BYTES + snapshot.metadata.schema_json.len() + files) as u64;
        if version.is_some() { bytes.max(CACHE_BYTES / VERSIONS_MAX) } else { bytes }
    }
}

impl DeltaLog {
    /// The table as it is now, or `None` if the folder has no log or the table was dropped.
    ///
    /// An unchanged table costs two look-ups, and a folder of the mesh without a log one empty listing.
    /// A local table's last entry is read too.
    pub async fn latest(&self, cache: &SnapshotCache) -> Result<Option<Arc<Snapshot>>> {
        Ok(self.look_up(cache).await?.0)
    }

    /// Like [`DeltaLog::latest`], after a commit to several tables, or a rename from or to this folder, has ended. If
    /// that was interrupted, this finishes it.
    pub async fn latest_even_undecided(&self, cache: &SnapshotCache) -> Result<Option<Arc<Snapshot>>> {
        let (latest, has_log) = self.look_up(cache).await?;
        if let Some(held) = latest.as_ref().filter(|it| it.open_entries > 0) {
            // It is left to a caller that may write its tables.
            return match self.find_settled_entry(held.settled_version() + 1).await {
                Ok(Some(_)) | Err(Error::Forbidden { .. }) => self.latest(cache).await,
                Ok(None) => match self.latest(cache).await? {
                    Some(same) if same.version == held.version && same.open_entries > 0 => {
                        Err(self.damaged(format!("the beginning of its open commit {} was deleted", held.version)))
                    }
                    other => Ok(other),
                },
                Err(error) => Err(error),
            };
        }
        if latest.is_some() || !has_log {
            return Ok(latest);
        }
        if self.find_tombstone(&self.list_tail().await?).await?.is_some_and(|it| it.actions.renames_table()) {
            match self.finish_drop().await {
                // It is left to a caller that may write both folders.
                Ok(_) | Err(Error::Forbidden { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        self.latest(cache).await
    }

    /// Also tells whether the folder has a log.
    async fn look_up(&self, cache: &SnapshotCache) -> Result<(Option<Arc<Snapshot>>, bool)> {
        let key = (self.folder().to_owned(), None);
        let known = cache.0.get(&key);
        let (mut latest, mut has_log) = (None, true);
        if let Some(known) = &known {
            latest = self.catch_up(known).await?;
        }
        if latest.is_none() {
            let listing = self.list_short_or_tail().await?;
            has_log = listing.latest_version().is_some();
            latest = self.replay_end(listing).await?.map(Arc::new);
        }
        match &latest {
            Some(latest) if known.is_some_and(|known| Arc::ptr_eq(&known, latest)) => {}
            Some(latest) => cache.0.insert(key, latest.clone()),
            None => drop(cache.0.remove(&key)),
        }
        Ok((latest, has_log))
    }

    /// Applies the entries after `known`. Returns `None` if the log has to be replayed instead.
    async fn catch_up(&self, known: &Arc<Snapshot>) -> Result<Option<Arc<Snapshot>>> {
        let mut entries = Vec::new();
        while let Some(entry) = self.find_entry(known.version + 1 + entries.len() as u64).await? {
            // Only the kernel tells whether new metadata or features can be read.
            if entry.actions.changes_metadata
                || entry.actions.protocol.is_some()
                || entries.len() == CATCH_UP_ENTRIES_MAX
            {
                return Ok(None);
            }
            entries.push(entry);
        }
        if !self.has_snapshot(known).await? {
            return Ok(None);
        }
        Ok(Some(if entries.is_empty() { known.clone() } else { Arc::new(known.advance(self, entries)?) }))
    }

    pub(crate) async fn replay_latest(&self) -> Result<Option<Snapshot>> {
        self.replay_end(self.list_short_or_tail().await?).await
    }

    async fn replay_end(&self, mut listing: LogListing) -> Result<Option<Snapshot>> {
        let mut tries = 1;
        loop {
            let Some(version) = listing.latest_version() else { return Ok(None) };
            let error = match self.replay(&listing, version).await {
                Ok(snapshot) => return Ok(snapshot),
                Err(error) => error,
            };
            // A listing may have gaps while others commit, and its files vanish during a drop.
            let again = self.or_by_names(self.list().await, None).await?;
            if again == listing || tries == REPLAY_TRIES {
                return Err(error);
            }
            (listing, tries) = (again, tries + 1);
        }
    }
}
