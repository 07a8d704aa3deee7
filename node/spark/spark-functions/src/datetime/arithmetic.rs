//! The operators of dates, timestamps and intervals.

use arrow::array::{ArrayRef, Int64Array};
use arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::arguments::{flag_at, in_range, temporal_by_row, zone_at, zone_of};
use super::calendar::{Date, MICROS_PER_DAY, MICROS_PER_SECOND, join, split};
use super::epoch::to_count;
use super::{SparkTimeZone, intervals};
use crate::function::FunctionFamily;
use crate::{
    CastMode, ExprContext, FunctionCall, Kernel, KernelArguments, SparkFunction, TypedExpr, cast, error, refusal,
};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[SparkFunction::scalar(&["interval literal"], name_literal)],
    kernels: &[SHIFT_DATE, SHIFT_TIMESTAMP, SUBTRACT],
};

/// Takes a date, days or an interval, whether to subtract, and whether to give NULL on overflow.
pub(super) const SHIFT_DATE: Kernel = Kernel { name: "spark_shift_date", run: shift_date };
/// Like [`SHIFT_DATE`], with a zone at the end.
const SHIFT_TIMESTAMP: Kernel = Kernel { name: "spark_shift_timestamp", run: shift_timestamp };
const SUBTRACT: Kernel = Kernel { name: "spark_subtract_times", run: subtract };

/// Whether an operator with an operand of this type is a matter for [`arithmetic`].
pub(crate) fn is_temporal(data_type: &SparkType) -> bool {
    is_point(data_type) || is_interval(data_type) || *data_type == SparkType::Time
}

fn is_point(data_type: &SparkType) -> bool {
    matches!(data_type, SparkType::Date | SparkType::Timestamp | SparkType::TimestampNtz)
}

pub(super) fn is_interval(data_type: &SparkType) -> bool {
    matches!(data_type, SparkType::YearMonthInterval | SparkType::DayTimeInterval | SparkType::CalendarInterval)
}

/// Builds `+`, `-`, `*`, `/`, `negative` or `abs`.
pub(crate) fn arithmetic(call: &mut FunctionCall<'_>, operator: &str, mode: CastMode) -> Result<Expr> {
    use SparkType::{Byte, CalendarInterval, Date, DayTimeInterval, Integer, Null, Short, String, Time};
    let is_try = lit(mode == CastMode::Try);
    if call.arguments.iter().any(|operand| operand.data_type == Time) {
        return Err(refusal("arithmetic with the type TIME", "use timestamps"));
    }
    let [left, right] = &call.arguments[..] else { return intervals::change_sign(call, operator) };
    let is_shifted = |point: &TypedExpr, step: &TypedExpr| match (&point.data_type, &step.data_type) {
        (Date, Byte | Short | Integer) | (String, DayTimeInterval | CalendarInterval) => true,
        (point, step) => is_point(point) && (is_interval(step) || (*step == Null && operator == "+")),
    };
    let is_time = |operand: &TypedExpr| is_point(&operand.data_type) || matches!(operand.data_type, String | Null);
    match operator {
        "*" | "/" => intervals::scale(call, operator == "/", is_try),
        _ if is_shifted(left, right) => shift(call, 0, operator == "-", mode),
        "+" if is_shifted(right, left) => shift(call, 1, false, mode),
        "-" if left.data_type == Date && right.data_type == String && !call.context.is_ansi() => {
            Err(call.mismatch(1, "\"INT\" or \"DATE\""))
        }
        "-" if is_time(left) && is_time(right) => {
            let has = |wanted: &SparkType| left.data_type == *wanted || right.data_type == *wanted;
            let common = [SparkType::Timestamp, SparkType::TimestampNtz].into_iter().find(has).unwrap_or(Date);
            let as_common =
                |value: &TypedExpr| cast(value.clone(), &common, mode, call.context).map(|value| value.expr);
            let arguments = vec![as_common(left)?, as_common(right)?, is_try, zone_of(call, &common)];
            Ok(call_in_mode(&SUBTRACT, arguments, &DayTimeInterval, mode))
        }
        _ if left.data_type == Date && !is_time(right) => Err(call.mismatch(1, "\"INT\" or \"INTERVAL\"")),
        _ => intervals::add(call, operator == "-", is_try),
    }
}

