//! Lists a table's versions, and reads earlier ones.

use std::sync::Arc;

use chrono::DateTime;
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use crate::log::VersionEntry;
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
        let Some(latest) = self.latest_settled(cache).await? else { return Ok(None) };
        let version = match as_of {
            AsOf::Version(version) => version,
            AsOf::TimestampMs(time) if time >= latest.timestamp_ms => latest.version,
            AsOf::TimestampMs(time) => self.version_at(latest.version, time).await?,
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
            && self.has_snapshot(&known).await?
        {
            return Ok(Some(known));
        }
        let listing = self.list_for(version).await?;
        // A checkpoint in several parts outlasts the entries after it.
        let first_entry = listing.entries().next().map_or(0, |(at, _)| at);
        let usable = listing.checkpoints().filter(|(at, _)| *at == version || at.saturating_add(1) >= first_entry);
        let first = listing.entries().take(1).filter(|(at, _)| *at == 0).chain(usable).next();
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

    /// The versions that the log still has, newest first, and at most `limit`.
    pub async fn history(&self, limit: usize) -> Result<Vec<HistoryEntry>> {
        let tail = self.list_tail().await?;
        let (mut entries, mut history) = (self.read_backward(&tail).take(limit), Vec::new());
        while let Some(entry) = entries.try_next().await? {
            history.push(describe(entry));
        }
        Ok(history)
    }

    /// The version that the transaction `id` has committed, if it is among the latest thousand.
    pub async fn find_transaction(&self, id: &str) -> Result<Option<HistoryEntry>> {
        let tail = self.list_tail().await?;
        let mut entries = self.read_backward(&tail).take(SEARCHED_VERSIONS_MAX);
        while let Some(entry) = entries.try_next().await? {
            if entry.actions.info.transaction_id() == Some(id) {
                return Ok(Some(describe(entry)));
            }
        }
        Ok(None)
    }

    /// Bisects the entries up to `latest`, whose times rise with their versions. Returns the last version at or before
    /// a time, unless its entry is gone, and the time of the next one.
    pub async fn search_by_time(&self, latest: u64, time_ms: i64) -> Result<(Option<u64>, Option<i64>)> {
        let (mut low, mut high, mut found, mut later_ms) = (0u64, latest.saturating_add(1), None, None);
        while low < high {
            let middle = low.midpoint(high);
            match self.find_entry(middle).await?.map(|entry| entry.timestamp_ms()) {
                Some(committed_ms) if committed_ms > time_ms => (high, later_ms) = (middle, Some(committed_ms)),
                committed_ms => (low, found) = (middle + 1, committed_ms.map(|_| middle)),
            }
        }
        Ok((found, later_ms))
    }

    async fn version_at(&self, latest: u64, time_ms: i64) -> Result<u64> {
        let (found, later_ms) = self.search_by_time(latest, time_ms).await?;
        found.ok_or_else(|| {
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
