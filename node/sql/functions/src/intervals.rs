//! Computes with intervals: their length, their multiples, and durations as intervals.
//!
//! An interval has months, days and nanoseconds. A duration, the difference of two timestamps, is
//! one number of ticks.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, IntervalMonthDayNanoArray};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit};
use datafusion::common::{DataFusionError, Result as DfResult, exec_err, plan_err};
use datafusion::logical_expr::ScalarUDF;
use shoal_arrow::error::external;
use shoal_arrow::function_names::SCALED_INTERVAL;
use shoal_types::Error;

use crate::clock::{DAY_NS, tick_ns, ticks_of};
use crate::kernel::ScalarDefinition;

pub const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// A month counts as this many days where an interval is compared or divided.
const DAYS_OF_MONTH: i32 = 30;

/// Converts a duration, or a time since midnight, to an interval.
pub fn as_interval() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [of] if is_span(of) || matches!(of, DataType::Time32(_) | DataType::Time64(_)) => Ok(vec![of.clone()]),
        _ => plan_err!("as_interval takes a duration"),
    };
    let compute = |args: &[ArrayRef], _: &DataType| Ok(Arc::new(intervals_of(&args[0])?) as ArrayRef);
    ScalarDefinition { name: "as_interval", takes, gives: |_| INTERVAL, compute }.into_function()
}

/// Multiplies an interval by a number, and divides it by a second one if there is one.
pub fn scaled_interval() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [of, numbers @ ..]
            if is_span(of)
                && matches!(numbers.len(), 1 | 2)
                && numbers.iter().all(|number| number.is_numeric() || number.is_null()) =>
        {
            Ok([vec![of.clone()], vec![DataType::Float64; numbers.len()]].concat())
        }
        _ => plan_err!("an interval is multiplied by a number, as in n * INTERVAL '1 day'"),
    };
    ScalarDefinition { name: SCALED_INTERVAL, takes, gives: |_| INTERVAL, compute: scale_all }.into_function()
}

/// `greatest` of intervals.
pub fn longest_interval() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| Ok(vec![INTERVAL; types.len()]);
    let compute = |args: &[ArrayRef], _: &DataType| Ok(extremes(args, Ordering::Greater));
    ScalarDefinition { name: "longest_interval", takes, gives: |_| INTERVAL, compute }.into_function()
}

/// `least` of intervals.
pub fn shortest_interval() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| Ok(vec![INTERVAL; types.len()]);
    let compute = |args: &[ArrayRef], _: &DataType| Ok(extremes(args, Ordering::Less));
    ScalarDefinition { name: "shortest_interval", takes, gives: |_| INTERVAL, compute }.into_function()
}

/// Whether the type is that of an interval or a duration.
pub fn is_span(of: &DataType) -> bool {
    matches!(of, DataType::Interval(_) | DataType::Duration(_))
}

/// Returns the length by which intervals are compared.
pub(crate) fn length_ns(interval: IntervalMonthDayNano) -> i128 {
    let days = i128::from(interval.months) * i128::from(DAYS_OF_MONTH) + i128::from(interval.days);
    days * i128::from(DAY_NS) + i128::from(interval.nanoseconds)
}

/// Returns the interval of this length that has whole days, less than a day beside, and no months.
pub(crate) fn in_days(length_ns: i128) -> DfResult<IntervalMonthDayNano> {
    let days = i32::try_from(length_ns / i128::from(DAY_NS)).map_err(|_| too_long())?;
    Ok(IntervalMonthDayNano::new(0, days, (length_ns % i128::from(DAY_NS)) as i64))
}

/// Converts durations, times and intervals of any kind to intervals.
pub(crate) fn intervals_of(spans: &ArrayRef) -> DfResult<IntervalMonthDayNanoArray> {
    if let DataType::Interval(_) = spans.data_type() {
        return Ok(cast(spans, &INTERVAL)?.as_primitive().clone());
    }
    let tick_ns = i128::from(tick_ns(spans.data_type()));
    ticks_of(spans)?.try_unary(|ticks| in_days(i128::from(ticks) * tick_ns))
}

fn too_long() -> DataFusionError {
    external(Error::invalid("an interval is too long", "an interval holds five million years"))
}