/// Counts the seconds in a difference of timestamps, or the days in one of dates, for a cast to a number.
///
/// Returns `None` for other values: the unit is an interval's last field, which our types do not keep.
pub(crate) fn count_difference(
    value: &TypedExpr,
    keeps_fraction: bool,
    context: ExprContext<'_>,
) -> Result<Option<TypedExpr>> {
    let Some(end) = end_of_difference(value) else { return Ok(None) };
    let count = |unit| context.value(to_count(value.expr.clone(), unit, false), "");
    let count = match context.value(end.clone(), "")?.data_type {
        SparkType::Date => count(MICROS_PER_DAY)?,
        _ if keeps_fraction => {
            let millionth = context.value(lit(ScalarValue::Decimal128(Some(1), 6, 6)), "")?;
            context.call("*", vec![count(1)?, millionth])?
        }
        _ => count(MICROS_PER_SECOND)?,
    };
    Ok(Some(TypedExpr { name: value.name.clone(), ..count }))
}

/// Returns the `end` of a value that is `end - start`.
pub(crate) fn end_of_difference(value: &TypedExpr) -> Option<&Expr> {
    match &value.expr {
        Expr::ScalarFunction(made) if made.name() == SUBTRACT.name => made.args.first(),
        _ => None,
    }
}

/// Moves the operand at `index` by the other one.
fn shift(call: &mut FunctionCall<'_>, index: usize, subtracts: bool, mode: CastMode) -> Result<Expr> {
    use SparkType::{Date, DayTimeInterval, Null, String, Timestamp};
    let (point, step) = (&call.arguments[index], &call.arguments[1 - index]);
    let is_days = point.data_type == Date && step.data_type == DayTimeInterval && is_interval_day(step, call)?;
    if mode != CastMode::Try {
        let (from, by) = (&point.name, &step.name);
        call.shown = Some(match (is_days, subtracts) {
            (true, false) => format!("date_add({from}, extractansiintervaldays({by}))"),
            (true, true) => format!("date_add({from}, (- extractansiintervaldays({by})))"),
            _ if step.data_type.is_integral() => {
                format!("date_{}({from}, {by})", if subtracts { "sub" } else { "add" })
            }
            _ => format!("{from} {} {by}", if subtracts { '-' } else { '+' }),
        });
    }
    let returns = match (&point.data_type, &step.data_type) {
        (Date, DayTimeInterval | Null) if !is_days => Timestamp,
        (String, _) => Timestamp,
        (Date, SparkType::CalendarInterval) if mode == CastMode::Legacy => Timestamp,
        (same, _) => same.clone(),
    };
    let keeps_type = point.data_type == String || step.data_type == SparkType::CalendarInterval;
    let start = cast(point.clone(), &returns, mode, call.context)?.expr;
    let step = if step.data_type == Null { lit(ScalarValue::DurationMicrosecond(None)) } else { step.expr.clone() };
    let mut arguments = vec![start, step, lit(subtracts), lit(mode == CastMode::Try)];
    if returns == Date {
        return Ok(call_in_mode(&SHIFT_DATE, arguments, &returns, mode));
    }
    arguments.push(zone_of(call, &returns));
    let shifted = call.context.value(call_in_mode(&SHIFT_TIMESTAMP, arguments, &returns, mode), "")?;
    Ok(if keeps_type { cast(shifted, &point.data_type, mode, call.context)?.expr } else { shifted.expr })
}

/// Whether Spark's type of an interval is INTERVAL DAY, with which a date stays a date.
///
/// Types of intervals have no fields here, so only the way in which it was made tells that.
fn is_interval_day(step: &TypedExpr, call: &FunctionCall<'_>) -> Result<bool> {
    let name = step.name.trim_start_matches("(- ");
    let literal = name.trim_end_matches(')').strip_prefix("INTERVAL '").and_then(|rest| rest.split_once("' "));
    Ok(match &step.expr {
        _ if let Some((_, fields)) = literal.filter(|(_, fields)| !fields.contains('\'')) => fields == "DAY",
        _ if name.starts_with("make_dt_interval(") => false,
        Expr::Literal(ScalarValue::DurationMicrosecond(Some(micros)), _) if micros % MICROS_PER_DAY != 0 => false,
        Expr::ScalarFunction(made) if made.name() == intervals::SCALE.name && name == step.name => false,
        Expr::ScalarFunction(made)
            if made.name() == SUBTRACT.name
                && let Some(end) = made.args.first() =>
        {
            call.context.value(end.clone(), "")?.data_type == SparkType::Date
        }
        _ => {
            let what = format!("a date plus or minus \"{}\", an interval that may be of whole days", step.name);
            return Err(refusal(what, "for a timestamp cast the date to one; for a date use date_add with datediff"));
        }
    })
}

