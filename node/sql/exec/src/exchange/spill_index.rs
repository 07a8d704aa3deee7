//! Keeps the positions of an output's buckets in its spill file.
//!
//! In memory they would grow as producers times consumers. The index is a list of 64-bit words:
//!
//! ```text
//! size of each bucket | number of each bucket's first frame, and of all frames | offset and length of each frame
//! ```

use std::ops::Range;

use shoal_types::{Error, Result};

use super::outputs::Bucket;
use super::spill::{FrameSpan, SpillFile, SpillWriter};

const WORD_BYTES: u64 = 8;

/// The place of an index in its file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpillIndex {
    offset: u64,
    buckets: u64,
}

impl SpillIndex {
    /// Appends the index of buckets that are spilled whole.
    pub(super) fn write(buckets: &[Bucket], sizes: &[u64], writer: &mut SpillWriter) -> Result<Self> {
        let ends = buckets.iter().scan(0, |frames, bucket| {
            *frames += bucket.spans.len() as u64;
            Some(*frames)
        });
        let spans = buckets.iter().flat_map(|bucket| &bucket.spans).flat_map(|span| [span.offset, span.bytes.into()]);
        let words = sizes.iter().copied().chain([0]).chain(ends).chain(spans);
        let span = writer.append(&words.flat_map(u64::to_le_bytes).collect())?;
        Ok(Self { offset: span.offset, buckets: buckets.len() as u64 })
    }

    pub(super) fn sizes(self, file: &SpillFile) -> Result<Vec<u64>> {
        self.words(file, 0..self.buckets)
    }

    pub(super) fn buckets(self, file: &SpillFile, buckets: &Range<u32>) -> Result<Vec<Bucket>> {
        let bad = || Error::bug(format!("buckets {buckets:?} are not in the index of {}", self.buckets));
        if buckets.is_empty() || u64::from(buckets.end) > self.buckets {
            return Err(bad());
        }
        let starts =
            self.words(file, self.buckets + u64::from(buckets.start)..self.buckets + u64::from(buckets.end) + 1)?;
        let word_of = |frame: u64| frame.saturating_mul(2).saturating_add(2 * self.buckets + 1);
        let spans = self.words(file, word_of(starts[0])..word_of(starts[buckets.len()]))?;
        let mut spans = spans.as_chunks().0.iter().map(|&[offset, bytes]| FrameSpan { offset, bytes: bytes as u32 });
        let bucket = |ends: &[u64]| {
            let frames = ends[1].checked_sub(ends[0]).ok_or_else(bad)?;
            Ok(Bucket { spans: spans.by_ref().take(frames as usize).collect(), ..Bucket::default() })
        };
        starts.windows(2).map(bucket).collect()
    }

    fn words(self, file: &SpillFile, words: Range<u64>) -> Result<Vec<u64>> {
        let offset = self.offset.saturating_add(words.start.saturating_mul(WORD_BYTES));
        let bytes = words.end.saturating_sub(words.start).saturating_mul(WORD_BYTES) as u32;
        let bytes = file.read(FrameSpan { offset, bytes })?;
        Ok(bytes.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)).collect())
    }
}