fn extremes(args: &[ArrayRef], wanted: Ordering) -> ArrayRef {
    let columns: Vec<_> = args.iter().map(|arg| arg.as_primitive::<IntervalMonthDayNanoType>()).collect();
    let extreme = |row: usize| {
        let values = columns.iter().filter(|column| column.is_valid(row)).map(|column| column.value(row));
        values.reduce(|best, next| if length_ns(next).cmp(&length_ns(best)) == wanted { next } else { best })
    };
    Arc::new((0..args[0].len()).map(extreme).collect::<IntervalMonthDayNanoArray>())
}

fn scale_all(args: &[ArrayRef], _: &DataType) -> DfResult<ArrayRef> {
    let (intervals, factors) = (intervals_of(&args[0])?, args[1].as_primitive::<Float64Type>());
    let divisors = args.get(2).map(|divisors| divisors.as_primitive::<Float64Type>());
    let nulls = args.iter().fold(None, |nulls, arg| NullBuffer::union(nulls.as_ref(), arg.nulls()));
    let one = |row: usize| -> DfResult<IntervalMonthDayNano> {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return Ok(IntervalMonthDayNano::ZERO);
        }
        let divisor = divisors.map_or(1.0, |divisors| divisors.value(row));
        if divisor == 0.0 {
            return exec_err!("an interval is divided by zero");
        }
        scale(intervals.value(row), factors.value(row), divisor).ok_or_else(too_long)
    };
    let scaled = (0..intervals.len()).map(one).collect::<DfResult<Vec<_>>>()?;
    Ok(Arc::new(IntervalMonthDayNanoArray::new(scaled.into(), nulls)))
}

/// Scales an interval. Fractional months carry into days, and fractional days into nanoseconds.
fn scale(interval: IntervalMonthDayNano, factor: f64, divisor: f64) -> Option<IntervalMonthDayNano> {
    if divisor == 1.0
        && f64::from(factor as i32) == factor
        && let Some(multiple) = multiply(interval, factor as i32)
    {
        return Some(multiple);
    }
    let months = f64::from(interval.months) * factor / divisor;
    let days = f64::from(interval.days) * factor / divisor + months.fract() * f64::from(DAYS_OF_MONTH);
    // The whole part of the factor is multiplied exactly: a float holds the nanoseconds of 104 days only.
    let factor = factor / divisor;
    let whole = i128::from(interval.nanoseconds).checked_mul(factor as i128)?;
    let rest = interval.nanoseconds as f64 * factor.fract() + days.fract() * DAY_NS as f64;
    // An interval without nanoseconds of its own gets none from the rounding of floats.
    let grain = if interval.nanoseconds % 1_000 == 0 { 1e3 } else { 1.0 };
    let nanoseconds = whole.checked_add(((rest / grain).round() * grain) as i128)?;
    let time = match i64::try_from(nanoseconds) {
        Ok(nanoseconds) => IntervalMonthDayNano::new(0, 0, nanoseconds),
        Err(_) => in_days(nanoseconds).ok()?,
    };
    let narrow = |number: f64| (number.abs() <= f64::from(i32::MAX)).then_some(number as i32);
    Some(IntervalMonthDayNano::new(narrow(months)?, narrow(days)?.checked_add(time.days)?, time.nanoseconds))
}

fn multiply(interval: IntervalMonthDayNano, factor: i32) -> Option<IntervalMonthDayNano> {
    interval.checked_mul(IntervalMonthDayNano::new(factor, factor, factor.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_units_become_smaller_ones() {
        let interval = IntervalMonthDayNano::new;
        assert_eq!(scale(interval(1, 0, 0), 3.0, 1.0), Some(interval(3, 0, 0)));
        assert_eq!(scale(interval(0, 1, 0), -1.5, 1.0), Some(interval(0, -1, -DAY_NS / 2)));
        assert_eq!(scale(interval(1, 0, 0), 1.0, 2.0), Some(interval(0, 15, 0)));
        assert_eq!(scale(interval(0, 0, DAY_NS), 1.0, 3.0), Some(interval(0, 0, DAY_NS / 3)));
    }

    #[test]
    fn a_long_interval_is_exact_or_refused() {
        let interval = IntervalMonthDayNano::new;
        let millisecond = interval(0, 0, 1_000_000);
        assert_eq!(scale(millisecond, 1_700_000_000_123.0, 1.0), Some(interval(0, 0, 1_700_000_000_123_000_000)));
        assert_eq!(scale(interval(0, 0, DAY_NS), 3e6, 1.0), Some(interval(0, 3_000_000, 0)));
        for factor in [1e30, f64::INFINITY, f64::NAN] {
            assert_eq!(scale(millisecond, factor, 1.0), None);
        }
    }
}
