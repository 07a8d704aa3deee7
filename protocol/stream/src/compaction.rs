//! Segments are joined and runs are merged, so that a value stays short however long the log is.

use std::ops::Range;

use shoal_types::{Block, Live, Mark, Run, Segment, ViewMode};

use crate::tiers::next_group;

/// A segment of this size is joined no further. Joining gives less than twice as much.
const FULL_BYTES: u64 = 32 << 20;

/// The newest segments stay as they are: readers are about to ask for just these.
const FRESH: usize = 4;

/// With so many small segments the keeper does not keep up, and appenders join them first.
const CROWDED: usize = 64;

/// A segment spans at most this part of the retention: it is dropped whole.
const SPANS_PER_RETENTION: u64 = 8;

/// Runs of fewer bytes than this are not worth a sweep.
const SWEPT_BYTES_MIN: u64 = 1 << 20;

/// However small a merge is, it costs about as much as one of so many bytes.
const MERGE_BYTES_MIN: u64 = 32 << 10;

/// The segments to join next.
pub fn next_join(live: &Live) -> Option<&[Segment]> {
    let segments = &live.log.segments[..live.log.segments.len().saturating_sub(FRESH)];
    let sizes: Vec<u64> = segments.iter().map(|segment| segment.block.content.bytes).collect();
    let span_us_max =
        live.definition.retention_ms.map_or(u64::MAX, |ms| ms.saturating_mul(1_000) / SPANS_PER_RETENTION);
    let may_span = |group: Range<usize>| {
        let first = &segments[group.start];
        let began_us = if first.is_joined { first.before.at_us } else { first.end.at_us };
        segments[group.end - 1].end.at_us.abs_diff(began_us) <= span_us_max
    };
    next_group(&sizes, FULL_BYTES, may_span).map(|group| &segments[group])
}

/// Whether appends come faster than their segments are joined.
pub fn is_crowded(live: &Live) -> bool {
    live.log.segments.iter().filter(|segment| segment.block.content.bytes < FULL_BYTES).count() >= CROWDED
}

/// Puts `block` in the place of `joined`. Returns `false` if those are no longer there.
pub fn commit_join(live: &mut Live, joined: &[Segment], block: &Block) -> bool {
    let (Some(place), Some(first), Some(last)) = (find(&live.log.segments, joined), joined.first(), joined.last())
    else {
        return false;
    };
    // The time of its first rows, so that a pause before them counts neither as its span nor as lag.
    let before = if first.is_joined { first.before } else { Mark { at_us: first.end.at_us, ..first.before } };
    let segment = Segment { before, end: last.end, is_joined: true, block: block.clone() };
    live.log.segments.splice(place, [segment]);
    true
}

/// The runs to merge next.
pub fn next_merge(view: &Live) -> Option<&[Run]> {
    let sizes: Vec<u64> = view.runs.iter().map(Run::bytes).collect();
    let group = next_group(&sizes, u64::MAX, |_| true)?;
    let is_sweep = is_sweep_due(view, sizes[group.clone()].iter().sum(), sizes.iter().sum());
    Some(if is_sweep { &view.runs } else { &view.runs[group] })
}

/// Whether a merge takes all runs. Where rows expire, later runs never grow to the size of a burst's, which would stay.
///
/// The chance is the merge's share of all bytes, so on average sweeps cost what the merges do.
fn is_sweep_due(view: &Live, merged_bytes: u64, all_bytes: u64) -> bool {
    let expires = view.definition.mode == Some(ViewMode::Closing) || view.definition.retention_ms.is_some();
    // Fibonacci hashing spreads the numbers of appends evenly.
    let draw = view.read.iter().map(|mark| mark.append).sum::<u64>().wrapping_mul(0x9E37_79B9_7F4A_7C15);
    expires && all_bytes >= SWEPT_BYTES_MIN && draw / (u64::MAX / all_bytes) < merged_bytes.max(MERGE_BYTES_MIN)
}

/// Puts `run` in the place of `merged`. Returns `false` if those are no longer there.
pub fn commit_merge(view: &mut Live, merged: &[Run], run: &Run) -> bool {
    let Some(place) = find(&view.runs, merged) else { return false };
    view.runs.splice(place, (!run.blocks.is_empty()).then(|| run.clone()));
    true
}

fn find<T: PartialEq>(all: &[T], group: &[T]) -> Option<Range<usize>> {
    let start = all.windows(group.len().max(1)).position(|window| window == group)?;
    Some(start..start + group.len())
}

#[cfg(test)]
mod tests {
    use shoal_types::{LiveDefinition, LiveKind};

    use super::*;

    #[test]
    fn a_merge_of_a_hundredth_of_expiring_rows_is_a_sweep_once_in_a_hundred_times() {
        for (mode, wanted) in [(ViewMode::Closing, 90..111), (ViewMode::Merged, 0..1)] {
            let mut view = Live::new(1, LiveDefinition::new(LiveKind::View, ""));
            view.definition.mode = Some(mode);
            let sweeps = (1..=10_000).filter(|merge| {
                view.read = vec![Mark { append: merge * 7, ..Mark::default() }];
                is_sweep_due(&view, 1 << 20, 100 << 20)
            });
            assert!(wanted.contains(&sweeps.count()), "{mode:?}");
        }
    }
}
