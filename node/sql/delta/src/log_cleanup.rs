//! Deletes the entries and checkpoints that no version within the log's retention needs.
//!
//! `docs/design/upkeep.md` says why that is safe beside readers and writers.

use futures::TryStreamExt;
use shoal_types::Result;

use crate::log_tail::{CHECKPOINT, ENTRY, PROBED_VERSIONS_MAX};
use crate::{DeltaLog, Snapshot};

/// The versions that one call deletes. They go one by one, while a writer waits.
const DELETED_VERSIONS_MAX: u64 = 256;

/// The files of a version. Its entry goes last, so that an interrupted cleanup finds the others again.
const ENDINGS: [&str; 3] = [CHECKPOINT, "crc", ENTRY];

/// One in so many checkpoints lasts as long as its entry. Each of them names a week's removed files.
const THINNING: u64 = 10;

/// The spans between two lasting checkpoints that one call thins out.
const THINNED_SPANS_MAX: usize = 32;

impl DeltaLog {
    /// Deletes the oldest part of the log. Every version that was the latest at `since_ms` or later stays readable.
    /// Returns whether nothing is left to delete. It never lists the log.
    pub async fn clean_log(&self, snapshot: &Snapshot, since_ms: i64) -> Result<bool> {
        // Its old entries need features that were dropped, and may only go all at once.
        if snapshot.protocol.features().contains(&"checkpointProtection") {
            return Ok(true);
        }
        // Other engines rely on the hint.
        let hinted = self.checkpoint_hint().await?.map_or(snapshot.version, |hint| hint.version.min(snapshot.version));
        let is_done = self.delete_oldest(snapshot, hinted, since_ms).await?;
        if is_done {
            self.thin_checkpoints(snapshot, hinted).await?;
        }
        Ok(is_done)
    }

    async fn delete_oldest(&self, snapshot: &Snapshot, hinted: u64, since_ms: i64) -> Result<bool> {
        let (Some(needed), _) = self.search_by_time(snapshot.version, since_ms).await? else { return Ok(true) };
        let needed = needed.min(hinted);
        let first = self.first_entry(needed).await?;
        let kept = self.last_checkpoint_in(first, needed, snapshot.metadata.checkpoint_interval()).await?;
        let Some(kept) = kept.filter(|kept| *kept > first) else { return Ok(true) };
        // One entry of a writer whose clock was behind can mislead the search.
        if self.find_entry(kept - 1).await?.is_some_and(|last| last.timestamp_ms() > since_ms) {
            return Ok(true);
        }
        let end = kept.min(first + DELETED_VERSIONS_MAX);
        let wanted: Vec<_> = (first..end).flat_map(|at| ENDINGS.map(|ending| (at, ending))).collect();
        let files: Vec<_> = self.probe(wanted).try_collect().await?;
        let deleted = self.listing_of(files.into_iter().flatten().collect());
        // After a drop they may be those of another table.
        if !self.exists(&snapshot.anchor).await? {
            return Ok(true);
        }
        if first == 0 {
            self.keep_origin(snapshot).await?;
        }
        self.save_former_names(&deleted).await?;
        // One by one and oldest first, as `LogAnchor` requires.
        for file in deleted.files.iter() {
            self.store.remove(file).await?;
        }
        Ok(end == kept)
    }

    /// Deletes the checkpoints between two lasting ones, well before `hinted`. It goes back until it finds none.
    async fn thin_checkpoints(&self, snapshot: &Snapshot, hinted: u64) -> Result<()> {
        let interval = snapshot.metadata.checkpoint_interval();
        let Some(span) = lasting_interval(interval) else { return Ok(()) };
        for start in (0..(hinted / span).saturating_sub(1)).rev().take(THINNED_SPANS_MAX).map(|nth| nth * span) {
            let mut wanted = vec![(start, ENTRY), (start, if start == 0 { ENTRY } else { CHECKPOINT })];
            wanted.extend((1..THINNING).map(|nth| (start + nth * interval, CHECKPOINT)));
            let files: Vec<_> = self.probe(wanted).try_collect().await?;
            // The versions of the span will be replayed from its start.
            let (base, between) = files.split_at(2);
            let is_over = base.iter().any(Option::is_none) || between.iter().all(Option::is_none);
            if is_over || !self.exists(&snapshot.anchor).await? {
                break;
            }
            for file in between.iter().flatten() {
                self.store.remove(file).await?;
            }
        }
        Ok(())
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

    /// A version up to `last` that has a checkpoint: the last one, unless a writer keeps another interval.
    async fn last_checkpoint_in(&self, first: u64, last: u64, interval: u64) -> Result<Option<u64>> {
        let usual = last - last % interval;
        if usual <= first {
            return Ok(None);
        }
        let lasting = lasting_interval(interval).map(|span| last - last % span);
        let others = (first.max(last.saturating_sub(PROBED_VERSIONS_MAX))..=last).rev();
        for versions in [vec![usual], Vec::from_iter(lasting), others.collect()] {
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

/// The versions between two lasting checkpoints. `None` if all last, since readers would not look so far back.
fn lasting_interval(interval: u64) -> Option<u64> {
    interval.checked_mul(THINNING).filter(|span| *span <= PROBED_VERSIONS_MAX)
}
