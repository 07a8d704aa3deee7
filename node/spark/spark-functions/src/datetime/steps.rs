//! Steps through the calendar, and distances in it: `date_add`, `months_between`, `date_trunc` and their kin.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{Float64Type, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{Literal, SparkType};

use super::SparkTimeZone;
use super::arguments::{ZonedArgument, exactly, in_range, temporal_by_row, zone_at};
use super::arithmetic::{IntervalStep, SHIFT_DATE};
use super::calendar::{Date, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND, join, weekday};
use super::pattern::DAYS;
use super::text::split_local;
use crate::by_row::LastCompiled;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

use SparkType::{Date as DATE, Integer, Long, String as TEXT, Timestamp};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["date_add", "dateadd", "date_sub"], add_days),
        SparkFunction::scalar(&["datediff", "date_diff"], |call| match call.arguments.len() {
            3 => count_units(call),
            _ => Ok(DAYS_BETWEEN.call_strict(call.arguments_as([DATE, DATE])?.into(), &Integer)),
        }),
        SparkFunction::scalar(&["add_months"], |call| {
            Ok(ADD_MONTHS.call_strict(call.arguments_as([DATE, Integer])?.into(), &DATE))
        }),
        SparkFunction::scalar(&["months_between"], |call| {
            call.default(2, Literal::Boolean(true))?;
            let [end, start, rounds] = call.arguments_as([Timestamp, Timestamp, SparkType::Boolean])?;
            Ok(MONTHS_BETWEEN.call_strict(vec![end, start, rounds, call.time_zone()], &SparkType::Double))
        }),
        SparkFunction::scalar(&["last_day"], |call| Ok(LAST_DAY.call_strict(call.arguments_as([DATE])?.into(), &DATE))),
        SparkFunction::scalar(&["next_day"], |call| {
            Ok(NEXT_DAY.call(call.with_leniency(call.arguments_as([DATE, TEXT])?.into()), &DATE))
        }),
        SparkFunction::scalar(&["trunc"], |call| Ok(TRUNC.call(call.arguments_as([DATE, TEXT])?.into(), &DATE))),
        SparkFunction::scalar(&["date_trunc"], |call| {
            let [unit, instant] = call.arguments_as([TEXT, Timestamp])?;
            Ok(DATE_TRUNC.call(vec![unit, instant, call.time_zone()], &Timestamp))
        }),
        SparkFunction::scalar(&["timestampadd"], add_units),
        SparkFunction::scalar(&["timestampdiff", "timediff"], count_units),
    ],
    kernels: &[DAYS_BETWEEN, ADD_MONTHS, MONTHS_BETWEEN, LAST_DAY, NEXT_DAY, TRUNC, DATE_TRUNC, ADD_UNITS, COUNT_UNITS],
};

const DAYS_BETWEEN: Kernel = Kernel {
    name: "spark_datediff",
    run: |arguments| {
        let (ends, starts) = (arguments.counts(0)?, arguments.counts(1)?);
        arguments.number_by_row::<Int64Type>(|row| Ok(Some(ends.value(row) - starts.value(row))))
    },
};
const ADD_MONTHS: Kernel = Kernel {
    name: "spark_add_months",
    run: |arguments| {
        let (days, months) = (arguments.counts(0)?, arguments.counts(1)?);
        let later = |row| Date::of(days.value(row)).plus_months(months.value(row) as i32);
        temporal_by_row(arguments, false, |row| Ok(Some(later(row).days())))
    },
};
const LAST_DAY: Kernel = Kernel {
    name: "spark_last_day",
    run: |arguments| {
        let (days, last) = (arguments.counts(0)?, |date: Date| Date { day: date.month_length(), ..date });
        temporal_by_row(arguments, false, |row| Ok(Some(last(Date::of(days.value(row))).days())))
    },
};
const MONTHS_BETWEEN: Kernel = Kernel { name: "spark_months_between", run: months_between };
const NEXT_DAY: Kernel = Kernel { name: "spark_next_day", run: next_day };
const TRUNC: Kernel = Kernel { name: "spark_trunc", run: truncate_dates };
const DATE_TRUNC: Kernel = Kernel { name: "spark_date_trunc", run: truncate_timestamps };
const ADD_UNITS: Kernel = Kernel { name: "spark_timestampadd", run: timestamp_add };
const COUNT_UNITS: Kernel = Kernel { name: "spark_timestampdiff", run: timestamp_diff };

