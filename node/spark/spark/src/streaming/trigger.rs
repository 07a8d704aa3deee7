//! When a query looks for new rows, and when it ends.

use std::time::Duration;

use shoal_engine::BatchLimit;
use shoal_spark_plan::unsupported;
use shoal_types::Result;

use super::context::now_ms;
use super::options::parse_duration_ms;
use crate::messages::streaming::StreamStart;

/// Without an interval, an idle query pauses for a tenth of the time since its last batch, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    AtOnce,
    Every { ms: i64 },
    AvailableNow,
    Once,
}

impl Trigger {
    pub(super) fn of(start: &StreamStart) -> Result<Self> {
        if start.continuous.is_some() || start.real_time.is_some() {
            return Err(unsupported("the triggers continuous and realTime", "use processingTime"));
        }
        Ok(match start.interval.as_deref().map(parse_duration_ms).transpose()? {
            None if start.available_now => Self::AvailableNow,
            None if start.once => Self::Once,
            None | Some(0) => Self::AtOnce,
            Some(ms) => Self::Every { ms },
        })
    }

    /// Whether the query ends with the rows that were there at its start.
    pub(super) fn is_bounded(self) -> bool {
        matches!(self, Self::AvailableNow | Self::Once)
    }

    pub(super) fn limit(self, given: BatchLimit) -> BatchLimit {
        if self == Self::Once { BatchLimit::NONE } else { given }
    }

    /// Returns the pause after a poll that began at `began_ms`. Intervals are aligned to the clock, as in Spark.
    pub(super) fn pause(self, began_ms: i64, idle_time: Option<Duration>) -> Duration {
        match self {
            Self::Every { ms } => Duration::from_millis(((began_ms / ms + 1) * ms - now_ms()).clamp(0, ms) as u64),
            _ => idle_time.map_or(Duration::ZERO, |time| (time / 10).clamp(PAUSE_MIN, PAUSE_MAX)),
        }
    }
}
