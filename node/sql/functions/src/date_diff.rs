//! Implements `date_diff('month', from, to)`, which DataFusion lacks. It counts the unit boundaries
//! after `from`, up to and including `to`. Weeks are whole spans of seven days.

use std::sync::Arc;

use arrow::array::{Array, AsArray, Int64Array};
use arrow::datatypes::{DataType, TimeUnit};
use arrow::temporal_conversions::timestamp_us_to_datetime;
use chrono::Datelike;
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};

use crate::clock::{TIMESTAMP, TimestampClock, ticks_of};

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
        let (unit, from, to) = (unit.to_array(rows)?, from.to_array(rows)?, to.to_array(rows)?);
        let units = unit.as_string::<i32>();
        let (from_clock, to_clock) = (TimestampClock::of(from.data_type())?, TimestampClock::of(to.data_type())?);
        let (from, to) = (ticks_of(&from)?, ticks_of(&to)?);
        let one = |at: usize| -> DfResult<Option<i64>> {
            if units.is_null(at) || from.is_null(at) || to.is_null(at) {
                return Ok(None);
            }
            let unit = units.value(at);
            match difference(
                unit,
                in_calendar(unit, from_clock, from.value(at)),
                in_calendar(unit, to_clock, to.value(at)),
            ) {
                Some(count) => Ok(Some(count)),
                None => {
                    exec_err!("date_diff knows no unit '{}': day, week, month, quarter, year, hour, …", units.value(at))
                }
            }
        };
        let differences = (0..rows).map(one).collect::<DfResult<Int64Array>>()?;
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&differences, 0)?),
            false => ColumnarValue::Array(Arc::new(differences)),
        })
    }
}

/// Days and longer units are counted in a moment's own zone. Shorter ones count the time that passes.
fn in_calendar(unit: &str, clock: TimestampClock, time_us: i64) -> i64 {
    const HOUR_US: i64 = 3_600_000_000;
    let is_of_calendar = || difference(unit, 0, HOUR_US) == Some(0);
    match clock.zone.filter(|_| is_of_calendar()).and_then(|_| clock.read(time_us)) {
        Some(local) => local.naive_local().and_utc().timestamp_micros(),
        None => time_us,
    }
}

fn difference(unit: &str, from_us: i64, to_us: i64) -> Option<i64> {
    if ["week", "weeks", "w"].iter().any(|week| unit.eq_ignore_ascii_case(week)) {
        return Some(difference("day", from_us, to_us)? / 7);
    }
    count_boundaries(unit, to_us)?.checked_sub(count_boundaries(unit, from_us)?)
}

/// Counts the unit boundaries between a fixed origin and a time.
fn count_boundaries(unit: &str, time_us: i64) -> Option<i64> {
    let day = time_us.div_euclid(DAY_US);
    let months =
        || timestamp_us_to_datetime(time_us).map(|time| i64::from(time.year()) * 12 + i64::from(time.month0()));
    Some(match unit.to_ascii_lowercase().trim_end_matches('s') {
        "microsecond" | "u" => time_us,
        "millisecond" | "m" => time_us.div_euclid(1_000),
        "second" | "sec" | "" => time_us.div_euclid(1_000_000),
        "minute" | "min" => time_us.div_euclid(60_000_000),
        "hour" | "hr" | "h" => time_us.div_euclid(3_600_000_000),
        "day" | "d" => day,
        "month" | "mon" => months()?,
        "quarter" => months()?.div_euclid(3),
        "year" | "yr" | "y" => months()?.div_euclid(12),
        "decade" => months()?.div_euclid(120),
        "century" | "centurie" => months()?.div_euclid(1_200),
        "millennium" | "millennia" => months()?.div_euclid(12_000),
        "isoyear" => timestamp_us_to_datetime(time_us)?.iso_week().year().into(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use chrono::NaiveDateTime;

    use super::*;

    #[test]
    fn a_unit_counts_where_it_begins() {
        let at = |text: &str| text.parse::<NaiveDateTime>().unwrap().and_utc().timestamp_micros();
        for (unit, from, to, expected) in [
            ("day", "2024-02-28T23:59:00", "2024-03-01T00:00:00", 2),
            ("month", "2024-01-31T00:00:00", "2024-02-01T00:00:00", 1),
            ("years", "2024-12-31T00:00:00", "2023-01-01T00:00:00", -1),
            ("week", "2024-07-07T00:00:00", "2024-07-20T00:00:00", 1),
            ("quarter", "1969-12-31T00:00:00", "1970-04-01T00:00:00", 2),
            ("HOUR", "1969-12-31T23:59:59", "1970-01-01T00:00:00", 1),
        ] {
            assert_eq!(difference(unit, at(from), at(to)), Some(expected), "{unit}");
        }
        assert_eq!(count_boundaries("fortnight", 0), None);
    }
}
