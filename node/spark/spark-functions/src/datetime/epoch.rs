//! Dates and timestamps from and to counts since 1970, and the time of the job's start.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use datafusion::common::Result;
use datafusion::functions::datetime::expr_fn::now;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::MICROS_PER_SECOND;
use super::arguments::{exactly, flag_at, in_range, temporal_by_row};
use crate::function::FunctionFamily;
use crate::{CastMode, FunctionCall, Kernel, KernelArguments, SparkFunction, cast, error};

use SparkType::{Byte, Date, Double, Integer, Long, Short, Timestamp};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["current_timestamp", "now"], |call| current(call, &Timestamp)),
        SparkFunction::scalar(&["localtimestamp"], |call| current(call, &SparkType::TimestampNtz)),
        SparkFunction::scalar(&["current_date", "curdate"], |call| {
            call.name = "current_date";
            current(call, &Date)
        }),
        SparkFunction::scalar(&["current_timezone"], |call| call.expect(0..=0).map(|()| call.time_zone())),
        SparkFunction::scalar(&["unix_date"], |call| {
            call.expect(1..=1)?;
            Ok(TO_COUNT.call_strict(vec![exactly(call, 0, &[Date], &Date)?, lit(1_i64), lit(true)], &Integer))
        }),
        SparkFunction::scalar(&["date_from_unix_date"], |call| {
            let [days] = call.arguments_as([Integer])?;
            Ok(FROM_COUNT.call_strict(vec![days, lit(1_i64)], &Date))
        }),
        SparkFunction::scalar(&["unix_seconds"], |call| count(call, MICROS_PER_SECOND)),
        SparkFunction::scalar(&["timestamp_ntz_to_long"], |call| {
            let [local] = call.arguments_as([SparkType::TimestampNtz])?;
            Ok(to_count(local, MICROS_PER_SECOND, true))
        }),
        SparkFunction::scalar(&["unix_millis"], |call| count(call, 1000)),
        SparkFunction::scalar(&["unix_micros"], |call| count(call, 1)),
        SparkFunction::scalar(&["timestamp_seconds"], |call| timestamp(call, MICROS_PER_SECOND)),
        SparkFunction::scalar(&["timestamp_millis"], |call| timestamp(call, 1000)),
        SparkFunction::scalar(&["timestamp_micros"], |call| timestamp(call, 1)),
    ],
    kernels: &[TO_COUNT, FROM_COUNT],
};

const TO_COUNT: Kernel = Kernel {
    name: "spark_to_epoch",
    run: |arguments| {
        let (counts, units, floors) = (arguments.counts(0)?, arguments.counts(1)?, flag_at(arguments, 2));
        let divide = if floors { i64::checked_div_euclid } else { i64::checked_div };
        arguments.number_by_row::<Int64Type>(|row| Ok(divide(counts.value(row), units.value(row))))
    },
};
const FROM_COUNT: Kernel = Kernel { name: "spark_from_epoch", run: from_counts };

/// Counts the units of so many microseconds since 1970. Before 1970, the count is rounded down if it `floors`.
pub(super) fn to_count(instant: Expr, unit: i64, floors: bool) -> Expr {
    TO_COUNT.call_strict(vec![instant, lit(unit), lit(floors)], &Long)
}

pub(super) fn from_count(count: Expr, unit: i64) -> Expr {
    FROM_COUNT.call_strict(vec![count, lit(unit)], &Timestamp)
}

/// DataFusion's `now()` is the start of the job, in nanoseconds.
fn current(call: &FunctionCall<'_>, returns: &SparkType) -> Result<Expr> {
    call.expect(0..=0)?;
    let instant = TO_COUNT.call_not_null(vec![now(), lit(1000_i64), lit(true)], &Timestamp);
    Ok(cast(call.context.value(instant, "")?, returns, CastMode::Ansi, call.context)?.expr)
}

fn count(call: &FunctionCall<'_>, unit: i64) -> Result<Expr> {
    call.expect(1..=1)?;
    let kind = if call.arguments[0].data_type == SparkType::TimestampNtz { SparkType::TimestampNtz } else { Timestamp };
    Ok(to_count(exactly(call, 0, std::slice::from_ref(&kind), &kind)?, unit, true))
}

fn timestamp(call: &FunctionCall<'_>, unit: i64) -> Result<Expr> {
    call.expect(1..=1)?;
    Ok(match (&call.arguments[0].data_type, unit) {
        (SparkType::Decimal { .. }, MICROS_PER_SECOND) => {
            from_count(call.argument(0, &call.arguments[0].data_type)?, unit)
        }
        (SparkType::Float | Double, MICROS_PER_SECOND) => {
            FROM_COUNT.call(vec![call.argument(0, &Double)?, lit(unit)], &Timestamp)
        }
        _ => from_count(exactly(call, 0, &[Byte, Short, Integer, Long], &Long)?, unit),
    })
}

fn from_counts(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (numbers, units) = (arguments.array(0)?, arguments.counts(1)?);
    match numbers.data_type() {
        DataType::Float64 => temporal_by_row(arguments, false, |row| {
            let number = numbers.as_primitive::<Float64Type>().value(row);
            Ok(number.is_finite().then(|| (number * units.value(row) as f64) as i64))
        }),
        DataType::Decimal128(_, scale) => temporal_by_row(arguments, false, |row| {
            let unscaled = numbers.as_primitive::<Decimal128Type>().value(row);
            let factor = 10_i128.saturating_pow(u32::from(scale.abs_diff(6)));
            if *scale > 6 && unscaled % factor != 0 {
                return Err(error("ARITHMETIC_OVERFLOW", "A timestamp has six digits after the point. Use `round`."));
            }
            in_range(if *scale > 6 { unscaled / factor } else { unscaled.saturating_mul(factor) }.try_into().ok())
        }),
        _ => {
            let counts = arguments.counts(0)?;
            temporal_by_row(arguments, false, |row| in_range(counts.value(row).checked_mul(units.value(row))))
        }
    }
}