#[derive(Debug, Clone, Copy)]
pub(super) enum DatetimeUnit {
    Months(i64),
    Days(i64),
    Micros(i64),
}

impl DatetimeUnit {
    pub(super) fn parse(name: &str) -> Option<Self> {
        Some(match name.to_lowercase().as_str() {
            "year" => Self::Months(12),
            "quarter" => Self::Months(3),
            "month" => Self::Months(1),
            "week" => Self::Days(7),
            "day" => Self::Days(1),
            "hour" => Self::Micros(MICROS_PER_HOUR),
            "minute" => Self::Micros(MICROS_PER_MINUTE),
            "second" => Self::Micros(MICROS_PER_SECOND),
            "millisecond" => Self::Micros(1000),
            "microsecond" => Self::Micros(1),
            _ => return None,
        })
    }

    fn to_truncate(name: &str) -> Result<Option<Self>> {
        Ok(Self::parse(match name.to_lowercase().as_str() {
            "yyyy" | "yy" => "year",
            "mm" | "mon" => "month",
            "dd" => "day",
            _ => name,
        }))
    }

    fn to_count(name: &str) -> Result<Self> {
        Self::parse(if name.eq_ignore_ascii_case("dayofyear") { "day" } else { name }).ok_or_else(|| {
            let units = "YEAR, QUARTER, MONTH, WEEK, DAY, HOUR, MINUTE, SECOND, MILLISECOND and MICROSECOND";
            error("INVALID_PARAMETER_VALUE.DATETIME_UNIT", format!("The unit '{name}' is none of {units}."))
        })
    }

    /// Returns the first day of the year, quarter, month or week.
    fn first_day(self, day: i64) -> i64 {
        match (self, Date::of(day)) {
            (Self::Months(size), date) => Date { month: date.month - (date.month - 1) % size, day: 1, ..date }.days(),
            (Self::Days(7), _) => day - weekday(day),
            _ => day,
        }
    }

    fn truncate(self, instant: i64, zone: SparkTimeZone) -> Option<i64> {
        let floor = |local: i64, size| local.checked_sub(local.rem_euclid(size));
        match self {
            Self::Micros(size) => zone.adjust(instant, |local| floor(local, size)),
            Self::Days(1) => zone.adjust(instant, |local| floor(local, MICROS_PER_DAY)),
            _ => zone.to_instant(join(self.first_day(split_local(instant, zone).0), 0)?),
        }
    }
}

fn add_days(call: &mut FunctionCall<'_>) -> Result<Expr> {
    if call.arguments.len() == 3 && call.name != "date_sub" {
        return add_units(call);
    }
    call.expect(2..=2)?;
    if call.name == "dateadd" {
        call.name = "date_add";
    }
    let days = exactly(call, 1, &[SparkType::Byte, SparkType::Short, Integer, TEXT], &Integer)?;
    Ok(SHIFT_DATE.call_strict(vec![call.argument(0, &DATE)?, days, lit(call.name == "date_sub"), lit(false)], &DATE))
}

fn add_units(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(3..=3)?;
    call.name = "timestampadd";
    let (unit, start) = (lit(call.constant_text(0)?), ZonedArgument::of(call, 2)?);
    Ok(ADD_UNITS.call_strict(vec![unit, call.argument(1, &Long)?, start.expr, start.zone], &start.data_type))
}

fn count_units(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.name = "timestampdiff";
    let [_, start, end] = call.arguments_as([TEXT, Timestamp, Timestamp])?;
    Ok(COUNT_UNITS.call_strict(vec![lit(call.constant_text(0)?), start, end, call.time_zone()], &Long))
}

