//! Writes dates, times and intervals, to the microsecond. The styles of text are `ISO` and `postgres`.

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{
    DataType, Date32Type, DurationMicrosecondType, Int64Type, IntervalMonthDayNanoType, Time64MicrosecondType, TimeUnit,
};
use arrow::temporal_conversions::date32_to_datetime;
use chrono::{DateTime, Datelike, Offset, TimeZone};

use super::{ValueWriter, cast, primitive, print};
use crate::error::Result;

const DAY_US: i64 = 86_400_000_000;

/// PostgreSQL counts from the year 2000.
pub(crate) const EPOCH_DAYS: i32 = 10_957;
pub(crate) const EPOCH_US: i64 = EPOCH_DAYS as i64 * DAY_US;

pub(super) fn date(values: &ArrayRef, is_binary: bool) -> Result<ValueWriter> {
    primitive::<Date32Type>(values, move |days, out| match is_binary {
        true => out.extend(days.saturating_sub(EPOCH_DAYS).to_be_bytes()),
        false => write_day(days, |_| {}, out),
    })
}

pub(super) fn time(values: &ArrayRef, is_binary: bool) -> Result<ValueWriter> {
    primitive::<Time64MicrosecondType>(values, move |us, out| match is_binary {
        true => out.extend(us.to_be_bytes()),
        false => write_clock(us, out),
    })
}

pub(super) fn timestamp(values: &ArrayRef, is_binary: bool, zone: Option<Tz>) -> Result<ValueWriter> {
    let values = match values.data_type() {
        // A cast would round times before 1970 up.
        DataType::Timestamp(TimeUnit::Nanosecond, _) => {
            let ns = cast(values, &DataType::Int64)?;
            Arc::new(ns.as_primitive::<Int64Type>().unary::<_, Int64Type>(|ns| ns.div_euclid(1_000)))
        }
        _ => cast(values, &DataType::Timestamp(TimeUnit::Microsecond, zone.map(|_| "+00:00".into())))?,
    };
    primitive::<Int64Type>(&values, move |us, out| {
        if is_binary {
            return out.extend(us.saturating_sub(EPOCH_US).to_be_bytes());
        }
        let offset = zone.zip(DateTime::from_timestamp_micros(us));
        let offset = offset.map(|(zone, at)| zone.offset_from_utc_datetime(&at.naive_utc()).fix().local_minus_utc());
        let local = us.saturating_add(i64::from(offset.unwrap_or(0)) * 1_000_000);
        let clock = |out: &mut Vec<u8>| {
            out.push(b' ');
            write_clock(local.rem_euclid(DAY_US), out);
            if let Some(seconds) = offset {
                out.push(if seconds < 0 { b'-' } else { b'+' });
                write_clock(i64::from(seconds) * 1_000_000, out);
                while out.ends_with(b":00") {
                    out.truncate(out.len() - 3);
                }
            }
        };
        write_day(local.div_euclid(DAY_US) as i32, clock, out);
    })
}

pub(super) fn interval(values: &ArrayRef, is_binary: bool) -> Result<ValueWriter> {
    let write = move |months: i32, days: i32, us: i64, out: &mut Vec<u8>| match is_binary {
        true => out.extend(us.to_be_bytes().into_iter().chain(days.to_be_bytes()).chain(months.to_be_bytes())),
        false => write_interval(months, days, us, out),
    };
    if matches!(values.data_type(), DataType::Duration(_)) {
        return primitive::<DurationMicrosecondType>(values, move |us, out| {
            write(0, (us / DAY_US) as i32, us % DAY_US, out)
        });
    }
    primitive::<IntervalMonthDayNanoType>(values, move |it, out| write(it.months, it.days, it.nanoseconds / 1_000, out))
}

/// Writes the day, the time within it, and the era. Other writers mean infinity by a day beyond the calendar.
fn write_day(days: i32, clock: impl FnOnce(&mut Vec<u8>), out: &mut Vec<u8>) {
    let Some(day) = date32_to_datetime(days) else {
        return out.extend_from_slice(if days < 0 { b"-infinity" } else { b"infinity" });
    };
    let (is_common_era, year) = day.year_ce();
    print(out, format_args!("{year:04}-{:02}-{:02}", day.month(), day.day()));
    clock(out);
    if !is_common_era {
        out.extend_from_slice(b" BC");
    }
}

/// Leaves out the sign.
fn write_clock(us: i64, out: &mut Vec<u8>) {
    let (seconds, fraction) = (us.unsigned_abs() / 1_000_000, us.unsigned_abs() % 1_000_000);
    print(out, format_args!("{:02}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60));
    if fraction > 0 {
        print(out, format_args!(".{fraction:06}"));
        while out.pop_if(|digit| *digit == b'0').is_some() {}
    }
}

/// `1 year 2 mons -3 days +04:05:06`.
fn write_interval(months: i32, days: i32, us: i64, out: &mut Vec<u8>) {
    let (mut space, mut plus) = ("", "");
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            let (sign, plural) = (if count > 0 { plus } else { "" }, if count == 1 { "" } else { "s" });
            print(out, format_args!("{space}{sign}{count} {unit}{plural}"));
            (space, plus) = (" ", if count < 0 { "+" } else { "" });
        }
    }
    if us != 0 || space.is_empty() {
        print(out, format_args!("{space}{}", if us < 0 { "-" } else { plus }));
        write_clock(us, out);
    }
}
