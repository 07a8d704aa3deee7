//! Implements `time_bucket` and `date_bin` for all years. Both take a width, a time, and perhaps the
//! start of one bucket.

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::array::{Array, ArrayRef, AsArray, Int64Array, IntervalMonthDayNanoArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalMonthDayNanoType, TimeUnit};
use chrono::{Months, TimeZone};
use datafusion::common::{Result as DfResult, exec_err, plan_err};
use datafusion::logical_expr::ScalarUDF;

use crate::clock::{DAY_NS, TimestampClock, moment, month_number, out_of_range, parse_zone, ticks_of, timestamp_type};
use crate::in_zone::local;
use crate::intervals::{INTERVAL, length_ns};
use crate::kernel::{ScalarDefinition, argument_type, is_text};
use crate::time_spans::TimeSpans;

/// The days from 1970 to 2000.
const DAYS_TO_2000: i64 = 10_957;

/// Buckets of months start on 2000-01-01. All others start two days later, on a Monday.
pub(crate) fn time_bucket() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], to: &DataType| bucket_all(args, to, first_day, None);
    ScalarDefinition { name: "time_bucket", takes, gives: |args| argument_type(args, 1), compute }.into_function()
}

/// `time_bucket(width, moment, zone)`. Days and months are local. Other widths are time that passes.
pub(crate) fn bucket_in_zone() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [_, _, _] => Ok([takes(&types[..2])?, vec![DataType::Utf8]].concat()),
        _ => plan_err!("__bucket_in_zone takes an interval, a moment and a zone"),
    };
    let compute = |args: &[ArrayRef], to: &DataType| {
        let zone = args[2].as_string::<i32>().iter().flatten().next().map(parse_zone).transpose()?;
        bucket_all(&args[..2], to, first_day, zone)
    };
    ScalarDefinition { name: "__bucket_in_zone", takes, gives: |args| argument_type(args, 1), compute }.into_function()
}

fn first_day(width: IntervalMonthDayNano) -> i64 {
    DAYS_TO_2000 + if width.months == 0 { 2 } else { 0 }
}

/// Buckets start on 1970-01-01.
pub(crate) fn date_bin() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], to: &DataType| bucket_all(args, to, |_| 0, None);
    ScalarDefinition { name: "date_bin", takes, gives: |args| argument_type(args, 1), compute }.into_function()
}

fn takes(types: &[DataType]) -> DfResult<Vec<DataType>> {
    let time_type = |of: &DataType| match of {
        DataType::Time32(_) | DataType::Time64(_) => Some(DataType::Time64(TimeUnit::Nanosecond)),
        other => timestamp_type(other),
    };
    match (types, types.get(1).and_then(time_type)) {
        ([width, _, origin @ ..], Some(time))
            if (matches!(width, DataType::Interval(_)) || is_text(width))
                && origin.len() <= 1
                && origin.iter().all(|origin| time_type(origin).is_some()) =>
        {
            Ok([vec![INTERVAL], vec![time; 1 + origin.len()]].concat())
        }
        _ => plan_err!("a bucket takes an interval and a time, as in time_bucket(INTERVAL '6 hours', t)"),
    }
}

fn bucket_all(
    args: &[ArrayRef],
    to: &DataType,
    origin_days: fn(IntervalMonthDayNano) -> i64,
    zone: Option<Tz>,
) -> DfResult<ArrayRef> {
    let (widths, times) = (args[0].as_primitive::<IntervalMonthDayNanoType>(), ticks_of(&args[1])?);
    let origins = args.get(2).map(ticks_of).transpose()?;
    let clock = TimestampClock { zone: None, ..TimestampClock::of(to)? };
    if let Some(width) = fixed_width(widths, clock).filter(|_| origins.is_none() && zone.is_none()) {
        let spans = TimeSpans { width, origin: origin_days(widths.value(0)) * (DAY_NS / clock.tick_ns) };
        return Ok(cast(&spans.map(&times, |start| start.ok_or_else(|| out_of_range("time_bucket")))?, to)?);
    }
    let one = |row: usize| -> DfResult<Option<i64>> {
        if args.iter().any(|arg| arg.is_null(row)) {
            return Ok(None);
        }
        let width = widths.value(row);
        if length_ns(width) <= 0 || width.months != 0 && (width.days, width.nanoseconds) != (0, 0) {
            return exec_err!("the width of a bucket is positive, and either months or days and less");
        }
        let default = origin_days(width) * (DAY_NS / clock.tick_ns);
        let origin = origins.as_ref().map_or(default, |origins| origins.value(row));
        let start = match &zone {
            Some(zone) => local_bucket(width, times.value(row), origin, clock, zone),
            None => bucket(width, times.value(row), origin, clock),
        };
        start.map(Some).ok_or_else(|| out_of_range("time_bucket"))
    };
    Ok(cast(&(0..times.len()).map(one).collect::<DfResult<Int64Array>>()?, to)?)
}

/// The ticks of a width that all rows have, if that is a positive whole number.
fn fixed_width(widths: &IntervalMonthDayNanoArray, clock: TimestampClock) -> Option<i64> {
    let first = *widths.values().first().filter(|first| first.months == 0 && widths.null_count() == 0)?;
    let width_ns = i64::try_from(length_ns(first)).ok().filter(|ns| *ns > 0 && ns % clock.tick_ns == 0)?;
    widths.values().iter().all(|width| *width == first).then_some(width_ns / clock.tick_ns)
}

/// `origin` is a local time.
fn local_bucket(width: IntervalMonthDayNano, ticks: i64, origin: i64, clock: TimestampClock, zone: &Tz) -> Option<i64> {
    let read = |ticks| Some(clock.read(ticks)?.naive_utc());
    if width.nanoseconds != 0 {
        return bucket(width, ticks, clock.ticks(moment(read(origin)?, zone)?)?, clock);
    }
    let start = read(bucket(width, clock.ticks(local(read(ticks)?, zone)?)?, origin, clock)?)?;
    // A day whose midnight is repeated begins with the first.
    clock.ticks(zone.from_local_datetime(&start).earliest().map(|it| it.naive_utc()).or_else(|| moment(start, zone))?)
}

fn bucket(width: IntervalMonthDayNano, ticks: i64, origin: i64, clock: TimestampClock) -> Option<i64> {
    if width.months == 0 {
        let tick_ns = i128::from(clock.tick_ns);
        let past_ns = ((i128::from(ticks) - i128::from(origin)) * tick_ns).rem_euclid(length_ns(width));
        return i64::try_from((i128::from(ticks) * tick_ns - past_ns).div_euclid(tick_ns)).ok();
    }
    let (time, origin) = (clock.read(ticks)?.naive_utc(), clock.read(origin)?.naive_utc());
    let start = |months: i32| match months < 0 {
        true => origin.checked_sub_months(Months::new(months.unsigned_abs())),
        false => origin.checked_add_months(Months::new(months.unsigned_abs())),
    };
    let months = (month_number(&time) - month_number(&origin)).div_euclid(width.months) * width.months;
    let first = start(months)?;
    clock.ticks(if first <= time { first } else { start(months.checked_sub(width.months)?)? })
}