/// Months are whole between the same days of two months, or their last days. Otherwise they have 31 days.
fn months_between(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (ends, starts, zone) = (arguments.counts(0)?, arguments.counts(1)?, zone_at(arguments, 3)?);
    let rounds = arguments.array(2)?;
    let place = |instant: i64| {
        let day = split_local(instant, zone).0;
        let midnight = join(day, 0).and_then(|local| zone.to_instant(local)).unwrap_or(instant);
        (Date::of(day), (instant - midnight) / MICROS_PER_SECOND)
    };
    arguments.number_by_row::<Float64Type>(|row| {
        let ((end, end_seconds), (start, start_seconds)) = (place(ends.value(row)), place(starts.value(row)));
        let months = ((end.year - start.year) * 12 + end.month - start.month) as f64;
        if end.day == start.day || (end.day == end.month_length() && start.day == start.month_length()) {
            return Ok(Some(months));
        }
        let months = months + ((end.day - start.day) * 86_400 + end_seconds - start_seconds) as f64 / (31.0 * 86_400.0);
        Ok(Some(if rounds.as_boolean().value(row) { (months * 1e8 + 0.5).floor() / 1e8 } else { months }))
    })
}

fn next_day(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (days, names) = (arguments.counts(0)?, arguments.text(1)?);
    temporal_by_row(arguments, arguments.is_lenient(), |row| {
        let (day, name) = (days.value(row), names.value(row));
        let is_named = |full: &&str| [&full[..2], &full[..3], full].iter().any(|form| form.eq_ignore_ascii_case(name));
        let illegal = || error("ILLEGAL_DAY_OF_WEEK", format!("Illegal input for day of week: {name}."));
        let wanted = DAYS.iter().position(is_named).ok_or_else(illegal)? as i64;
        Ok(Some(day + 1 + (wanted - weekday(day + 1)).rem_euclid(7)))
    })
}

fn truncate_dates(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (days, names, mut units) = (arguments.counts(0)?, arguments.text(1)?, LastCompiled::new());
    temporal_by_row(arguments, false, |row| {
        let unit = units.get(names.value(row), DatetimeUnit::to_truncate)?;
        Ok(unit
            .filter(|unit| matches!(unit, DatetimeUnit::Months(_) | DatetimeUnit::Days(7)))
            .map(|unit| unit.first_day(days.value(row))))
    })
}

fn truncate_timestamps(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (names, instants, zone) = (arguments.text(0)?, arguments.counts(1)?, zone_at(arguments, 2)?);
    let mut units = LastCompiled::new();
    temporal_by_row(arguments, false, |row| match units.get(names.value(row), DatetimeUnit::to_truncate)? {
        Some(unit) => in_range(unit.truncate(instants.value(row), zone)),
        None => Ok(None),
    })
}

fn timestamp_add(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (unit, zone) = (DatetimeUnit::to_count(arguments.constant_text(0)?)?, zone_at(arguments, 3)?);
    let (counts, instants) = (arguments.counts(1)?, arguments.counts(2)?);
    let step = |count: i64| match unit {
        DatetimeUnit::Months(size) => {
            Some(IntervalStep { months: count.checked_mul(size)?, ..IntervalStep::default() })
        }
        DatetimeUnit::Days(size) => Some(IntervalStep { days: count.checked_mul(size)?, ..IntervalStep::default() }),
        DatetimeUnit::Micros(size) => {
            Some(IntervalStep { micros: count.checked_mul(size)?, ..IntervalStep::default() })
        }
    };
    let later = |row| step(counts.value(row))?.after(instants.value(row), zone);
    temporal_by_row(arguments, false, |row| in_range(later(row)))
}

/// Counts the whole units between what the clocks show.
fn timestamp_diff(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (unit, zone) = (DatetimeUnit::to_count(arguments.constant_text(0)?)?, zone_at(arguments, 3)?);
    let (starts, ends) = (arguments.counts(1)?, arguments.counts(2)?);
    temporal_by_row(arguments, false, |row| {
        let [(start, start_time), (end, end_time)] = [&starts, &ends].map(|of| split_local(of.value(row), zone));
        let is_last_day_whole = (end - start).signum() * (end_time - start_time) >= 0;
        let whole_end = if is_last_day_whole { end } else { end - (end - start).signum() };
        // With 32 places for the days of each month, a division counts whole months.
        let place = |date: Date| (date.year * 12 + date.month) * 32 + date.day;
        in_range(match unit {
            DatetimeUnit::Months(size) => Some((place(Date::of(whole_end)) - place(Date::of(start))) / 32 / size),
            DatetimeUnit::Days(size) => Some((whole_end - start) / size),
            DatetimeUnit::Micros(size) => join(end - start, end_time - start_time).map(|micros| micros / size),
        })
    })
}
