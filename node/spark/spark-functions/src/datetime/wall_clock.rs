//! Dates and timestamps made of what a clock shows, and the times that clocks in other zones show.

use arrow::array::ArrayRef;
use arrow::datatypes::Decimal128Type;
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::SparkTimeZone;
use super::arguments::{flag_at, in_range, is_try, temporal_by_row, zone_of};
use super::calendar::{Date, MICROS_PER_MINUTE, join, time_of};
use crate::by_row::LastCompiled;
use crate::function::FunctionFamily;
use crate::{CastMode, FunctionCall, Kernel, KernelArguments, SparkFunction, cast, error};

use SparkType::{Integer, String as TEXT, Timestamp, TimestampNtz};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["make_date"], |call| {
            let parts = call.with_leniency(call.arguments_as([Integer, Integer, Integer])?.into());
            let make = if call.is_lenient() { Kernel::call } else { Kernel::call_strict };
            Ok(make(&MAKE_DATE, parts, &SparkType::Date))
        }),
        SparkFunction::scalar(
            &["make_timestamp", "make_timestamp_ltz", "try_make_timestamp", "try_make_timestamp_ltz"],
            |call| make_timestamp(call, &Timestamp),
        ),
        SparkFunction::scalar(&["make_timestamp_ntz", "try_make_timestamp_ntz"], |call| {
            make_timestamp(call, &TimestampNtz)
        }),
        SparkFunction::scalar(&["from_utc_timestamp"], |call| {
            let [instant, zone] = call.arguments_as([Timestamp, TEXT])?;
            Ok(CONVERT.call_strict(vec![lit("UTC"), zone, instant], &Timestamp))
        }),
        SparkFunction::scalar(&["to_utc_timestamp"], |call| {
            let [instant, zone] = call.arguments_as([Timestamp, TEXT])?;
            Ok(CONVERT.call_strict(vec![zone, lit("UTC"), instant], &Timestamp))
        }),
        SparkFunction::scalar(&["convert_timezone"], |call| {
            if call.arguments.len() == 2 {
                call.arguments.insert(0, call.context.call("current_timezone", Vec::new())?);
            }
            Ok(CONVERT.call_strict(call.arguments_as([TEXT, TEXT, TimestampNtz])?.into(), &TimestampNtz))
        }),
    ],
    kernels: &[MAKE_DATE, MAKE_TIMESTAMP, JOIN, CONVERT],
};

const MAKE_DATE: Kernel = Kernel {
    name: "spark_make_date_or_fail",
    run: |arguments| {
        let days = days(arguments)?;
        temporal_by_row(arguments, arguments.is_lenient(), |row| days(row).map(Some))
    },
};
const MAKE_TIMESTAMP: Kernel = Kernel { name: "spark_make_timestamp", run: make_timestamps };
const JOIN: Kernel = Kernel {
    name: "spark_join_date_and_time",
    run: |arguments| {
        let (days, times, names) = (arguments.counts(0)?, arguments.counts(1)?, arguments.text(2)?);
        let mut zones = LastCompiled::new();
        temporal_by_row(arguments, flag_at(arguments, 3), |row| {
            let zone = zones.get(names.value(row), SparkTimeZone::named)?;
            in_range(join(days.value(row), times.value(row) / 1000).and_then(|local| zone.to_instant(local)))
        })
    },
};
const CONVERT: Kernel = Kernel { name: "spark_convert_timezone", run: convert };

fn make_timestamp(call: &mut FunctionCall<'_>, returns: &SparkType) -> Result<Expr> {
    match call.arguments.len() {
        1 => {
            let date = call.context.value(call.argument(0, &SparkType::Date)?, "")?;
            return Ok(cast(date, returns, CastMode::Ansi, call.context)?.expr);
        }
        2 | 3 => {
            call.expect(2..=if *returns == Timestamp { 3 } else { 2 })?;
            let zone = if call.arguments.len() == 3 { call.argument(2, &TEXT)? } else { zone_of(call, returns) };
            let (date, time) = (call.argument(0, &SparkType::Date)?, call.argument(1, &SparkType::Time)?);
            return Ok(JOIN.call(vec![date, time, zone, is_try(call)], returns));
        }
        _ => call.expect(6..=if *returns == Timestamp { 7 } else { 6 })?,
    }
    let mut arguments = (0..5).map(|index| call.argument(index, &Integer)).collect::<Result<Vec<_>>>()?;
    let zone = if call.arguments.len() == 7 { call.argument(6, &TEXT)? } else { zone_of(call, returns) };
    arguments.extend([
        call.argument(5, &SparkType::Decimal { precision: 16, scale: 6 })?,
        zone,
        lit(call.is_lenient()),
    ]);
    if call.name == "try_make_timestamp" {
        // Spark leaves the zone out of this name.
        let names: Vec<_> = call.arguments.iter().take(6).map(|argument| argument.name.as_str()).collect();
        call.shown = Some(format!("{}({})", call.name, names.join(", ")));
    }
    Ok(MAKE_TIMESTAMP.call(arguments, returns))
}

/// Returns the date of each row, from the first three arguments.
fn days(arguments: &KernelArguments<'_>) -> Result<impl Fn(usize) -> Result<i64>> {
    let parts = [arguments.counts(0)?, arguments.counts(1)?, arguments.counts(2)?];
    Ok(move |row| {
        let [year, month, day] = parts.each_ref().map(|part| part.value(row));
        Date::new(year, month, day).map(Date::days).ok_or_else(|| invalid(&format!("date {year}-{month}-{day}")))
    })
}

pub(super) fn invalid(what: &str) -> DataFusionError {
    error("DATETIME_FIELD_OUT_OF_BOUNDS.WITHOUT_SUGGESTION", format!("There is no {what}."))
}

fn make_timestamps(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (days, hours, minutes) = (days(arguments)?, arguments.counts(3)?, arguments.counts(4)?);
    let (seconds, names, mut zones) =
        (arguments.primitive::<Decimal128Type>(5)?, arguments.text(6)?, LastCompiled::new());
    temporal_by_row(arguments, flag_at(arguments, 7), |row| {
        let (hour, minute, micros) = (hours.value(row), minutes.value(row), seconds.value(row) as i64);
        let time = time_of(hour, minute, 0).ok_or_else(|| invalid(&format!("time {hour}:{minute}")))?;
        match micros {
            0..=MICROS_PER_MINUTE => {}
            ..0 | 61_000_000.. => return Err(invalid(&format!("second {}", micros as f64 / 1e6))),
            _ => return Err(error("INVALID_FRACTION_OF_SECOND", "The second 60 cannot have a fraction.")),
        }
        let zone = zones.get(names.value(row), SparkTimeZone::named)?;
        in_range(join(days(row)?, time + micros).and_then(|local| zone.to_instant(local)))
    })
}

fn convert(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (sources, targets, times) = (arguments.text(0)?, arguments.text(1)?, arguments.counts(2)?);
    let (mut source, mut target) = (LastCompiled::new(), LastCompiled::new());
    temporal_by_row(arguments, false, |row| {
        let instant = source.get(sources.value(row), SparkTimeZone::named)?.to_instant(times.value(row));
        let target = target.get(targets.value(row), SparkTimeZone::named)?;
        in_range(instant.and_then(|instant| target.to_local(instant)))
    })
}
