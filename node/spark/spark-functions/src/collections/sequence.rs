//! `sequence` of whole numbers, dates and timestamps.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use arrow::datatypes::{DataType, DurationMicrosecondType, Int64Type, IntervalMonthDayNanoType};
use arrow::datatypes::{IntervalUnit, IntervalYearMonthType};
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::layout::relayout;
use super::limit::check_elements;
use super::lists::ListColumn;
use super::typing::{ElementType, different_types, widen, widest};
use crate::datetime::{IntervalStep, MICROS_PER_DAY, SparkTimeZone};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, TypedExpr, error};

pub(super) const FAMILY: FunctionFamily =
    FunctionFamily { functions: &[SparkFunction::scalar(&["sequence"], sequence)], kernels: &[NUMBERS, TIMES] };

/// Takes the start, the stop and perhaps the step.
const NUMBERS: Kernel = Kernel { name: "spark_sequence", run: numbers };

/// Takes the start, the stop, the time zone and perhaps the step.
const TIMES: Kernel = Kernel { name: "spark_time_sequence", run: times };

/// For the direction of a step, Spark counts a month as this many days.
const MONTH_DAYS: i128 = 28;

fn sequence(call: &mut FunctionCall<'_>) -> Result<Expr> {
    use SparkType::{CalendarInterval, Date, DayTimeInterval, Timestamp, TimestampNtz, YearMonthInterval};
    call.expect(2..=3)?;
    let is_interval =
        |given: &&TypedExpr| matches!(given.data_type, CalendarInterval | DayTimeInterval | YearMonthInterval);
    let interval = call.arguments.get(2).filter(is_interval);
    let points = &call.arguments[..if interval.is_some() { 2 } else { call.arguments.len() }];
    let all_as = |to: &SparkType| points.iter().map(|point| widen(point, to, call.context)).collect::<Result<Vec<_>>>();
    match widest(call, points.iter().map(|point| &point.data_type)) {
        Some(number) if number.is_integral() && interval.is_none() => {
            Ok(NUMBERS.call_strict(all_as(&SparkType::Long)?, &ElementType::new(number, false).array()))
        }
        Some(time @ (Date | Timestamp | TimestampNtz)) if points.len() == 2 => {
            let mut arguments = all_as(&time)?;
            arguments.push(if time == Timestamp { call.time_zone() } else { lit("UTC") });
            arguments.extend(interval.map(|step| step.expr.clone()));
            Ok(TIMES.call_strict(arguments, &ElementType::new(time, false).array()))
        }
        _ => Err(different_types(call, "SEQUENCE_WRONG_INPUT_TYPES")),
    }
}

fn numbers(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let steps = (arguments.values.len() > 2).then(|| arguments.primitive::<Int64Type>(2)).transpose()?;
    build(arguments, steps.as_ref().map(|steps| steps as _), |row, [start, stop], values| {
        let step = steps.as_ref().map_or(if start <= stop { 1 } else { -1 }, |steps| steps.value(row));
        let count = count(start.into(), stop.into(), step.into())?;
        check_elements(values.len().saturating_add(count))?;
        values.extend((0..count as i64).map(|index| start.wrapping_add(index.wrapping_mul(step))));
        Ok(())
    })
}

fn times(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let steps = (arguments.values.len() > 3).then(|| arguments.array(3)).transpose()?;
    let (zone, is_date) =
        (SparkTimeZone::named(arguments.constant_text(2)?)?, arguments.array(0)?.data_type() == &DataType::Date32);
    let unit = if is_date { MICROS_PER_DAY } else { 1 };
    build(arguments, steps.as_deref(), |row, [start, stop], values| {
        let one_day = IntervalStep { days: if start <= stop { 1 } else { -1 }, ..IntervalStep::default() };
        let IntervalStep { months, days, micros } = steps.as_ref().map_or(one_day, |steps| step_at(steps, row));
        if is_date && months == 0 && days == 0 {
            return Err(error("_LEGACY_ERROR_TEMP_3242", "The step of a sequence of dates must be a day or more."));
        }
        let (start, stop) = start.checked_mul(unit).zip(stop.checked_mul(unit)).ok_or_else(out_of_range)?;
        let estimate =
            (i128::from(months) * MONTH_DAYS + i128::from(days)) * i128::from(MICROS_PER_DAY) + i128::from(micros);
        check_elements(values.len().saturating_add(count(start.into(), stop.into(), estimate)?))?;
        let nth = |n: i64| {
            let step = IntervalStep {
                months: months.checked_mul(n)?,
                days: days.checked_mul(n)?,
                micros: micros.checked_mul(n)?,
            };
            step.after(start, zone).filter(|time| if estimate < 0 { *time >= stop } else { *time <= stop })
        };
        for time in (0..).map_while(nth).take(if estimate == 0 { 1 } else { usize::MAX }) {
            values.push(time.div_euclid(unit));
            check_elements(values.len())?;
        }
        Ok(())
    })
}

/// Builds the arrays. `fill` gets a row without NULLs, with its start and stop.
fn build(
    arguments: &KernelArguments<'_>,
    steps: Option<&dyn Array>,
    fill: impl Fn(usize, [i64; 2], &mut Vec<i64>) -> Result<()>,
) -> Result<ArrayRef> {
    let bound = |index| relayout(&arguments.array(index)?, &DataType::Int64);
    let (starts, stops, mut values, mut lengths) = (bound(0)?, bound(1)?, Vec::new(), Vec::new());
    for (row, (start, stop)) in
        starts.as_primitive::<Int64Type>().iter().zip(stops.as_primitive::<Int64Type>()).enumerate()
    {
        let (before, bounds) =
            (values.len(), start.zip(stop).filter(|_| steps.is_none_or(|steps| steps.is_valid(row))));
        let filled = bounds.map(|bounds| fill(row, bounds.into(), &mut values)).transpose()?;
        lengths.push(filled.map(|()| values.len() - before));
    }
    ListColumn::from_lengths(Arc::new(Int64Array::from(values)), &lengths)?.finish(arguments.returns)
}

fn count(start: i128, stop: i128, step: i128) -> Result<usize> {
    match (stop - start).signum() {
        0 => Ok(1),
        sign if sign == step.signum() => Ok(usize::try_from((stop - start) / step + 1).unwrap_or(usize::MAX)),
        _ => Err(error("_LEGACY_ERROR_TEMP_3243", format!("Illegal sequence boundaries: {start} to {stop} by {step}"))),
    }
}

fn step_at(steps: &ArrayRef, row: usize) -> IntervalStep {
    match steps.data_type() {
        DataType::Interval(IntervalUnit::YearMonth) => IntervalStep {
            months: steps.as_primitive::<IntervalYearMonthType>().value(row).into(),
            ..IntervalStep::default()
        },
        DataType::Interval(_) => {
            let step = steps.as_primitive::<IntervalMonthDayNanoType>().value(row);
            IntervalStep { months: step.months.into(), days: step.days.into(), micros: step.nanoseconds / 1000 }
        }
        _ => IntervalStep::of_micros(steps.as_primitive::<DurationMicrosecondType>().value(row)),
    }
}

fn out_of_range() -> DataFusionError {
    error("DATETIME_OVERFLOW", "A date of the sequence is beyond the range of timestamps.")
}
