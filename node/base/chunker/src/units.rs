//! Finds cuts in files that are a sequence of units: blocks, frames, members or messages.

mod avro;
mod bgzf;
mod bzip2;
mod zstd;

use super::limits::CutLimits;
use super::scan::{CutDecision, FindCut, NearestBoundaries};

pub(super) use self::avro::Avro;
pub use self::avro::{avro_block, avro_bytes};
pub(super) use self::bgzf::Bgzf;
pub(super) use self::bzip2::Bzip2;
pub(super) use self::zstd::Zstd;

/// The longest unit header (usually a schema) that is parsed. A file with a longer one is cut as plain bytes.
pub const HEAD_BYTES_MAX: usize = 1 << 20;

/// Walks through a file unit by unit. Malformed input gives [`UnitStep::Lost`], never an error.
pub trait UnitWalker: Send {
    /// Parses the start of `bytes`, which begin where the previous step ended.
    fn step(&mut self, bytes: &[u8]) -> UnitStep;

    /// Resets the walk to the start of a unit.
    fn rewind(&mut self);
}

/// The result of one step through a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnitStep {
    /// This many bytes (at least one) and the byte after them lie inside a unit. They need not have arrived yet.
    Within(u64),
    /// A unit ends after this many bytes (at least one).
    End(u64),
    /// The step needs at least this many bytes.
    Need(usize),
    /// The bytes do not match the format.
    Lost,
}

/// Finds the unit boundary nearest the target.
///
/// Parses only headers where the format gives lengths, and each header at most a few times, however the input is
/// divided. After malformed input it cuts the rest as plain bytes.
pub(super) struct UnitScan<U> {
    units: U,
    limits: CutLimits,
    /// All boundaries up to this offset are known.
    seen: usize,
    /// The bytes after `seen` that lie inside a unit, and whether the unit ends after them.
    ahead: u64,
    ends_ahead: bool,
    /// The number of bytes that the next step needs.
    needed: usize,
    is_lost: bool,
    ends: NearestBoundaries,
}

impl<U: UnitWalker> UnitScan<U> {
    pub(super) fn new(units: U, limits: CutLimits) -> Self {
        Self {
            units,
            limits,
            seen: 0,
            ahead: 0,
            ends_ahead: false,
            needed: 0,
            is_lost: false,
            ends: NearestBoundaries::default(),
        }
    }

    fn advance(&mut self, bytes: &[u8], at_end: bool) {
        while !self.is_lost && self.ends.after.is_none() {
            let there = (bytes.len() - self.seen) as u64;
            let passed = self.ahead.min(there);
            // No more than the buffer's length, so it fits in usize.
            self.seen += passed as usize;
            self.ahead -= passed;
            if self.ahead > 0 {
                return;
            }
            if std::mem::take(&mut self.ends_ahead) {
                self.note(self.seen);
                continue;
            }
            let rest = &bytes[self.seen..];
            if rest.is_empty() || rest.len() < self.needed && !at_end {
                return;
            }
            match self.units.step(rest) {
                UnitStep::Within(bytes) => (self.ahead, self.needed) = (bytes.max(1), 0),
                UnitStep::End(bytes) => (self.ahead, self.ends_ahead, self.needed) = (bytes.max(1), true, 0),
                // The file is truncated: no further unit ends.
                UnitStep::Need(needed) if at_end && needed <= HEAD_BYTES_MAX => {
                    self.seen = bytes.len();
                    return;
                }
                UnitStep::Need(bytes) if bytes <= HEAD_BYTES_MAX => {
                    // Wait for twice the bytes, so that a header in small pieces is parsed only a few times.
                    self.needed = bytes.max(rest.len() + 1).max((rest.len() * 2).min(HEAD_BYTES_MAX));
                    return;
                }
                UnitStep::Need(_) | UnitStep::Lost => self.is_lost = true,
            }
        }
    }

    fn note(&mut self, end: usize) {
        if end > self.limits.target_bytes {
            self.ends.after = Some(end);
        } else if end >= self.limits.min_bytes {
            self.ends.before = Some(end);
        }
    }

    /// Returns the cut after malformed input: the later offset nearest the target. It must be later, because the bytes
    /// that follow are the evidence that the input is malformed.
    fn plain(&self) -> usize {
        self.limits.target_bytes.max(self.seen + 1)
    }

    fn note_plain_cut(&mut self, len: usize) {
        let plain = self.plain();
        if plain > self.limits.target_bytes {
            self.ends.after.get_or_insert(plain);
        } else if len >= plain {
            self.ends.before = Some(plain);
        }
    }
}

impl<U: UnitWalker> FindCut for UnitScan<U> {
    fn cut(&mut self, bytes: &[u8], at_end: bool) -> Option<usize> {
        self.advance(bytes, at_end);
        let mut seen = self.seen;
        if self.is_lost {
            self.note_plain_cut(bytes.len());
            seen = bytes.len();
        }
        match self.ends.choose(self.limits, seen, bytes.len(), at_end) {
            CutDecision::Cut(at) => Some(at),
            CutDecision::Wait => None,
            CutDecision::Force => Some(self.limits.max_bytes.min(bytes.len())),
        }
    }

    fn restart(&mut self, at: usize) {
        let NearestBoundaries { before, after } = std::mem::take(&mut self.ends);
        let is_plain = self.is_lost && at == self.plain();
        if !is_plain && (before == Some(at) || after == Some(at)) {
            // Walk the rest again, since only one of its boundaries was kept.
            self.units.rewind();
            (self.seen, self.ahead, self.ends_ahead, self.needed, self.is_lost) = (0, 0, false, 0, false);
            return;
        }
        // The cut is inside a unit longer than the maximum chunk. The unit's end may be known.
        self.seen = self.seen.saturating_sub(at);
        if let Some(end) = after.filter(|end| *end > at && !self.is_lost) {
            self.note(end - at);
        }
    }
}

/// Reads a little-endian number of `N` bytes (at most 4) at an offset.
pub fn number<const N: usize>(bytes: &[u8], at: usize) -> Option<u32> {
    let bytes = bytes.get(at..at + N)?;
    Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | u32::from(*byte)))
}
