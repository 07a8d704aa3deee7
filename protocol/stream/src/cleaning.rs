//! A log of changes loses the rows that later ones have overwritten, once all its readers have both.

use shoal_types::{Block, Live, Segment};

use crate::append::SEGMENTS_MAX;

/// Fewer new changes are not worth a cleaning, unless they have so many bytes.
const DIRTY_ROWS_MIN: u64 = 1_000;
const DIRTY_BYTES_MIN: u64 = 32 << 20;

/// Deletes stay so long for readers that the log does not know, such as a tail.
const DELETES_STAY_US: i64 = 3_600_000_000;

/// The append up to which a cleaning of the first `count` segments drops deletes.
pub fn expired_deletes(live: &Live, count: usize) -> u64 {
    let ends = live.log.segments.iter().take(count).map(|segment| segment.end);
    let expired = ends.take_while(|end| live.log.end.at_us.saturating_sub(end.at_us) >= DELETES_STAY_US);
    expired.last().map_or(0, |end| end.append)
}

/// The segments to clean, if the slowest reader has read up to `least_read`.
///
/// That is due when their rows or bytes have doubled since the last time, so a change is rewritten twice on average.
/// A log that has no room to double is cleaned when half of its room is used.
pub fn next_cleaning(live: &Live, least_read: u64) -> Option<&[Segment]> {
    let log = &live.log;
    // The newest stays, so that no reader which keeps up is at the border.
    let segments = &log.segments[..log.segments.len().saturating_sub(log.after(least_read).len().max(1))];
    let (clean, dirty) = segments.split_at(segments.partition_point(|it| log.is_cleaned_past(it.end)));
    let rows = |part: &[Segment]| part.iter().map(|it| it.block.rows).sum::<u64>();
    let bytes = |part: &[Segment]| part.iter().map(|it| it.block.content.bytes).sum::<u64>();
    let is_due = rows(dirty) >= rows(clean).max(DIRTY_ROWS_MIN)
        || bytes(dirty) >= bytes(clean).max(DIRTY_BYTES_MIN)
        || dirty.len() > SEGMENTS_MAX.saturating_sub(clean.len()) / 2;
    (live.definition.has_primary_key() && is_due).then_some(segments)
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
    live.log.start.append = live.log.start.append.max(expired_deletes(before, unchanged));
    true
}

#[cfg(test)]
mod tests {
    use shoal_types::{LiveDefinition, LiveKind, LiveRef, ObjectName};

    use super::*;
    use crate::append::extend;
    use crate::commit_join;

    /// Five appends of 600 changes each.
    fn source() -> Live {
        let mut live = Live::new(1, LiveDefinition::new(LiveKind::Source, ""));
        live.definition.set_primary_key(&[0]);
        for at_us in 1..=5 {
            extend("live/c", &mut live.log, Some(block(600)), None, at_us).unwrap();
        }
        live
    }

    fn block(rows: u64) -> Block {
        Block { rows, content: Live::new(1, LiveDefinition::new(LiveKind::Source, "")).stand_in() }
    }

    #[test]
    fn only_what_all_have_read_is_cleaned_and_not_twice() {
        let mut live = source();
        assert_eq!([1, 3, 5].map(|read| next_cleaning(&live, read).map(<[_]>::len)), [None, Some(3), Some(4)]);
        assert!(commit_cleaning(&mut live, &source(), &[None, None, Some(block(600)), Some(block(600))]));
        assert_eq!(next_cleaning(&live, 5), None);
    }

    #[test]
    fn a_few_long_rows_are_cleaned() {
        let mut live = source();
        assert_eq!(next_cleaning(&live, 1), None);
        live.log.segments[0].block.content.bytes = DIRTY_BYTES_MIN;
        assert!(next_cleaning(&live, 1).is_some());
    }

    #[test]
    fn a_log_without_room_to_double_is_cleaned_before_it_is_full() {
        let mut live = source();
        live.log.start.at_us = 700;
        let due = (6..).find(|at_us| {
            extend("live/c", &mut live.log, Some(block(600)), None, *at_us).unwrap();
            next_cleaning(&live, u64::MAX).is_some()
        });
        assert_eq!(due, Some(852));
    }

    #[test]
    fn deletes_go_after_an_hour_and_who_needs_them_is_refused() {
        let mut live = source();
        assert_eq!(expired_deletes(&live, 4), 0);
        extend("live/c", &mut live.log, Some(block(1)), None, DELETES_STAY_US + 3).unwrap();
        let before = live.clone();
        assert!(commit_cleaning(&mut live, &before, &[None, None, None, Some(block(9))]));
        let is_served = |after| live.log.require_deletes_after("live/c", after).is_ok();
        assert_eq!([0, 1, 2, 3, 4].map(is_served), [true, false, false, true, true]);
        let input = LiveRef { name: ObjectName::new("live/c").unwrap(), id: live.id };
        assert!(crate::check_input("live/new", &input, live.trimmed(), Some(&live)).is_ok());
        assert_eq!(live.trimmed().append, 0);
    }

    #[test]
    fn a_new_reader_stops_a_cleaning_and_a_join_shortens_it() {
        let (mut live, before, blocks) = (source(), source(), [Some(block(7)), None, None, None]);
        live.readers.push(LiveRef { name: ObjectName::new("live/v").unwrap(), id: 2 });
        assert!(!commit_cleaning(&mut live, &before, &blocks));
        live.readers.clear();
        assert!(commit_join(&mut live, &before.log.segments[1..3], &block(1_200)));
        assert!(commit_cleaning(&mut live, &before, &blocks));
        assert_eq!(live.log.segments.iter().map(|it| it.block.rows).collect::<Vec<_>>(), [7, 1_200, 600, 600]);
        assert!(live.log.is_cleaned_past(before.log.segments[3].end) && !live.log.is_cleaned_past(live.log.end));
    }
}
