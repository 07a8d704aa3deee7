//! Sums and multiples of intervals, and intervals made of numbers.

use arrow::array::{ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Decimal128Type, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit, i256,
};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{Literal, SparkType};

use super::arguments::{flag_at, interval_overflow, temporal_by_row};
use super::arithmetic::is_interval;
use super::calendar::{MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["make_interval", "try_make_interval"], |call| {
            make(call, 7, SparkType::CalendarInterval)
        }),
        SparkFunction::scalar(&["make_dt_interval"], |call| make(call, 4, SparkType::DayTimeInterval)),
        SparkFunction::scalar(&["make_ym_interval"], |call| make(call, 2, SparkType::YearMonthInterval)),
    ],
    kernels: &[ADD, SCALE, ABSOLUTE, MAKE],
};

const ADD: Kernel = Kernel { name: "spark_add_intervals", run: add_intervals };
pub(super) const SCALE: Kernel = Kernel { name: "spark_scale_interval", run: scale_intervals };
const ABSOLUTE: Kernel = Kernel {
    name: "spark_absolute_interval",
    run: |arguments| {
        let counts = arguments.counts(0)?;
        temporal_by_row(arguments, false, |row| fits(counts.value(row).checked_abs()))
    },
};
const MAKE: Kernel = Kernel { name: "spark_make_interval", run: make_intervals };

const CALENDAR: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// Builds `negative` or `abs`.
pub(super) fn change_sign(call: &FunctionCall<'_>, operator: &str) -> Result<Expr> {
    call.expect(1..=1)?;
    let (expr, data_type) = (call.arguments[0].expr.clone(), &call.arguments[0].data_type);
    match operator {
        "abs" if is_interval(data_type) && *data_type != SparkType::CalendarInterval => {
            Ok(ABSOLUTE.call_strict(vec![expr], data_type))
        }
        "negative" if is_interval(data_type) => {
            Ok(SCALE.call_strict(vec![expr, lit(-1), lit(false), lit(false)], data_type))
        }
        _ => Err(call.mismatch(0, "\"NUMERIC\" or \"INTERVAL\"")),
    }
}

pub(super) fn add(call: &FunctionCall<'_>, subtracts: bool, is_try: Expr) -> Result<Expr> {
    let types = [0, 1].map(|index| &call.arguments[index].data_type);
    let is_common = |common: &SparkType| types.iter().all(|other| *other == common || **other == SparkType::Null);
    let Some(common) = types.into_iter().find(|common| is_interval(common) && is_common(common)) else {
        let [left, right] = types.map(SparkType::sql);
        let message = format!("The operands of \"{}\" have the types \"{left}\" and \"{right}\".", call.column_name());
        return Err(error("DATATYPE_MISMATCH.BINARY_OP_DIFF_TYPES", message));
    };
    Ok(ADD.call(vec![call.argument(0, common)?, call.argument(1, common)?, lit(subtracts), is_try], common))
}

pub(super) fn scale(call: &FunctionCall<'_>, divides: bool, is_try: Expr) -> Result<Expr> {
    let at = usize::from(!divides && !is_interval(&call.arguments[0].data_type));
    let (interval, factor) = (&call.arguments[at], &call.arguments[1 - at]);
    if !is_interval(&interval.data_type) {
        return Err(call.mismatch(at, "\"NUMERIC\" or \"INTERVAL\""));
    }
    let factor = if divides && interval.data_type == SparkType::CalendarInterval && !call.context.is_ansi() {
        let divisor = call.context.value(call.argument(1, &SparkType::Double)?, "")?;
        call.context.call("nullifzero", vec![divisor])?.expr
    } else if factor.data_type.is_numeric() {
        factor.expr.clone()
    } else {
        call.argument(1 - at, &SparkType::Double)?
    };
    Ok(SCALE.call(vec![interval.expr.clone(), factor, lit(divides), is_try], &interval.data_type))
}

/// Takes up to `count` numbers. The last of an interval with a time are the seconds.
fn make(call: &mut FunctionCall<'_>, count: usize, returns: SparkType) -> Result<Expr> {
    call.expect(0..=count)?;
    let mut arguments = Vec::new();
    for index in 0..count {
        let is_seconds = count > 2 && index == count - 1;
        let zero =
            if is_seconds { Literal::Decimal { unscaled: 0, precision: 18, scale: 6 } } else { Literal::Integer(0) };
        call.default(index, zero.clone())?;
        arguments.push(call.argument(index, &zero.data_type())?);
    }
    let is_lenient = returns == SparkType::CalendarInterval && call.is_lenient();
    arguments.push(lit(is_lenient));
    Ok(if is_lenient { MAKE.call(arguments, &returns) } else { MAKE.call_strict(arguments, &returns) })
}

fn fits<T>(result: Option<T>) -> Result<Option<T>> {
    result.map(Some).ok_or_else(interval_overflow)
}

