//! Judges the logs of the sources by what was pushed and produced.

use std::collections::{BTreeMap, BTreeSet};

use shoal_types::Live;

use super::{DELAY_US, EVENTS_ONCE, FED, Inspected, PUSHED, Streams, Verdict, WATERMARKS_FOLLOW_ROWS};
use crate::compute::{Fact, LiveRow};

impl Streams {
    /// A pusher sends again until it is acknowledged, so its events are numbered without a gap.
    pub(super) fn judge_pushed(&self, pushed: &Inspected, receipts: usize) -> Verdict {
        let mut appends_of: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
        for row in &pushed.log {
            let Some(event) = row.event() else { return Err((EVENTS_ONCE, format!("nobody has pushed {row:?}"))) };
            let appends = appends_of.entry(event.origin).or_default();
            if event.number != appends.len() as u64 {
                return Err((EVENTS_ONCE, format!("'{PUSHED}' has {row:?} behind {} of its pusher", appends.len())));
            }
            appends.push(row.append);
        }
        for receipt in &self.receipts[..receipts] {
            let append_of = |number: u64| appends_of.get(&receipt.origin)?.get(number as usize).copied();
            if let Some(number) = receipt.numbers.clone().find(|number| append_of(*number) != Some(receipt.append)) {
                let (origin, told, is) = (receipt.origin, receipt.append, append_of(number));
                let what =
                    format!("event {number} of pusher {origin} was acknowledged as append {told}, and is in {is:?}");
                return Err((EVENTS_ONCE, what));
            }
        }
        judge_watermarks(PUSHED, &pushed.log, false)
    }

    /// Each message below the position is in the source once and in order, or was set aside once.
    /// Only one that the broker has forgotten may be missing, and then a loss is reported.
    pub(super) fn judge_fed(&self, fed: &Live, errors: &[LiveRow]) -> Verdict {
        let Some(rows) = self.rows_until(FED, fed.log.end) else { return Ok(()) };
        let reports = errors.iter().filter_map(|row| if let Fact::Bad(place) = &row.fact { Some(place) } else { None });
        let mut reported = BTreeSet::new();
        for place in reports {
            if !reported.insert(place.as_str()) && place.contains("offset") {
                return Err((EVENTS_ONCE, format!("the bad record at {place} was set aside twice")));
            }
        }
        for (origin, partition) in (0u32..).zip(&self.broker.partitions) {
            let position = fed.position.offsets.get(&origin.to_string()).copied().unwrap_or(0);
            let has_loss = reported.contains(format!("partition {origin}").as_str());
            let mut events = rows.iter().filter_map(LiveRow::event).filter(|event| event.origin == origin).peekable();
            for (offset, message) in (0..position).zip(&partition.messages) {
                let place = || format!("partition {origin}, offset {offset}");
                let is_there = match message {
                    Some(event) => events.next_if_eq(event).is_some(),
                    None => reported.contains(place().as_str()),
                };
                let is_lost = has_loss && offset < partition.first;
                if !is_there && !is_lost {
                    return Err((EVENTS_ONCE, format!("'{FED}' has passed over the message at {}", place())));
                }
            }
            if let Some(event) = events.next() {
                let what = format!("'{FED}' is at offset {position}, and has {event:?} twice, out of order or early");
                return Err((EVENTS_ONCE, what));
            }
        }
        judge_watermarks(FED, rows, true)
    }
}

/// An append moves the watermark to its latest event less the delay; a slow partition `may_hold` it
/// back. Only appends without rows move it further.
fn judge_watermarks(name: &str, rows: &[LiveRow], may_hold: bool) -> Verdict {
    let (mut latest_us, mut previous) = (None, None::<&LiveRow>);
    for row in rows {
        if let Some(previous) = previous.filter(|previous| previous.append != row.append) {
            let by_rows = previous.watermark_us.max(latest_us.map(|latest: i64| latest - DELAY_US));
            let least = if may_hold { previous.watermark_us } else { by_rows };
            if row.watermark_us < least || (row.append == previous.append + 1 && row.watermark_us > by_rows) {
                let (append, is) = (row.append, row.watermark_us);
                let what =
                    format!("before append {append} of '{name}' the watermark is {is:?}; its rows give {by_rows:?}");
                return Err((WATERMARKS_FOLLOW_ROWS, what));
            }
        }
        (latest_us, previous) = (latest_us.max(row.event().map(|event| event.time_us)), Some(row));
    }
    Ok(())
}
