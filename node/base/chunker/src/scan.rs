//! Finds the record boundary nearest the target chunk size.

use memchr::{memchr, memrchr};

use super::limits::CutLimits;
use shoal_text::csv::Quotes;

/// The rule for where a record may end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BoundaryRule {
    Anywhere,
    /// After a newline.
    Lines,
    /// After a newline outside quotes (RFC 4180). As in the reader, a quote opens only at the start of a field.
    Csv {
        delimiter: u8,
    },
}

/// Whether `bytes`, which start at a record boundary, also end at one.
pub(super) fn ends_record(rule: BoundaryRule, bytes: &[u8]) -> bool {
    let all = CutLimits { target_bytes: usize::MAX, max_bytes: usize::MAX, min_bytes: 1 };
    let mut scan = BoundaryScan::new(rule, all);
    scan.advance(bytes);
    match rule {
        BoundaryRule::Anywhere => true,
        BoundaryRule::Lines | BoundaryRule::Csv { .. } => {
            !scan.quotes.is_some_and(|quotes| quotes.is_open()) && bytes.last().is_none_or(|byte| *byte == b'\n')
        }
    }
}

/// Finds the next cut in the bytes since the last one.
pub(super) trait FindCut: Send {
    /// Returns where to cut `bytes`, which extend those of the last call. Returns `None` if that depends on later
    /// input, or if the input has ended and is one chunk.
    fn cut(&mut self, bytes: &[u8], at_end: bool) -> Option<usize>;

    /// Records a cut at `at`. The next call gets the bytes after it.
    fn restart(&mut self, at: usize);
}

/// The known record boundaries on either side of the target.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct NearestBoundaries {
    /// The last boundary between the minimum and the target.
    pub(super) before: Option<usize>,
    /// The first boundary past the target.
    pub(super) after: Option<usize>,
}

/// The decision whether and where to cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CutDecision {
    Cut(usize),
    Wait,
    /// No record ends within the maximum size.
    Force,
}

impl NearestBoundaries {
    /// Chooses the boundary nearest the target. There are `len` bytes, and all boundaries up to `seen` are known.
    pub(super) fn choose(self, limits: CutLimits, seen: usize, len: usize, at_end: bool) -> CutDecision {
        let CutLimits { target_bytes: target, max_bytes: max, .. } = limits;
        let after = self.after.filter(|after| *after <= max);
        let whole = (at_end && len > target && len <= max).then_some(len);
        let wait_until = |is_known: bool, choice| if is_known { choice } else { CutDecision::Wait };
        match (self.before, after.or(whole)) {
            (Some(before), Some(after)) => {
                CutDecision::Cut(if target - before <= after - target { before } else { after })
            }
            // Any later boundary is farther from the target.
            (Some(before), None) if at_end && len > target => CutDecision::Cut(before),
            (Some(before), None) => wait_until(seen >= max.min(2 * target - before), CutDecision::Cut(before)),
            (None, Some(after)) => CutDecision::Cut(after),
            (None, None) => wait_until(seen >= max || len > max && at_end, CutDecision::Force),
        }
    }
}

/// Finds the record boundary nearest the target in the bytes since the last cut.
///
/// Reads each byte once, and skips ahead with memchr.
#[derive(Debug)]
pub(super) struct BoundaryScan {
    rule: BoundaryRule,
    limits: CutLimits,
    /// The number of bytes scanned.
    seen: usize,
    /// Set for CSV.
    quotes: Option<Quotes>,
    ends: NearestBoundaries,
}

impl FindCut for BoundaryScan {
    fn cut(&mut self, bytes: &[u8], at_end: bool) -> Option<usize> {
        if self.ends.after.is_none() {
            self.advance(bytes);
        }
        match self.ends.choose(self.limits, self.seen, bytes.len(), at_end) {
            CutDecision::Cut(at) => Some(at),
            CutDecision::Wait => None,
            CutDecision::Force => Some(self.force_cut(bytes)),
        }
    }

    fn restart(&mut self, _: usize) {
        *self = Self::new(self.rule, self.limits);
        if let Some(quotes) = &mut self.quotes {
            // Only the start of a file has a byte order mark.
            quotes.advance(b"\n");
        }
    }
}

impl BoundaryScan {
    pub(super) fn new(rule: BoundaryRule, limits: CutLimits) -> Self {
        let quotes = if let BoundaryRule::Csv { delimiter } = rule { Some(Quotes::new(delimiter)) } else { None };
        Self { rule, limits, seen: 0, quotes, ends: NearestBoundaries::default() }
    }

    /// Picks a cut when no record ends within the maximum size.
    fn force_cut(&self, bytes: &[u8]) -> usize {
        let max = self.limits.max_bytes.min(bytes.len());
        match self.rule {
            BoundaryRule::Anywhere | BoundaryRule::Lines => max,
            // A quote that never closes: a line's end is a better guess than the middle of one.
            BoundaryRule::Csv { .. } => memrchr(b'\n', &bytes[..max]).map_or(max, |newline| newline + 1),
        }
    }

    fn advance(&mut self, bytes: &[u8]) {
        match self.rule {
            BoundaryRule::Anywhere => {
                if bytes.len() >= self.limits.target_bytes {
                    self.ends.before = Some(self.limits.target_bytes);
                }
                self.seen = bytes.len();
            }
            BoundaryRule::Lines => {
                self.note(bytes, self.seen, bytes.len());
                self.seen = bytes.len();
            }
            BoundaryRule::Csv { .. } => self.advance_csv(bytes),
        }
    }

    fn advance_csv(&mut self, bytes: &[u8]) {
        let CutLimits { target_bytes: target, min_bytes: min, .. } = self.limits;
        while let Some(quotes) = self.quotes.as_mut().filter(|_| self.seen < bytes.len() && self.ends.after.is_none()) {
            // Up to the target the last boundary counts, and behind it the first.
            let (from, line_end) = (self.seen, || memchr(b'\n', &bytes[self.seen..]).map(|at| self.seen + at + 1));
            self.seen = if from < target { target.min(bytes.len()) } else { line_end().unwrap_or(bytes.len()) };
            match quotes.advance(&bytes[from..self.seen]).map(|end| from + end) {
                Some(end) if end > target => self.ends.after = Some(end),
                Some(end) if end >= min => self.ends.before = Some(end),
                _ => {}
            }
        }
    }

    /// Records the boundaries in `bytes[from..to]`, where every newline ends a record.
    fn note(&mut self, bytes: &[u8], from: usize, to: usize) {
        let CutLimits { target_bytes: target, min_bytes: min, .. } = self.limits;
        let (near, far) = (from.max(min - 1)..to.min(target), from.max(target)..to);
        if let Some(newline) = bytes.get(near.clone()).and_then(|bytes| memrchr(b'\n', bytes)) {
            self.ends.before = Some(near.start + newline + 1);
        }
        if self.ends.after.is_none()
            && let Some(newline) = bytes.get(far.clone()).and_then(|bytes| memchr(b'\n', bytes))
        {
            self.ends.after = Some(far.start + newline + 1);
        }
    }
}