fn calendar_by_row(
    arguments: &KernelArguments<'_>,
    is_try: bool,
    compute: impl Fn(usize) -> Result<Option<IntervalMonthDayNano>>,
) -> Result<ArrayRef> {
    arguments
        .number_by_row::<IntervalMonthDayNanoType>(|row| if is_try { compute(row).or(Ok(None)) } else { compute(row) })
}

fn add_intervals(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (subtracts, is_try) = (flag_at(arguments, 2), flag_at(arguments, 3));
    if *arguments.returns == CALENDAR {
        let [left, right] = [0, 1].map(|index| arguments.primitive::<IntervalMonthDayNanoType>(index));
        let (left, right) = (left?, right?);
        let add = if subtracts { IntervalMonthDayNano::checked_sub } else { IntervalMonthDayNano::checked_add };
        return calendar_by_row(arguments, is_try, |row| fits(add(left.value(row), right.value(row))));
    }
    let (left, right) = (arguments.counts(0)?, arguments.counts(1)?);
    let add = if subtracts { i64::checked_sub } else { i64::checked_add };
    temporal_by_row(arguments, is_try, |row| fits(add(left.value(row), right.value(row))))
}

/// Integers and decimals scale exactly. Halves are rounded away from zero.
fn scale_intervals(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (factors, divides, is_try) = (arguments.array(1)?, flag_at(arguments, 2), flag_at(arguments, 3));
    let doubles = cast(&factors, &DataType::Float64)?.as_primitive::<Float64Type>().clone();
    let check = |row| match divides && doubles.value(row) == 0.0 {
        true => Err(error("INTERVAL_DIVIDED_BY_ZERO", "Division by zero. Use `try_divide` to get NULL instead.")),
        false => Ok(()),
    };
    let scale = |count: f64, row| if divides { count / doubles.value(row) } else { count * doubles.value(row) };
    let whole = |number: f64| (number.abs() <= i64::MAX as f64).then_some(number as i64);
    if *arguments.returns == CALENDAR {
        let intervals = arguments.primitive::<IntervalMonthDayNanoType>(0)?;
        let scaled = |row| {
            let IntervalMonthDayNano { months, days, nanoseconds } = intervals.value(row);
            let [months, days] = [months, days].map(|count| scale(count.into(), row));
            let micros = scale((nanoseconds / 1000) as f64, row) + days.fract() * MICROS_PER_DAY as f64;
            calendar_interval(whole(months)?, whole(days)?, whole((micros + 0.5).floor())?)
        };
        return calendar_by_row(arguments, is_try, |row| check(row).and_then(|()| fits(scaled(row))));
    }
    let counts = arguments.counts(0)?;
    let exact = match factors.data_type() {
        DataType::Decimal128(_, digits) => Some((factors.as_primitive::<Decimal128Type>().clone(), *digits)),
        other if other.is_integer() => Some((arguments.counts(1)?.unary(i128::from), 0)),
        _ => None,
    };
    let scaled = |row| {
        let Some((factors, digits)) = &exact else { return whole(scale(counts.value(row) as f64, row).round()) };
        let (factor, unit) = (i256::from_i128(factors.value(row)), i256::from(10).checked_pow(*digits as u32)?);
        let (above, below) = if divides { (unit, factor) } else { (factor, unit) };
        let twice = (i256::from(counts.value(row)) * above * i256::from(2)).checked_div(below)?.to_i128()?;
        (twice / 2 + twice % 2).try_into().ok()
    };
    temporal_by_row(arguments, is_try, |row| check(row).and_then(|()| fits(scaled(row))))
}

fn make_intervals(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let count = arguments.values.len().saturating_sub(1);
    let part = |index| match arguments.array(index)?.as_primitive_opt::<Decimal128Type>() {
        Some(seconds) => Ok(seconds.unary(|micros| micros as i64)),
        None => arguments.counts(index),
    };
    let parts = (0..count).map(part).collect::<Result<Vec<_>>>()?;
    let sum = |row, first: usize, units: &[i64]| {
        let terms = parts.iter().skip(first).zip(units);
        i64::try_from(terms.map(|(part, unit)| i128::from(part.value(row)) * i128::from(*unit)).sum::<i128>()).ok()
    };
    let time = [MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, 1];
    let calendar = |row| calendar_interval(sum(row, 0, &[12, 1])?, sum(row, 2, &[7, 1])?, sum(row, 4, &time[1..])?);
    match count {
        2 => temporal_by_row(arguments, false, |row| fits(sum(row, 0, &[12, 1]))),
        4 => temporal_by_row(arguments, false, |row| fits(sum(row, 0, &time))),
        _ => calendar_by_row(arguments, flag_at(arguments, count), |row| {
            let message = "Integer overflow in an interval. Use `try_make_interval` to get NULL instead.";
            calendar(row).map(Some).ok_or_else(|| error("ARITHMETIC_OVERFLOW", message))
        }),
    }
}

fn calendar_interval(months: i64, days: i64, micros: i64) -> Option<IntervalMonthDayNano> {
    Some(IntervalMonthDayNano::new(months.try_into().ok()?, days.try_into().ok()?, micros.checked_mul(1000)?))
}
