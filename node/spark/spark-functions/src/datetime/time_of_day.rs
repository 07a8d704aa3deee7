//! The functions of the type TIME, which stores nanoseconds since midnight.

use arrow::array::ArrayRef;
use arrow::datatypes::{Decimal128Type, Int64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType::{self, Integer, Long, String as TEXT, Time};

use super::arguments::{exactly, flag_at, is_try, temporal_by_row};
use super::calendar::{MICROS_PER_DAY, MICROS_PER_MINUTE, MICROS_PER_SECOND, split, time_of};
use super::epoch::to_count;
use super::steps::DatetimeUnit;
use super::wall_clock::invalid;
use super::{DatetimePattern, parse_time};
use crate::by_row::LastCompiled;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error, refusal};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["to_time", "try_to_time"], |call| {
            call.expect(1..=2)?;
            if call.name == "try_to_time" {
                call.shown = Some(format!("try_to_time({})", call.column_name().trim_start_matches("try_")));
            }
            let texts = (0..call.arguments.len()).map(|index| call.argument(index, &TEXT));
            Ok(PARSE.call([Ok(is_try(call))].into_iter().chain(texts).collect::<Result<_>>()?, &Time))
        }),
        SparkFunction::scalar(&["make_time"], |call| {
            Ok(MAKE.call(call.arguments_as([Integer, Integer, SECONDS])?.into(), &Time))
        }),
        SparkFunction::scalar(&["current_time"], current),
        SparkFunction::scalar(&["time_diff"], |call| {
            Ok(DIFFERENCE.call_strict(call.arguments_as([TEXT, Time, Time])?.into(), &Long))
        }),
        SparkFunction::scalar(&["time_trunc"], |call| {
            Ok(TRUNCATE.call_strict(call.arguments_as([TEXT, Time])?.into(), &Time))
        }),
        SparkFunction::scalar(&["time_from_seconds"], |call| from_timestamp(call, "timestamp_seconds")),
        SparkFunction::scalar(&["time_from_millis"], |call| from_timestamp(call, "timestamp_millis")),
        SparkFunction::scalar(&["time_from_micros"], |call| from_timestamp(call, "timestamp_micros")),
        SparkFunction::scalar(&["time_to_seconds"], |call| {
            let returns = SparkType::Decimal { precision: 14, scale: 6 };
            Ok(TO_SECONDS.call_strict(vec![count(call, 1000)?], &returns))
        }),
        SparkFunction::scalar(&["time_to_millis"], |call| count(call, 1_000_000)),
        SparkFunction::scalar(&["time_to_micros"], |call| count(call, 1000)),
    ],
    kernels: &[PARSE, MAKE, DIFFERENCE, TRUNCATE, FROM_MICROS, TO_SECONDS],
};

const SECONDS: SparkType = SparkType::Decimal { precision: 16, scale: 6 };

