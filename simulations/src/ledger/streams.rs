//! Streams: what was pushed and produced, and what clients have seen of it.
//!
//! ```text
//!   pushers ─▶ PUSHED ─┬─▶ WINDOWS ─▶ WINDOWS_OUT ─▶ broker
//!                      └─▶ TOTALS
//!   broker ─▶ FED ─────┬───▲
//!              │       └─▶ FED_OUT ─▶ broker
//!              └─▶ ERRORS
//! ```
//!
//! The mesh decides the order of a log. The ledger learns it from the first client that sees each
//! row, and holds everybody else to that. The views' oracle is computed from those rows.

mod sources;
#[cfg(test)]
mod tests;
mod views;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use shoal_types::{Live, Mark};

use super::broker::Broker;
use crate::compute::LiveRow;

pub(crate) const PUSHED: &str = "live/pushed";
pub(crate) const FED: &str = "live/fed";
pub(crate) const ERRORS: &str = "live/fed.errors";
pub(crate) const TOTALS: &str = "live/totals";
pub(crate) const WINDOWS: &str = "live/windows";
pub(crate) const WINDOWS_OUT: &str = "live/windows-out";
pub(crate) const FED_OUT: &str = "live/fed-out";

/// The order in which an inspection reads the names: each before those that it must not be ahead of.
pub(crate) const READING_ORDER: [&str; 7] = [WINDOWS_OUT, FED_OUT, WINDOWS, TOTALS, PUSHED, FED, ERRORS];

/// How far the watermark of a source stays behind its latest event.
pub(crate) const DELAY_US: i64 = 1_000_000;

/// The names of the invariants; `invariants::streams` says what each promises.
pub(crate) const EVENTS_ONCE: &str = "events-once";
pub(crate) const WATERMARKS_FOLLOW_ROWS: &str = "watermarks-follow-rows";
pub(crate) const POSITIONS_ADVANCE: &str = "positions-advance";
pub(crate) const VIEWS_ARE_RIGHT: &str = "views-are-right";
pub(crate) const WINDOWS_ONCE: &str = "windows-once";
pub(crate) const CLEANING_KEEPS_ROWS: &str = "cleaning-keeps-rows";
pub(crate) const SINKS_DELIVER: &str = "sinks-deliver";

