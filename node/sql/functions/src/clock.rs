//! Converts between the ticks that a timestamp stores and the date and time that they stand for.

use arrow::array::timezone::Tz;
use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use chrono::{DateTime, Datelike, FixedOffset, LocalResult, NaiveDateTime, Offset, TimeDelta, TimeZone};
use datafusion::common::{DataFusionError, Result as DfResult};
use shoal_arrow::error::external;
use shoal_types::{Error, ErrorCode};

use crate::kernel::{is_text, value_type};

/// The type `TIMESTAMP`. Microseconds hold every year of the calendar; nanoseconds end in 2262.
pub const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

pub(crate) const SECOND_NS: i64 = 1_000_000_000;
pub(crate) const DAY_NS: i64 = 86_400 * SECOND_NS;

/// The unit and the zone of a timestamp type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TimestampClock {
    pub tick_ns: i64,
    pub zone: Option<Tz>,
}

impl TimestampClock {
    pub(crate) fn of(timestamp: &DataType) -> DfResult<Self> {
        let zone = match timestamp {
            DataType::Timestamp(_, Some(zone)) => Some(parse_zone(zone)?),
            _ => None,
        };
        Ok(Self { tick_ns: tick_ns(timestamp), zone })
    }

    /// Returns the moment with the offset of the zone, which is zero if there is no zone.
    pub(crate) fn read(self, ticks: i64) -> Option<DateTime<FixedOffset>> {
        let per_second = SECOND_NS / self.tick_ns;
        let fraction = ticks.rem_euclid(per_second) * self.tick_ns;
        let utc = DateTime::from_timestamp(ticks.div_euclid(per_second), fraction as u32)?;
        Some(self.zone.map_or(utc.fixed_offset(), |zone| utc.with_timezone(&zone).fixed_offset()))
    }

    /// Returns the ticks of a time in UTC, if they fit.
    pub(crate) fn ticks(self, utc: NaiveDateTime) -> Option<i64> {
        let utc = utc.and_utc();
        let whole = utc.timestamp().checked_mul(SECOND_NS / self.tick_ns)?;
        whole.checked_add(i64::from(utc.timestamp_subsec_nanos()) / self.tick_ns)
    }
}

/// Returns the nanoseconds in one tick of a timestamp, duration or time.
pub(crate) fn tick_ns(of: &DataType) -> i64 {
    use DataType::{Duration, Time32, Time64, Timestamp};
    match of {
        Timestamp(unit, _) | Duration(unit) | Time32(unit) | Time64(unit) => match unit {
            TimeUnit::Second => SECOND_NS,
            TimeUnit::Millisecond => 1_000_000,
            TimeUnit::Microsecond => 1_000,
            TimeUnit::Nanosecond => 1,
        },
        _ => DAY_NS,
    }
}

/// Returns the timestamp type as which a function takes a timestamp, a date or a text.
pub(crate) fn timestamp_type(of: &DataType) -> Option<DataType> {
    match value_type(of) {
        timestamp @ DataType::Timestamp(..) => Some(timestamp.clone()),
        DataType::Date32 | DataType::Date64 => Some(TIMESTAMP),
        other => is_text(other).then_some(TIMESTAMP),
    }
}

/// Returns the ticks of timestamps, durations or times, without a copy.
pub(crate) fn ticks_of(times: &ArrayRef) -> DfResult<Int64Array> {
    Ok(cast(times, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

/// Counts the months since the year 0.
pub(crate) fn month_number(day: &impl Datelike) -> i32 {
    day.year() * 12 + day.month0() as i32
}

pub(crate) fn out_of_range(function: &str) -> DataFusionError {
    let hint = "TIMESTAMP(9) holds the years 1678 to 2261; cast(… AS TIMESTAMP(6)) holds all from 1 to 9999";
    external(Error::invalid(format!("{function}: a time is out of range"), hint))
}

/// Converts a local time to UTC. An ambiguous time takes the later instant; a skipped time takes
/// the offset before the transition.
pub(crate) fn moment(shown: NaiveDateTime, zone: &Tz) -> Option<NaiveDateTime> {
    match zone.from_local_datetime(&shown) {
        LocalResult::Single(then) | LocalResult::Ambiguous(_, then) => Some(then.naive_utc()),
        LocalResult::None => {
            /// No zone's transition skips more than this.
            const LEAP_MAX: TimeDelta = TimeDelta::hours(24);
            let before = zone.offset_from_utc_datetime(&shown.checked_sub_signed(LEAP_MAX)?);
            shown.checked_sub_offset(before.fix())
        }
    }
}

pub(crate) fn parse_zone(name: &str) -> DfResult<Tz> {
    name.parse().map_err(|_| {
        let what = format!("there is no time zone '{name}'; zones are named as 'Europe/Berlin', 'UTC' or '+02:00'");
        external(Error::invalid(what, "").with_code(ErrorCode::UndefinedTimeZone))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> NaiveDateTime {
        text.parse().unwrap()
    }

    #[test]
    fn clocks_that_are_changed_show_each_time_once() {
        let berlin = parse_zone("Europe/Berlin").unwrap();
        for (shown, expected) in [
            ("2024-07-01T12:00:00", "2024-07-01T10:00:00"),
            ("2024-01-01T12:00:00", "2024-01-01T11:00:00"),
            // This time occurs twice that night.
            ("2024-10-27T02:30:00", "2024-10-27T01:30:00"),
            // This time is skipped that night.
            ("2024-03-31T02:30:00", "2024-03-31T01:30:00"),
        ] {
            assert_eq!(moment(at(shown), &berlin), Some(at(expected)), "{shown}");
        }
        assert!(parse_zone("Mars/Olympus").is_err());
    }
}
