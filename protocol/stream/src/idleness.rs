//! Decides how time goes on while no rows come. See docs/design/streams.md.

use std::collections::VecDeque;
use std::time::Duration;

use shoal_types::{Live, LiveDefinition, Mark};

/// A source without the option `idle` gets an append without rows after this time, which moves only `_at`.
const HEARTBEAT: Duration = Duration::from_mins(1);

/// The samples of a view's greatest watermark that span one wait.
const SAMPLES: u32 = 64;

/// The floors that a view keeps of one input. Only `late()` needs more than the last.
const FLOORS_MAX: usize = 64;

/// Ticks are at least this part of the time since the last rows apart, within these bounds.
const TICKS_PER_AGE: i64 = 8;
const TICKS_APART_US: (i64, i64) = (500_000, 59_000_000);

/// After so long without rows a source gets an append without any; `None` is never.
pub fn idle_after(source: &LiveDefinition) -> Option<Duration> {
    match source.idle_ms {
        0 => None,
        LiveDefinition::IDLE_UNSET => Some(HEARTBEAT),
        ms => Some(Duration::from_millis(ms)),
    }
}

/// Whether neither rows nor idle time were added since `mark`. Ticks do not count where they can be told from that.
pub fn is_quiet_since(source: &Live, mark: Mark) -> bool {
    let end = source.log.end;
    let follows_clock = source.definition.idle_ms != LiveDefinition::IDLE_UNSET && end.watermark_us.is_some();
    end == mark || follows_clock && (end.rows, end.watermark_us) == (mark.rows, mark.watermark_us)
}

/// How long a view waits for a source without new rows while its other inputs go on; `None` is for ever.
pub fn wait_for(source: &Live) -> Option<Duration> {
    idle_after(&source.definition).filter(|_| source.definition.idle_ms != LiveDefinition::IDLE_UNSET)
}

/// When a source whose last append was at `at_us` needs the next one, for windows over `_at` to close.
pub fn next_tick_us(window_ends: &[(i64, i64)], at_us: i64, last_rows_us: i64) -> Option<i64> {
    let next_end = |(step, offset): &(i64, i64)| {
        at_us.checked_add(step - at_us.saturating_sub(*offset).checked_rem_euclid(*step)?)
    };
    let apart_us = (at_us.saturating_sub(last_rows_us) / TICKS_PER_AGE).clamp(TICKS_APART_US.0, TICKS_APART_US.1);
    Some(window_ends.iter().filter_map(next_end).min()?.max(at_us.saturating_add(apart_us)))
}

/// What the keeper of a view has seen since one input last got rows.
#[derive(Debug, Default)]
pub struct QuietInput {
    rows: u64,
    /// The greatest watermark of the view's inputs at some times, oldest first.
    samples: VecDeque<(Duration, i64)>,
}

impl QuietInput {
    /// The greatest watermark of `wait` ago, if the sources of this input have had the same `rows` since.
    pub fn observe(&mut self, rows: u64, wait: Option<Duration>, greatest_us: i64, now: Duration) -> Option<i64> {
        if std::mem::replace(&mut self.rows, rows) != rows || wait.is_none() {
            self.samples.clear();
        }
        let wait = wait?;
        if self.samples.back().is_none_or(|(at, _)| now.saturating_sub(*at) >= wait / SAMPLES) {
            self.samples.push_back((now, greatest_us));
        }
        let old = self.samples.partition_point(|(at, _)| now.saturating_sub(*at) >= wait);
        self.samples.drain(..old.checked_sub(1)?);
        self.samples.front().map(|(_, us)| *us)
    }
}

/// Notes that a step raises the watermark of an input to that of `to`, which its log has not reached.
pub(crate) fn note_floor(view: &mut Live, input: usize, to: Mark, last_rows_append: u64) {
    let (mut floors, Some(us)) = (view.watermark_floors(input), to.watermark_us) else { return };
    floors.retain(|(after, _)| *after < last_rows_append);
    floors.push((last_rows_append, us));
    view.set_watermark_floors(input, &floors[floors.len().saturating_sub(FLOORS_MAX)..]);
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: Duration = Duration::from_mins(1);

    #[test]
    fn a_quiet_input_follows_the_others_one_wait_behind_and_batches_keep_their_time() {
        let (mut silent, mut batched, mut failing) = <(QuietInput, QuietInput, QuietInput)>::default();
        for second in 0..1_000u64 {
            let (now, greatest) = (Duration::from_secs(second), second as i64);
            assert_eq!(silent.observe(0, Some(IDLE), greatest, now), (second >= 60).then_some(greatest - 60));
            // All inputs get a batch every 70 seconds, this one a little later.
            let batches = second.saturating_sub(5) / 70;
            assert!(batched.observe(batches, Some(IDLE), greatest / 70, now) <= Some(batches as i64));
            assert_eq!(failing.observe(0, (second % 50 > 0).then_some(IDLE), greatest, now), None);
        }
        assert!(silent.samples.len() <= SAMPLES as usize + 1);
    }

    #[test]
    fn the_first_tick_is_at_the_end_of_the_window_and_later_ones_thin_out() {
        const SECOND: i64 = 1_000_000;
        assert_eq!(next_tick_us(&[(3_600 * SECOND, 0)], 5 * SECOND, 5 * SECOND), Some(3_600 * SECOND));
        assert_eq!(next_tick_us(&[], 0, 0), None);
        let ticks = std::iter::successors(Some(0), |at| next_tick_us(&[(SECOND, 0)], *at, 0));
        assert!((60..110).contains(&ticks.take_while(|at| *at < 3_600 * SECOND).count()));
    }
}