/// The invariant that is broken, and how.
pub(crate) type Verdict = Result<(), (&'static str, String)>;

#[derive(Default)]
pub(crate) struct Streams {
    pub(crate) broker: Broker,
    /// The pushes that were acknowledged, in that order.
    pub(crate) receipts: Vec<Receipt>,
    /// Clients that have not ended.
    pub(crate) clients: u32,
    /// What the streams have yet to do; `None` once they have caught up, or if there are none.
    pub(crate) backlog: Option<String>,
    /// The inspections that were judged.
    pub(crate) inspections: u64,
    /// The logs of changes that were judged after a cleaning.
    pub(crate) cleaned_logs: u64,
    logs: BTreeMap<String, KnownLog>,
    /// The value of each name at the latest inspection.
    values: BTreeMap<&'static str, Arc<Live>>,
}

/// What a pusher was told.
pub(crate) struct Receipt {
    pub(crate) origin: u32,
    pub(crate) numbers: Range<u64>,
    pub(crate) append: u64,
}

#[derive(Default)]
struct KnownLog {
    /// Its first rows, without a gap. Retention may have dropped them since.
    rows: Vec<LiveRow>,
    /// How many of them its sink has brought to the broker.
    delivered: usize,
}

/// One live name as an inspection has read it.
pub(crate) struct Inspected {
    pub(crate) live: Arc<Live>,
    /// The rows of its segments, and of its runs.
    pub(crate) log: Vec<LiveRow>,
    pub(crate) kept: Vec<LiveRow>,
}

/// All names of [`READING_ORDER`].
pub(crate) type Inspection = BTreeMap<&'static str, Inspected>;

impl Streams {
    /// A client has read rows of a log, behind so many others.
    pub(crate) fn saw(&mut self, name: &str, behind: u64, rows: &[LiveRow]) -> Verdict {
        let known = &mut self.logs.entry(name.to_owned()).or_default().rows;
        // Retention was faster than all clients. The log's sink will fill the gap.
        let Some(seen) = known.get(behind as usize..) else { return Ok(()) };
        if let Some((place, (was, is))) = (behind..).zip(seen.iter().zip(rows)).find(|(_, (was, is))| was != is) {
            let invariant = if name == WINDOWS { WINDOWS_ONCE } else { EVENTS_ONCE };
            return Err((invariant, format!("row {place} of '{name}' was {was:?}, and now is {is:?}")));
        }
        let new = rows.get(seen.len()..).unwrap_or_default();
        known.extend_from_slice(new);
        Ok(())
    }

    /// The broker has got rows from the sink of a log. They may repeat appends, and must skip none.
    pub(crate) fn delivered(&mut self, name: &str, rows: &[LiveRow]) -> Verdict {
        let (log, first) = (self.logs.entry(name.to_owned()).or_default(), rows.first().map_or(0, |row| row.append));
        let behind = log.rows[..log.delivered].partition_point(|row| row.append < first);
        self.saw(name, behind as u64, rows).map_err(|(_, what)| (SINKS_DELIVER, format!("in a delivery, {what}")))?;
        let log = self.logs.entry(name.to_owned()).or_default();
        log.delivered = log.delivered.max(behind + rows.len());
        Ok(())
    }

    /// Judges an inspection that began after the one before it had ended, and after so many receipts.
    pub(crate) fn inspected(&mut self, inspection: &Inspection, receipts: usize) -> Verdict {
        self.inspections += 1;
        for (name, Inspected { live, log, .. }) in inspection {
            if let Some(before) = self.values.insert(*name, live.clone()) {
                judge_advance(name, &before, live)?;
            }
            if log.len() as u64 != live.log.rows() {
                return Err((EVENTS_ONCE, format!("'{name}' counts {} rows, and has {}", live.log.rows(), log.len())));
            }
            self.saw(name, live.log.start.rows, log)?;
        }
        self.judge_pushed(&inspection[PUSHED], receipts)?;
        self.judge_fed(&inspection[FED].live, &inspection[ERRORS].log)?;
        self.judge_totals(&inspection[TOTALS])?;
        self.judge_windows(&inspection[WINDOWS])?;
        for (sink, input) in [(WINDOWS_OUT, WINDOWS), (FED_OUT, FED)] {
            let (said, are) = (inspection[sink].live.read[0].rows, self.logs[input].delivered as u64);
            if said > are {
                return Err((SINKS_DELIVER, format!("'{sink}' is at row {said}, and the broker has got {are}")));
            }
        }
        Ok(())
    }

    /// What is left to do, once nothing is pushed or produced any more.
    pub(crate) fn backlog_of(&self, inspection: &Inspection) -> Option<String> {
        let offsets = &inspection[FED].live.position.offsets;
        let is_read = |(number, end): (usize, u64)| offsets.get(&number.to_string()).copied().unwrap_or(0) == end;
        let is_fed = self.broker.partitions.iter().map(|partition| partition.end()).enumerate().all(is_read);
        let lags = |live: &Live| {
            let mut inputs = live.definition.inputs.iter().zip(&live.read);
            inputs.any(|(input, read)| read.rows < inspection[input.name.as_str()].live.log.end.rows)
        };
        let behind = inspection.iter().find(|(name, it)| lags(&it.live) || (**name == FED && !is_fed));
        if let Some((name, it)) = behind {
            return Some(format!("'{name}' is behind; its error: {}", it.live.error.as_deref().unwrap_or("none")));
        }
        views::has_open_window(&inspection[WINDOWS]).then(|| format!("'{WINDOWS}' has not closed its last window"))
    }

    /// The rows of a log up to a mark, if clients have seen all of them.
    fn rows_until(&self, name: &str, mark: Mark) -> Option<&[LiveRow]> {
        let rows = &self.logs.get(name)?.rows;
        (rows.len() as u64 >= mark.rows).then(|| &rows[..rows.partition_point(|row| row.append <= mark.append)])
    }
}

fn judge_advance(name: &str, before: &Live, now: &Live) -> Verdict {
    let marks = |live: &Live| [live.log.start, live.log.end].into_iter().chain(live.read.clone());
    let goes_back = |(was, is): &(Mark, Mark)| {
        is.append < was.append || is.rows < was.rows || is.at_us < was.at_us || is.watermark_us < was.watermark_us
    };
    if let Some((was, is)) = marks(before).zip(marks(now)).find(goes_back) {
        return Err((POSITIONS_ADVANCE, format!("'{name}' was at {was:?}, and now is at {is:?}")));
    }
    let (was, is) = (&before.position.offsets, &now.position.offsets);
    // Notes, such as the hash of a loss that was told, have no order.
    let mut offsets = was.iter().filter(|(key, _)| !key.starts_with(shoal_ports::Fetch::NOTE));
    if now.id != before.id || offsets.any(|(partition, offset)| is.get(partition) < Some(offset)) {
        return Err((POSITIONS_ADVANCE, format!("'{name}' was at the offsets {was:?}, and now is at {is:?}")));
    }
    Ok(())
}
