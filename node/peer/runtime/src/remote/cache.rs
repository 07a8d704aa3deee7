//! Keeps the byte ranges of remote files that this peer has read.
//!
//! A range is kept as it was asked for, so no request is larger than its reader needs. It is
//! entered before its bytes arrive, so that readers of the same bytes share one request.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Shared;
use parking_lot::Mutex;
use shoal_types::{ChunkId, Error, Result};

/// The bound until a peer is given another.
const BYTES_MAX: u64 = 256 << 20;

/// The memory that a range takes beside its bytes.
const ENTRY_BYTES: u64 = 512;

/// The memory that a peer's cache of remote files takes, and may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteCacheUsage {
    pub bytes: u64,
    pub bytes_max: u64,
}

/// Disjoint ranges by block. The least recently used leave first.
pub(crate) struct RangeCache(Mutex<RangeCacheState>);

/// A block, and the offset in its file at which a range starts.
type Key = (ChunkId, u64);

type Content = Shared<oneshot::Receiver<Result<Bytes>>>;

struct RangeCacheState {
    entries: BTreeMap<Key, Entry>,
    by_use: BTreeMap<u64, Key>,
    uses: u64,
    usage: RemoteCacheUsage,
}

struct Entry {
    end: u64,
    content: Content,
    last_use: u64,
}

/// Some of the bytes that were asked for. They may still be on their way.
pub(crate) struct Part {
    content: Content,
    within: Range<usize>,
}

/// A range that the cache lacked. Whoever got it must read it, and [fill](RangeCache::fill) it.
pub(crate) struct Gap {
    block: ChunkId,
    pub range: Range<u64>,
    sender: oneshot::Sender<Result<Bytes>>,
}

impl Default for RangeCache {
    fn default() -> Self {
        let usage = RemoteCacheUsage { bytes: 0, bytes_max: BYTES_MAX };
        Self(Mutex::new(RangeCacheState { entries: BTreeMap::new(), by_use: BTreeMap::new(), uses: 0, usage }))
    }
}

impl RangeCache {
    pub(crate) fn usage(&self) -> RemoteCacheUsage {
        self.0.lock().usage
    }

    pub(crate) fn limit(&self, bytes_max: u64) {
        let inner = &mut *self.0.lock();
        inner.usage.bytes_max = bytes_max;
        inner.evict();
    }

    /// Returns the parts of a range within one block in their order, and the gaps among them.
    pub(crate) fn look_up(&self, block: ChunkId, range: Range<u64>) -> (Vec<Part>, Vec<Gap>) {
        let inner = &mut *self.0.lock();
        let (mut parts, mut gaps, mut at) = (Vec::new(), Vec::new(), range.start);
        while at < range.end {
            let before = inner.entries.range((block, 0)..=(block, at)).next_back();
            let known = before.filter(|(_, entry)| entry.end > at);
            let (start, end, content) = match known.map(|(key, entry)| (key.1, entry.end, entry.content.clone())) {
                Some(known) => known,
                None => {
                    let next = inner.entries.range((block, at)..(block, range.end)).next();
                    let (end, (sender, receiver)) = (next.map_or(range.end, |(key, _)| key.1), oneshot::channel());
                    gaps.push(Gap { block, range: at..end, sender });
                    (at, end, receiver.shared())
                }
            };
            inner.touch((block, start), end, content.clone());
            parts.push(Part { content, within: (at - start) as usize..(end.min(range.end) - start) as usize });
            at = end;
        }
        inner.evict();
        (parts, gaps)
    }

    /// Hands the bytes of a gap to those who wait for them. A failure is not kept.
    pub(crate) fn fill(&self, gap: Gap, content: Result<Bytes>) {
        if content.is_err() {
            self.0.lock().remove((gap.block, gap.range.start));
        }
        // The range may have been evicted, and its readers cancelled.
        let _ = gap.sender.send(content);
    }
}

impl RangeCacheState {
    /// Enters a range as the most recently used.
    fn touch(&mut self, key: Key, end: u64, content: Content) {
        self.remove(key);
        self.uses += 1;
        self.by_use.insert(self.uses, key);
        self.entries.insert(key, Entry { end, content, last_use: self.uses });
        self.usage.bytes += end - key.1 + ENTRY_BYTES;
    }

    fn remove(&mut self, key: Key) {
        if let Some(entry) = self.entries.remove(&key) {
            self.by_use.remove(&entry.last_use);
            self.usage.bytes -= entry.end - key.1 + ENTRY_BYTES;
        }
    }

    fn evict(&mut self) {
        while self.usage.bytes > self.usage.bytes_max
            && let Some((_, key)) = self.by_use.pop_first()
        {
            self.remove(key);
        }
    }
}

impl Part {
    pub(crate) async fn bytes(self) -> Result<Bytes> {
        let all = self.content.await.unwrap_or(Err(Error::Cancelled))?;
        if self.within.end > all.len() {
            return Err(Error::bug("a store gave fewer bytes than it was asked for"));
        }
        Ok(all.slice(self.within))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(range: Range<u64>) -> Bytes {
        range.map(|at| at as u8).collect()
    }

    /// Reads a range, checks its bytes, and returns the requests that it took as (start, end).
    fn read(cache: &RangeCache, range: Range<u64>) -> Vec<(u64, u64)> {
        let (parts, gaps) = cache.look_up(ChunkId::of(b"block"), range.clone());
        let requests = gaps.iter().map(|gap| (gap.range.start, gap.range.end)).collect();
        for gap in gaps {
            let bytes = content(gap.range.clone());
            cache.fill(gap, Ok(bytes));
        }
        let parts: Vec<Bytes> = parts.into_iter().map(|part| part.bytes().now_or_never().unwrap().unwrap()).collect();
        assert_eq!(parts.concat(), content(range));
        requests
    }

    #[test]
    fn only_what_is_missing_is_requested() {
        let cache = RangeCache::default();
        assert_eq!(read(&cache, 10..20), [(10, 20)]);
        assert_eq!(read(&cache, 30..40), [(30, 40)]);
        assert!(read(&cache, 12..18).is_empty());
        assert_eq!(read(&cache, 5..35), [(5, 10), (20, 30)]);
        assert_eq!(read(&cache, 15..41), [(40, 41)]);
        assert_eq!(cache.look_up(ChunkId::of(b"other"), 10..20).1.len(), 1);
    }

    #[test]
    fn the_least_recently_used_leaves_at_the_bound() {
        let cache = RangeCache::default();
        cache.limit(2 * (10 + ENTRY_BYTES));
        for start in [0, 10, 0, 20] {
            read(&cache, start..start + 10);
        }
        assert_eq!(cache.usage().bytes, cache.usage().bytes_max);
        assert_eq!(read(&cache, 0..30), [(10, 20)]);
        cache.limit(0);
        assert_eq!((read(&cache, 0..30), cache.usage().bytes), (vec![(0, 30)], 0));
    }

    #[test]
    fn readers_share_a_request_and_its_failure_is_not_kept() {
        let (cache, block) = (RangeCache::default(), ChunkId::of(b"block"));
        let (_, mut gaps) = cache.look_up(block, 0..10);
        let (mut parts, none) = cache.look_up(block, 2..4);
        assert!(none.is_empty());
        cache.fill(gaps.remove(0), Err(Error::invalid("no", "")));
        assert_eq!(parts.remove(0).bytes().now_or_never(), Some(Err(Error::invalid("no", ""))));
        assert_eq!(read(&cache, 0..10), [(0, 10)]);
    }
}
