//! Implements `date_diff('month', from, to)`, which DataFusion lacks. It counts the unit boundaries
//! after `from`, up to and including `to`. Weeks are whole spans of seven days.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use arrow::compute::try_binary;
use arrow::datatypes::{DataType, TimeUnit};
use arrow::error::ArrowError;
use chrono::Datelike;
use datafusion::common::{Result as DfResult, ScalarValue, exec_datafusion_err, exec_err, plan_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};

use crate::calendar::{CivilDate, Days};
use crate::clock::{TIMESTAMP, TimestampClock, month_number, out_of_range, ticks_of};

const DAY_US: i64 = 86_400_000_000;

pub(crate) fn date_diff() -> Arc<ScalarUDF> {
    let signature = Signature::user_defined(Volatility::Immutable);
    Arc::new(ScalarUDF::from(DateDiff { signature, aliases: vec!["datediff".into()] }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DateDiff {
    signature: Signature,
    aliases: Vec<String>,
}

impl ScalarUDFImpl for DateDiff {
    fn name(&self) -> &'static str {
        "date_diff"
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        let is_time = |of: &DataType| of.is_temporal() || of.is_string() || of.is_null();
        match types {
            [unit, DataType::Time32(_) | DataType::Time64(_), DataType::Time32(_) | DataType::Time64(_)]
                if unit.is_string() =>
            {
                let time = DataType::Time64(TimeUnit::Microsecond);
                Ok(vec![DataType::Utf8, time.clone(), time])
            }
            [unit, from, to] if unit.is_string() && is_time(from) && is_time(to) => {
                let in_its_zone = |of: &DataType| match of {
                    DataType::Timestamp(_, zone) => DataType::Timestamp(TimeUnit::Microsecond, zone.clone()),
                    _ => TIMESTAMP,
                };
                Ok(vec![DataType::Utf8, in_its_zone(from), in_its_zone(to)])
            }
            _ => plan_err!("date_diff takes a unit and two times, as in date_diff('day', ordered, shipped)"),
        }
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Int64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [unit, from, to] = &args.args[..] else { return exec_err!("date_diff takes a unit and two times") };
        let constant = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let rows = if constant { 1 } else { args.number_rows };
        let (from, to) = (from.to_array(rows)?, to.to_array(rows)?);
        let differences = match unit {
            ColumnarValue::Scalar(ScalarValue::Utf8(Some(name))) => differences(name, &from, &to)?,
            _ => {
                let names = unit.to_array(rows)?;
                let one = |(at, name): (usize, Option<&str>)| -> DfResult<_> {
                    let counts =
                        name.map(|name| differences(name, &from.slice(at, 1), &to.slice(at, 1))).transpose()?;
                    Ok(counts.and_then(|counts| counts.iter().next().flatten()))
                };
                names.as_string::<i32>().iter().enumerate().map(one).collect::<DfResult<_>>()?
            }
        };
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&differences, 0)?),
            false => ColumnarValue::Array(Arc::new(differences)),
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    /// Less than a day. These count the time that passes, and the others count in a moment's own zone.
    Microseconds(i64),
    Day,
    Week,
    Months(i64),
    IsoYear,
}

fn differences(name: &str, from: &ArrayRef, to: &ArrayRef) -> DfResult<Int64Array> {
    let unit = Unit::named(name);
    let unit = unit.ok_or_else(|| {
        exec_datafusion_err!("date_diff knows no unit '{name}': day, week, month, quarter, year, hour, …")
    })?;
    let difference = |from: i64, to: i64| {
        to.checked_sub(from).ok_or_else(|| ArrowError::from_external_error(out_of_range("date_diff").into()))
    };
    let counts: Int64Array = try_binary(&unit.count_boundaries(from)?, &unit.count_boundaries(to)?, difference)?;
    Ok(if unit == Unit::Week { counts.unary(|days| days / 7) } else { counts })
}

impl Unit {
    fn named(name: &str) -> Option<Self> {
        Some(match name.to_ascii_lowercase().trim_end_matches('s') {
            "microsecond" | "u" => Self::Microseconds(1),
            "millisecond" | "m" => Self::Microseconds(1_000),
            "second" | "sec" | "" => Self::Microseconds(1_000_000),
            "minute" | "min" => Self::Microseconds(60_000_000),
            "hour" | "hr" | "h" => Self::Microseconds(3_600_000_000),
            "day" | "d" => Self::Day,
            "week" | "w" => Self::Week,
            "month" | "mon" => Self::Months(1),
            "quarter" => Self::Months(3),
            "year" | "yr" | "y" => Self::Months(12),
            "decade" => Self::Months(120),
            "century" | "centurie" => Self::Months(1_200),
            "millennium" | "millennia" => Self::Months(12_000),
            "isoyear" => Self::IsoYear,
            _ => return None,
        })
    }

    /// Counts the boundaries between a fixed origin and each time. Weeks count days.
    fn count_boundaries(self, times: &ArrayRef) -> DfResult<Int64Array> {
        let (clock, ticks) = (TimestampClock::of(times.data_type())?, ticks_of(times)?);
        if let Self::Microseconds(width) = self {
            return Ok(ticks.unary(|time| time.div_euclid(width)));
        }
        match (self, Days::of(times)) {
            (Self::Day | Self::Week, Some(days)) => return Ok(days.days.unary(i64::from)),
            (Self::Months(width), Some(days)) => {
                return Ok(days
                    .map(|day| CivilDate::of(day).months())
                    .unary(|months| i64::from(months).div_euclid(width)));
            }
            _ => {}
        }
        let count = |time_us: i64| {
            let local = clock.read(time_us).map(|time| time.naive_local());
            Some(match self {
                Self::Months(width) => i64::from(month_number(&local?)).div_euclid(width),
                Self::IsoYear => local?.iso_week().year().into(),
                _ => local.map_or(time_us, |local| local.and_utc().timestamp_micros()).div_euclid(DAY_US),
            })
        };
        ticks.try_unary(|time| count(time).ok_or_else(|| out_of_range("date_diff")))
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::StringArray;

    use super::*;

    #[test]
    fn a_unit_counts_where_it_begins() {
        let at = |text: &str| arrow::compute::cast(&StringArray::from(vec![text]), &TIMESTAMP).unwrap();
        for (unit, from, to, expected) in [
            ("day", "2024-02-28T23:59:00", "2024-03-01T00:00:00", 2),
            ("month", "2024-01-31T00:00:00", "2024-02-01T00:00:00", 1),
            ("years", "2024-12-31T00:00:00", "2023-01-01T00:00:00", -1),
            ("week", "2024-07-07T00:00:00", "2024-07-20T00:00:00", 1),
            ("quarter", "1969-12-31T00:00:00", "1970-04-01T00:00:00", 2),
            ("HOUR", "1969-12-31T23:59:59", "1970-01-01T00:00:00", 1),
        ] {
            assert_eq!(differences(unit, &at(from), &at(to)).unwrap().value(0), expected, "{unit}");
        }
        assert_eq!(Unit::named("fortnight"), None);
    }
}