const PARSE: Kernel = Kernel { name: "spark_to_time", run: parse };
const MAKE: Kernel = Kernel {
    name: "spark_make_time",
    run: |arguments| {
        let (hours, minutes) = (arguments.counts(0)?, arguments.counts(1)?);
        let seconds = arguments.primitive::<Decimal128Type>(2)?;
        temporal_by_row(arguments, false, |row| {
            let (hour, minute, micros) = (hours.value(row), minutes.value(row), seconds.value(row) as i64);
            let time = time_of(hour, minute, 0).filter(|_| (0..MICROS_PER_MINUTE).contains(&micros));
            let invalid = || invalid(&format!("time {hour}:{minute}:{}", micros / MICROS_PER_SECOND));
            Ok(Some((time.ok_or_else(invalid)? + micros) * 1000))
        })
    },
};
const DIFFERENCE: Kernel = Kernel {
    name: "spark_time_diff",
    run: |arguments| {
        let (starts, ends) = (arguments.counts(1)?, arguments.counts(2)?);
        by_unit(arguments, |row, unit| ends.value(row).saturating_sub(starts.value(row)) / unit)
    },
};
const TRUNCATE: Kernel = Kernel {
    name: "spark_time_trunc",
    run: |arguments| {
        let times = arguments.counts(1)?;
        by_unit(arguments, |row, unit| times.value(row) / unit * unit)
    },
};
/// With a true second argument it takes any day, and otherwise only the first of 1970.
const FROM_MICROS: Kernel = Kernel {
    name: "spark_time_from_micros",
    run: |arguments| {
        let (counts, takes_any_day) = (arguments.counts(0)?, flag_at(arguments, 1));
        temporal_by_row(arguments, false, |row| match counts.value(row) {
            micros if takes_any_day || (0..MICROS_PER_DAY).contains(&micros) => Ok(Some(split(micros).1 * 1000)),
            micros => Err(invalid(&format!("time of day {micros} microseconds after midnight"))),
        })
    },
};
const TO_SECONDS: Kernel = Kernel {
    name: "spark_time_to_seconds",
    run: |arguments| {
        let seconds = arguments.counts(0)?.unary::<_, Decimal128Type>(i128::from);
        Ok(std::sync::Arc::new(seconds.with_data_type(arguments.returns.clone())))
    },
};

fn current(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.default(0, shoal_spark_plan::Literal::Integer(6))?;
    let [precision] = call.arguments_as([Integer])?;
    if precision.as_literal() != Some(&ScalarValue::Int32(Some(6))) {
        return Err(refusal("current_time with a precision other than 6", "use time_trunc"));
    }
    let now = call.context.call("localtimestamp", Vec::new())?;
    Ok(FROM_MICROS.call_strict(vec![now.expr, lit(true)], &Time))
}

fn from_timestamp(call: &FunctionCall<'_>, function: &str) -> Result<Expr> {
    call.expect(1..=1)?;
    Ok(FROM_MICROS.call(vec![call.context.call(function, call.arguments.clone())?.expr, lit(false)], &Time))
}

fn count(call: &FunctionCall<'_>, unit_ns: i64) -> Result<Expr> {
    call.expect(1..=1)?;
    Ok(to_count(exactly(call, 0, &[Time, TEXT], &Time)?, unit_ns, true))
}

/// `compute` gets the nanoseconds of the unit that the first argument names.
fn by_unit(arguments: &KernelArguments<'_>, compute: impl Fn(usize, i64) -> i64) -> Result<ArrayRef> {
    let (names, mut units) = (arguments.text(0)?, LastCompiled::new());
    let nanos = |name: &str| match DatetimeUnit::parse(name) {
        Some(DatetimeUnit::Micros(size)) => Ok(size * 1000),
        _ => {
            let message = format!("The unit '{name}' is none of HOUR, MINUTE, SECOND, MILLISECOND and MICROSECOND.");
            Err(error("INVALID_PARAMETER_VALUE.TIME_UNIT", message))
        }
    };
    arguments.number_by_row::<Int64Type>(|row| Ok(Some(compute(row, *units.get(names.value(row), nanos)?))))
}

fn parse(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, formats) = (arguments.text(1)?, (arguments.values.len() > 2).then(|| arguments.text(2)).transpose()?);
    let (is_try, mut patterns) = (flag_at(arguments, 0), LastCompiled::new());
    temporal_by_row(arguments, false, |row| {
        let text = texts.value(row);
        let time = match &formats {
            Some(formats) => {
                let pattern = patterns.get(formats.value(row), DatetimePattern::for_parsing)?;
                pattern.parse_local(text).map(|local| split(local).1 * 1000)
            }
            None => parse_time(text),
        };
        if time.is_none() && !is_try {
            return Err(error(
                "CANNOT_PARSE_TIME",
                format!("'{text}' is no TIME. Use `try_to_time` to get NULL instead."),
            ));
        }
        Ok(time)
    })
}
