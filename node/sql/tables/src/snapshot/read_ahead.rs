//! Reads ranges of remote files before their scan asks for them, to hide the store's latency.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::common::runtime::SpawnedTask;
use parking_lot::Mutex;
use shoal_types::Result;

use super::{ByteSource, FileSnapshot, ScanCounters};

/// No further read starts while a task has so many bytes, or so many ranges, that it has not taken yet.
const AHEAD_BYTES_MAX: u64 = 32 << 20;
const AHEAD_RANGES_MAX: usize = 32;

/// Ranges of a remote file are merged if fewer bytes lie between them.
const GAP_BYTES_MAX: u64 = 128 << 10;

/// The ranges that a task will read, in their order. Dropping it cancels those under way.
pub(super) struct ReadAhead {
    source: ByteSource,
    counters: Arc<ScanCounters>,
    queue: Mutex<VecDeque<ExpectedRead>>,
}

struct ExpectedRead {
    snapshot: Arc<FileSnapshot>,
    range: Range<u64>,
    read: Option<SpawnedTask<Result<Bytes>>>,
}

impl ReadAhead {
    pub(super) fn new(source: ByteSource, counters: Arc<ScanCounters>) -> Self {
        Self { source, counters, queue: Mutex::default() }
    }

    /// Announces ranges that will be asked for together.
    pub(super) fn expect(&self, snapshot: &Arc<FileSnapshot>, ranges: &[Range<u64>]) {
        let mut queue = self.queue.lock();
        let expected = |range| ExpectedRead { snapshot: Arc::clone(snapshot), range, read: None };
        queue.extend(coalesce(ranges).into_iter().map(expected));
        self.start_reads(&mut queue);
    }

    /// Takes the read of a [coalesced](coalesce) range, if it has started.
    pub(super) fn take(&self, key: &str, range: &Range<u64>) -> Option<SpawnedTask<Result<Bytes>>> {
        let mut queue = self.queue.lock();
        let at = queue.iter().position(|expected| expected.range == *range && expected.snapshot.key == key)?;
        let taken = queue.remove(at)?;
        self.start_reads(&mut queue);
        taken.read
    }

    fn start_reads(&self, queue: &mut VecDeque<ExpectedRead>) {
        let mut bytes = 0;
        for ExpectedRead { snapshot, range, read } in queue.iter_mut().take(AHEAD_RANGES_MAX) {
            if bytes >= AHEAD_BYTES_MAX {
                break;
            }
            bytes = bytes.saturating_add(range.end - range.start);
            read.get_or_insert_with(|| {
                let (source, counters) = (self.source.clone(), Arc::clone(&self.counters));
                let (snapshot, range) = (Arc::clone(snapshot), range.clone());
                SpawnedTask::spawn(async move { source.range(&snapshot, range, &counters).await })
            });
        }
    }
}

/// Returns sorted, disjoint ranges that cover all of `ranges`.
pub(super) fn coalesce(ranges: &[Range<u64>]) -> Vec<Range<u64>> {
    let mut merged: Vec<_> = ranges.iter().filter(|range| !range.is_empty()).cloned().collect();
    merged.sort_by_key(|range| range.start);
    merged.dedup_by(|next, last| {
        let is_near = next.start <= last.end.saturating_add(GAP_BYTES_MAX);
        if is_near {
            last.end = last.end.max(next.end);
        }
        is_near
    });
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_ranges_become_one_request() {
        let far = 10 * GAP_BYTES_MAX;
        assert_eq!(coalesce(&[far..far + 1, 20..30, 0..25, 5..6, 2 * far..2 * far]), [0..30, far..far + 1]);
    }
}
