//! The fields of dates, timestamps and intervals: `year`, `hour`, `extract` and their kin.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, Int64Array};
use arrow::datatypes::{DataType, Date32Type, Decimal128Type, Int64Type, IntervalMonthDayNanoType, IntervalUnit};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::functions::datetime::expr_fn::date_part;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::arguments::{ZonedArgument, zone_at};
use super::calendar::{Date, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND, weekday};
use super::epoch::to_count;
use super::pattern::{DAYS, MONTHS};
use super::text::split_local;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["year"], |call| of_only_argument(call, "year")),
        SparkFunction::scalar(&["quarter"], |call| of_only_argument(call, "quarter")),
        SparkFunction::scalar(&["month"], |call| of_only_argument(call, "month")),
        SparkFunction::scalar(&["weekofyear"], |call| of_only_argument(call, "week")),
        SparkFunction::scalar(&["day", "dayofmonth"], |call| of_only_argument(call, "day")),
        SparkFunction::scalar(&["dayofyear"], |call| of_only_argument(call, "doy")),
        SparkFunction::scalar(&["dayofweek"], |call| of_only_argument(call, "dow")),
        SparkFunction::scalar(&["weekday"], |call| of_only_argument(call, "weekday")),
        SparkFunction::scalar(&["hour"], |call| of_only_argument(call, "hour")),
        SparkFunction::scalar(&["minute"], |call| of_only_argument(call, "minute")),
        SparkFunction::scalar(&["second"], |call| of_only_argument(call, "whole second")),
        SparkFunction::scalar(&["dayname", "monthname"], |call| {
            let [date] = call.arguments_as([SparkType::Date])?;
            Ok(NAME.call_strict(vec![date, lit(call.name)], &SparkType::String))
        }),
        SparkFunction::scalar(&["extract", "date_part", "datepart"], extract),
    ],
    kernels: &[DATE_FIELD, TIME_FIELD, INTERVAL_FIELD, NAME],
};

const DATE_FIELD: Kernel = Kernel { name: "spark_date_field", run: date_field };
const TIME_FIELD: Kernel = Kernel { name: "spark_time_field", run: time_field };
const INTERVAL_FIELD: Kernel = Kernel { name: "spark_interval_field", run: interval_field };
const NAME: Kernel = Kernel { name: "spark_date_name", run: name };

const SECONDS: SparkType = SparkType::Decimal { precision: 8, scale: 6 };

/// The names that `extract` takes. The first of each is the one that kernels know.
const FIELDS: [&[&str]; 12] = [
    &["year", "y", "years", "yr", "yrs"],
    &["yearofweek"],
    &["quarter", "qtr"],
    &["month", "mon", "mons", "months"],
    &["week", "w", "weeks"],
    &["day", "d", "days"],
    &["dow", "dayofweek"],
    &["dow_iso", "dayofweek_iso"],
    &["doy"],
    &["hour", "h", "hours", "hr", "hrs"],
    &["minute", "m", "min", "mins", "minutes"],
    &["second", "s", "sec", "seconds", "secs"],
];

fn of_only_argument(call: &FunctionCall<'_>, field: &str) -> Result<Expr> {
    call.expect(1..=1)?;
    of_argument(call, 0, field)
}

fn of_argument(call: &FunctionCall<'_>, index: usize, field: &str) -> Result<Expr> {
    let returns = if field == "second" { SECONDS } else { SparkType::Integer };
    if field == "year" {
        // The optimizer turns a comparison of its result into a range of dates, by which scans skip data.
        return Ok(date_part(lit(field), call.argument(index, &SparkType::Date)?));
    } else if !matches!(field, "hour" | "minute" | "second" | "whole second") {
        return Ok(DATE_FIELD.call_strict(vec![call.argument(index, &SparkType::Date)?, lit(field)], &returns));
    }
    if call.arguments[index].data_type == SparkType::Time {
        let micros = to_count(call.arguments[index].expr.clone(), 1000, true);
        return Ok(TIME_FIELD.call_strict(vec![micros, lit(field), lit("UTC")], &returns));
    }
    let moment = ZonedArgument::of(call, index)?;
    Ok(TIME_FIELD.call_strict(vec![moment.expr, lit(field), moment.zone], &returns))
}

