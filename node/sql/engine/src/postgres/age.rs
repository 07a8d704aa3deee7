//! Implements `age`: the time between two timestamps in the calendar's months and days.

use std::sync::Arc;

use arrow::array::{AsArray, IntervalMonthDayNanoArray};
use arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalUnit, TimeUnit, TimestampMicrosecondType};
use chrono::{DateTime, Datelike, TimeDelta};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};

pub(super) fn function() -> Arc<ScalarUDF> {
    let compute = |arguments: &[ColumnarValue]| {
        let arrays = ColumnarValue::values_to_arrays(arguments)?;
        let [ends, starts] = [0, 1].map(|at| arrays[at].as_primitive::<TimestampMicrosecondType>());
        let ages: IntervalMonthDayNanoArray = ends.iter().zip(starts).map(|(end, start)| age(end?, start?)).collect();
        Ok(ColumnarValue::Array(Arc::new(ages)))
    };
    let takes = vec![DataType::Timestamp(TimeUnit::Microsecond, None); 2];
    let gives = DataType::Interval(IntervalUnit::MonthDayNano);
    Arc::new(create_udf("pg_age", takes, gives, Volatility::Immutable, Arc::new(compute)))
}

/// Subtracts field by field. A borrowed month has the length of the earlier time's month.
fn age(end_us: i64, start_us: i64) -> Option<IntervalMonthDayNano> {
    if end_us < start_us {
        return age(start_us, end_us)?.checked_neg();
    }
    let (end, start) = (DateTime::from_timestamp_micros(end_us)?, DateTime::from_timestamp_micros(start_us)?);
    let mut months = 12 * (end.year() - start.year()) + end.month().cast_signed() - start.month().cast_signed();
    let (mut days, mut time) = (end.day().cast_signed() - start.day().cast_signed(), end.time() - start.time());
    if time < TimeDelta::zero() {
        (days, time) = (days - 1, time + TimeDelta::days(1));
    }
    if days < 0 {
        (months, days) = (months - 1, days + i32::from(start.num_days_in_month()));
    }
    Some(IntervalMonthDayNano::new(months, days, time.num_nanoseconds()?))
}