fn call_in_mode(kernel: &Kernel, arguments: Vec<Expr>, returns: &SparkType, mode: CastMode) -> Expr {
    match mode {
        CastMode::Ansi | CastMode::Legacy => kernel.call_strict(arguments, returns),
        CastMode::Try => kernel.call(arguments, returns),
    }
}

/// Gives an interval the name under which it stood in SQL.
fn name_literal(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    call.shown = Some(call.constant_text(1)?.to_owned());
    Ok(call.arguments[0].expr.clone())
}

/// An interval, in the parts that are added one after the other.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct IntervalStep {
    pub months: i64,
    pub days: i64,
    pub micros: i64,
}

impl IntervalStep {
    /// Months and days move the clocks of the zone, and microseconds move the instant.
    pub(crate) fn after(self, mut instant: i64, zone: SparkTimeZone) -> Option<i64> {
        for (months, days) in [(self.months, 0), (0, self.days)].into_iter().filter(|part| *part != (0, 0)) {
            instant = zone.adjust(instant, |local| {
                let (day, time) = split(local);
                join(Self { months, days, micros: 0 }.after_day(day)?, time)
            })?;
        }
        instant.checked_add(self.micros)
    }

    fn after_day(self, day: i64) -> Option<i64> {
        let day = if self.months == 0 { day } else { Date::of(day).plus_months(self.months.try_into().ok()?).days() };
        day.checked_add(self.days)
    }

    pub(crate) fn of_micros(micros: i64) -> Self {
        Self { months: 0, days: micros / MICROS_PER_DAY, micros: micros % MICROS_PER_DAY }
    }
}

/// Returns the step of each row, from the second and third argument.
fn steps(arguments: &KernelArguments<'_>) -> Result<impl Fn(usize) -> IntervalStep> {
    let data_type = arguments.values.get(1).map_or(DataType::Null, |value| value.data_type());
    let sign = if flag_at(arguments, 2) { -1 } else { 1 };
    let (counts, intervals) = match data_type {
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            (Int64Array::new_null(0), Some(arguments.primitive::<IntervalMonthDayNanoType>(1)?))
        }
        _ => (arguments.counts(1)?, None),
    };
    Ok(move |row| {
        let step = match (intervals.as_ref().map(|intervals| intervals.value(row)), &data_type) {
            (Some(IntervalMonthDayNano { months, days, nanoseconds }), _) => {
                IntervalStep { months: months.into(), days: days.into(), micros: nanoseconds / 1000 }
            }
            (_, DataType::Interval(_)) => IntervalStep { months: counts.value(row), ..IntervalStep::default() },
            (_, DataType::Duration(_)) => IntervalStep::of_micros(counts.value(row)),
            _ => IntervalStep { days: counts.value(row), ..IntervalStep::default() },
        };
        IntervalStep { months: sign * step.months, days: sign * step.days, micros: sign * step.micros }
    })
}

fn shift_date(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (days, steps) = (arguments.counts(0)?, steps(arguments)?);
    temporal_by_row(arguments, flag_at(arguments, 3), |row| match steps(row) {
        step if step.micros == 0 => in_range(step.after_day(days.value(row))),
        _ => {
            let message = "Cannot add an interval with a time of day to a date. Cast the date to a timestamp.";
            Err(error("INVALID_INTERVAL_WITH_MICROSECONDS_ADDITION", message))
        }
    })
}

fn shift_timestamp(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (instants, steps, zone) = (arguments.counts(0)?, steps(arguments)?, zone_at(arguments, 4)?);
    temporal_by_row(arguments, flag_at(arguments, 3), |row| in_range(steps(row).after(instants.value(row), zone)))
}

/// The difference of two timestamps is that of what the clocks show.
fn subtract(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (ends, starts, zone) = (arguments.counts(0)?, arguments.counts(1)?, zone_at(arguments, 3)?);
    let is_date = arguments.array(0)?.data_type() == &DataType::Date32;
    let local = |count| if is_date { join(count, 0) } else { zone.to_local(count) };
    let difference = |row| local(ends.value(row))?.checked_sub(local(starts.value(row))?);
    temporal_by_row(arguments, flag_at(arguments, 2), |row| in_range(difference(row)))
}
