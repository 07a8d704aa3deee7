//! Lists a table's versions, and reads earlier ones.

use std::sync::Arc;

use chrono::DateTime;
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use crate::log::{CONCURRENT_CALLS, LogListing, VersionEntry};
use crate::{DeltaLog, Snapshot, SnapshotCache};

const HISTORY_HINT: &str = "DESCRIBE HISTORY lists the versions of a table";

/// How many of the latest versions are searched for a transaction.
const SEARCHED_VERSIONS_MAX: usize = 1_000;

/// Chooses a version of a table.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum AsOf {
    Version(u64),
    /// The last version committed at or before this time, in ms since the epoch.
    TimestampMs(i64),
}

/// What a version's writer recorded about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryEntry {
    pub version: u64,
    pub timestamp_ms: i64,
    pub operation: String,
    /// A JSON object.
    pub parameters: String,
    /// A JSON object.
    pub metrics: String,
}

impl DeltaLog {
    /// The table at an earlier version, or `None` if there is no table now.
    pub async fn as_of(&self, cache: &SnapshotCache, as_of: AsOf) -> Result<Option<Arc<Snapshot>>> {
        let Some(latest) = self.latest(cache).await? else { return Ok(None) };
        let version = match as_of {
            AsOf::Version(version) => version,
            AsOf::TimestampMs(time) if time >= latest.timestamp_ms => latest.version,
            AsOf::TimestampMs(time) => self.version_at(&self.list().await?, time).await?,
        };
        if version == latest.version {
            return Ok(Some(latest));
        }
        let no_version = |why: String| {
            Error::invalid(format!("the table '{}' has no version {version}: {why}", self.folder()), HISTORY_HINT)
        };
        if version > latest.version {
            return Err(no_version(format!("its latest is {}", latest.version)));
        }
        let key = (self.folder().to_owned(), Some(version));
        if let Some(known) = cache.0.get(&key)
            && self.exists(&known.anchor).await?
        {
            return Ok(Some(known));
        }
        let listing = self.list().await?;
        let first = listing.entries().take(1).filter(|(at, _)| *at == 0).chain(listing.checkpoints()).next();
        if let Some((first, _)) = first.filter(|(first, _)| version < *first) {
            return Err(no_version(format!("its log was cleaned up, and the earliest is {first}")));
        }
        let Some(mut snapshot) = self.replay(&listing, version).await? else {
            return Err(no_version("it was dropped then, and undropped later".into()));
        };
        snapshot.located = None;
        let snapshot = Arc::new(snapshot);
        cache.0.insert(key, snapshot.clone());
        Ok(Some(snapshot))
    }

    /// The versions that the log still has, newest first.
    pub async fn history(&self) -> Result<Vec<HistoryEntry>> {
        let listing = self.list().await?;
        let mut history: Vec<_> = self.read_entries(&listing).map_ok(describe).try_collect().await?;
        history.reverse();
        Ok(history)
    }

    /// The version that the transaction `id` has committed, if it is among the latest thousand.
    pub async fn find_transaction(&self, id: &str) -> Result<Option<HistoryEntry>> {
        let listing = self.list().await?;
        let latest = listing.entries().rev().take(SEARCHED_VERSIONS_MAX);
        let reads: Vec<_> = latest.map(|(at, file)| self.read_entry_unless_deleted(at, file.clone())).collect();
        let mut entries = stream::iter(reads).buffered(CONCURRENT_CALLS);
        while let Some(entry) = entries.try_next().await? {
            if let Some(entry) = entry.filter(|entry| entry.actions.info.transaction_id() == Some(id)) {
                return Ok(Some(describe(entry)));
            }
        }
        Ok(None)
    }

    /// Bisects the entries, whose times rise with their versions.
    async fn version_at(&self, listing: &LogListing, time_ms: i64) -> Result<u64> {
        let entries: Vec<_> = listing.entries().collect();
        let (mut low, mut high, mut later_ms) = (0, entries.len(), None);
        while low < high {
            let middle = low.midpoint(high);
            let (version, file) = entries[middle];
            match self.read_entry(version, file.clone()).await?.timestamp_ms() {
                committed_ms if committed_ms <= time_ms => low = middle + 1,
                committed_ms => (high, later_ms) = (middle, Some(committed_ms)),
            }
        }
        low.checked_sub(1).map(|at| entries[at].0).ok_or_else(|| {
            let show = |ms| DateTime::from_timestamp_millis(ms).map_or(format!("{ms} ms"), |time| time.to_string());
            let earliest = later_ms.map(|ms| format!(": its earliest is of {}", show(ms))).unwrap_or_default();
            let what = format!("the table '{}' has no version as old as {}{earliest}", self.folder(), show(time_ms));
            Error::invalid(what, HISTORY_HINT)
        })
    }
}

pub(crate) fn describe(entry: VersionEntry) -> HistoryEntry {
    let info = &entry.actions.info;
    let object = |key: &str| info.0.get(key).filter(|value| !value.is_null()).map_or("{}".into(), ToString::to_string);
    HistoryEntry {
        version: entry.version,
        timestamp_ms: entry.timestamp_ms(),
        operation: info.operation().unwrap_or_default().to_owned(),
        parameters: object("operationParameters"),
        metrics: object("operationMetrics"),
    }
}
