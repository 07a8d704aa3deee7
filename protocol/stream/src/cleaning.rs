//! A log of changes loses the rows that later ones have overwritten, once all its readers have both.

use shoal_types::{Block, Live, Segment};

/// Fewer new changes are not worth a cleaning.
const DIRTY_ROWS_MIN: u64 = 1_000;

/// The segments to clean, if the slowest reader has read up to `least_read`.
///
/// That is due when they have doubled since the last time, so a change is rewritten twice on average.
pub fn next_cleaning(live: &Live, least_read: u64) -> Option<&[Segment]> {
    let log = &live.log;
    // The newest stays, so that no reader which keeps up is at the border.
    let segments = &log.segments[..log.segments.len().saturating_sub(log.after(least_read).len().max(1))];
    let rows = |is_clean: bool| -> u64 {
        segments.iter().filter(|it| log.is_cleaned_past(it.end) == is_clean).map(|it| it.block.rows).sum()
    };
    (live.definition.has_primary_key() && rows(false) >= rows(true).max(DIRTY_ROWS_MIN)).then_some(segments)
}

/// Puts `blocks` in the place of the first segments of `before`. Returns `false` if a reader has come since.
///
/// Segments that were joined meanwhile stay, and all behind them: a delete may only go with all rows before it.
pub fn commit_cleaning(live: &mut Live, before: &Live, blocks: &[Option<Block>]) -> bool {
    let cleaned = &before.log.segments[..blocks.len().min(before.log.segments.len())];
    let unchanged = cleaned.iter().zip(&live.log.segments).take_while(|(then, now)| then == now).count();
    let Some(last) = cleaned.last().filter(|_| unchanged > 0 && live.readers == before.readers) else { return false };
    let kept = (cleaned.iter().zip(blocks).take(unchanged))
        .filter_map(|(segment, block)| Some(Segment { is_joined: true, block: block.clone()?, ..*segment }));
    live.log.segments.splice(..unchanged, kept);
    live.log.start.at_us = live.log.start.at_us.max(last.end.at_us);
    true
}