fn extract(call: &mut FunctionCall<'_>) -> Result<Expr> {
    use SparkType::{Byte, CalendarInterval, DayTimeInterval, Integer, YearMonthInterval};
    call.expect(2..=2)?;
    let (name, source) = (&call.arguments[0].name, &call.arguments[1]);
    if call.name != "date_part" {
        call.shown = Some(format!("{}({name} FROM {})", call.name, source.name));
    }
    if call.arguments[0].constant().is_some_and(ScalarValue::is_null) {
        return Ok(lit(ScalarValue::Float64(None)));
    }
    let wanted = call.constant_text(0)?.to_lowercase();
    let invalid = || error("INVALID_EXTRACT_FIELD", format!("Cannot extract `{wanted}` from \"{}\".", source.name));
    let field = FIELDS.iter().find(|names| names.contains(&wanted.as_str())).ok_or_else(invalid)?[0];
    let returns = match (&source.data_type, field) {
        (YearMonthInterval | CalendarInterval, "year") | (DayTimeInterval | CalendarInterval, "day") => Integer,
        (YearMonthInterval | CalendarInterval, "month") | (DayTimeInterval | CalendarInterval, "hour" | "minute") => {
            Byte
        }
        (DayTimeInterval | CalendarInterval, "second") => SECONDS,
        (YearMonthInterval | DayTimeInterval | CalendarInterval, _) => return Err(invalid()),
        _ => return of_argument(call, 1, field),
    };
    Ok(INTERVAL_FIELD.call_strict(vec![source.expr.clone(), lit(field)], &returns))
}

fn date_field(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let dates = arguments.primitive::<Date32Type>(0)?;
    // The week belongs to the year of its Thursday.
    let thursday = |day| Date::of(day - weekday(day) + 3);
    let fields: Int32Array = match arguments.constant_text(1)? {
        "quarter" => dates.unary(|day| Date::of(day.into()).quarter() as i32),
        "month" => dates.unary(|day| Date::of(day.into()).month as i32),
        "day" => dates.unary(|day| Date::of(day.into()).day as i32),
        "doy" => dates.unary(|day| Date::of(day.into()).day_of_year() as i32),
        "yearofweek" => dates.unary(|day| thursday(day.into()).year as i32),
        "week" => dates.unary(|day| (thursday(day.into()).day_of_year() as i32 + 6) / 7),
        "weekday" => dates.unary(|day| weekday(day.into()) as i32),
        "dow_iso" => dates.unary(|day| weekday(day.into()) as i32 + 1),
        "dow" => dates.unary(|day| weekday(i64::from(day) + 1) as i32 + 1),
        other => return internal_err!("a date has no field {other}"),
    };
    Ok(Arc::new(fields))
}

fn time_field(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let zone = zone_at(arguments, 2)?;
    field_of_micros(&arguments.counts(0)?.unary(|instant| split_local(instant, zone).1), arguments)
}

fn interval_field(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let field = arguments.constant_text(1)?;
    let counts = match arguments.array(0)?.data_type() {
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            let intervals = arguments.primitive::<IntervalMonthDayNanoType>(0)?;
            intervals.unary(|interval| match field {
                "year" | "month" => interval.months.into(),
                "day" => i64::from(interval.days) + interval.nanoseconds / 1000 / MICROS_PER_DAY,
                _ => interval.nanoseconds / 1000,
            })
        }
        _ if field == "day" => arguments.counts(0)?.unary(|micros| micros / MICROS_PER_DAY),
        _ => arguments.counts(0)?,
    };
    Ok(match field {
        "year" => Arc::new(counts.unary::<_, Int64Type>(|months| months / 12)),
        "month" => Arc::new(counts.unary::<_, Int64Type>(|months| months % 12)),
        "day" => Arc::new(counts),
        _ => field_of_micros(&counts, arguments)?,
    })
}

fn field_of_micros(micros: &Int64Array, arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let fields: Int32Array = match arguments.constant_text(1)? {
        "hour" => micros.unary(|micros| (micros / MICROS_PER_HOUR % 24) as i32),
        "minute" => micros.unary(|micros| (micros / MICROS_PER_MINUTE % 60) as i32),
        "whole second" => micros.unary(|micros| (micros / MICROS_PER_SECOND % 60) as i32),
        _ => {
            let seconds = micros.unary::<_, Decimal128Type>(|micros| (micros % MICROS_PER_MINUTE).into());
            return Ok(Arc::new(seconds.with_data_type(SECONDS.to_arrow())));
        }
    };
    Ok(Arc::new(fields))
}

fn name(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (days, is_of_day) = (arguments.counts(0)?, arguments.constant_text(1)? == "dayname");
    arguments.text_by_row(|row, out| {
        let day = days.value(row);
        let name = if is_of_day { DAYS[weekday(day) as usize] } else { MONTHS[Date::of(day).month as usize - 1] };
        out.push_str(&name[..3]);
        Ok(true)
    })
}
