//! Deletes the entries and checkpoints that no version within the log's retention needs.

use futures::TryStreamExt;
use shoal_types::Result;

use crate::log_tail::{CHECKPOINT, ENTRY, PROBED_VERSIONS_MAX};
use crate::{DeltaLog, Snapshot};

/// The versions that one call deletes. They go one by one, while a writer waits.
const DELETED_VERSIONS_MAX: u64 = 256;

/// The files of a version. Its entry goes last, so that an interrupted cleanup finds the others again.
const ENDINGS: [&str; 3] = [CHECKPOINT, "crc", ENTRY];

impl DeltaLog {
    /// Deletes the oldest part of the log. Every version that was the latest at `since_ms` or later stays readable.
    /// Returns whether nothing is left to delete. It never lists the log.
    pub async fn clean_log(&self, snapshot: &Snapshot, since_ms: i64) -> Result<bool> {
        let (Some(needed), _) = self.search_by_time(snapshot.version, since_ms).await? else { return Ok(true) };
        // Other engines rely on the hint.
        let needed = self.checkpoint_hint().await?.map_or(needed, |hint| hint.version.min(needed));
        let first = self.first_entry(needed).await?;
        let Some(kept) = self.last_checkpoint_in(first, needed, snapshot.metadata.checkpoint_interval()).await? else {
            return Ok(true);
        };
        let end = kept.min(first + DELETED_VERSIONS_MAX);
        let wanted: Vec<_> = (first..end).flat_map(|at| ENDINGS.map(|ending| (at, ending))).collect();
        let files: Vec<_> = self.probe(wanted).try_collect().await?;
        // After a drop they may be those of another table.
        if !self.exists(&snapshot.anchor).await? {
            return Ok(true);
        }
        // One by one and oldest first, as `LogAnchor` requires.
        for file in files.iter().flatten() {
            self.store.remove(file).await?;
        }
        Ok(end == kept)
    }

    /// Bisects for the oldest entry, which is not after `version`.
    async fn first_entry(&self, version: u64) -> Result<u64> {
        let (mut low, mut high) = (0u64, version);
        while low < high {
            let middle = low.midpoint(high);
            match self.store.find(&self.entry_name(middle)).await? {
                Some(_) => high = middle,
                None => low = middle + 1,
            }
        }
        Ok(low)
    }

    /// A version from `first` to `last` that has a checkpoint: the last one, unless a writer keeps another interval.
    async fn last_checkpoint_in(&self, first: u64, last: u64, interval: u64) -> Result<Option<u64>> {
        let usual = last - last % interval;
        if usual <= first {
            return Ok(None);
        }
        let others = (first.max(last.saturating_sub(PROBED_VERSIONS_MAX))..=last).rev();
        for versions in [vec![usual], others.collect()] {
            let mut probes = self.probe(versions.iter().map(|at| (*at, CHECKPOINT)).collect());
            for version in versions {
                if probes.try_next().await?.flatten().is_some() {
                    return Ok(Some(version));
                }
            }
        }
        Ok(None)
    }
}
