//! The log of a source or of an append-only view.

use serde::{Deserialize, Serialize};

use crate::{Error, Manifest, Result};

/// Appends, numbered from 1. One without rows only moves time on, and has no segment.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Log {
    /// Retention has dropped the appends up to here. A log of changes drops none: there this has the time of
    /// the last append that was cleaned, and the number of the last one whose deletes are gone.
    pub start: Mark,
    pub end: Mark,
    /// Oldest first.
    pub segments: Vec<Segment>,
}

/// The place in a log just behind an append. No field ever goes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Mark {
    /// The number of that append; 0 before the first.
    pub append: u64,
    /// The rows of all appends up to here.
    pub rows: u64,
    /// The time of that append, in µs since the epoch: the column `_at` of its rows.
    pub at_us: i64,
    /// The watermark after that append, in µs since the epoch.
    pub watermark_us: Option<i64>,
}

/// The rows of the appends after `before`, up to `end`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    pub before: Mark,
    pub end: Mark,
    /// Whether the block has the hidden columns. Otherwise it is one append, for whose rows
    /// `_append` is `end.append`, `_at` is `end.at_us`, and `_watermark` is `before.watermark_us`.
    pub is_joined: bool,
    pub block: Block,
}

/// Stored rows: one Arrow IPC stream, in chunks or inline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    pub rows: u64,
    pub content: Manifest,
}

impl Log {
    /// The segments that may have rows of appends after this one. The first may have earlier
    /// rows too, if it was joined: compare `_append`.
    pub fn after(&self, append: u64) -> &[Segment] {
        &self.segments[self.segments.partition_point(|segment| segment.end.append <= append)..]
    }

    /// Whether a log of changes may have lost a row that was the last of its key at this mark.
    pub fn is_cleaned_past(&self, mark: Mark) -> bool {
        mark.append > 0 && mark.at_us <= self.start.at_us
    }

    /// Checks that a log of changes can bring a reader up to date who has read it up to append `after`.
    ///
    /// # Errors
    /// [`Error::Invalid`] if later deletes are gone.
    pub fn require_deletes_after(&self, name: &str, after: u64) -> Result<()> {
        let gone = self.start.append;
        if after == 0 || after >= gone {
            return Ok(());
        }
        Err(Error::invalid(
            format!("'{name}' no longer has the deletes up to append {gone}, and the changes after {after} are wanted"),
            "forget what you have read, and read after 0, which gives all present rows; a sink misses no delete",
        ))
    }

    /// The rows that it holds.
    pub fn rows(&self) -> u64 {
        self.end.rows.saturating_sub(self.start.rows)
    }
}
