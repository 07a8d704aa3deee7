//! Dates, timestamps and intervals: their text, their arithmetic and their functions.

mod calendar;
mod interval_text;
mod scanner;
mod text;
mod zone;

pub(crate) use calendar::{MICROS_PER_DAY, MICROS_PER_SECOND};
pub(crate) use interval_text::{parse_calendar_interval, parse_day_time, parse_year_month};
pub(crate) use interval_text::{write_calendar_interval, write_day_time, write_year_month};
pub(crate) use text::{has_zone, parse_date, parse_time, parse_timestamp, parse_timestamp_ntz};
pub(crate) use text::{write_date, write_time, write_timestamp};
pub use zone::Zone;

use shoal_spark_plan::SparkType;

use crate::function::Family;

pub(crate) const FAMILIES: &[Family] = &[];

/// Whether an operator with an operand of this type is a matter for [`arithmetic`].
pub(crate) fn is_temporal(data_type: &SparkType) -> bool {
    use SparkType::*;
    matches!(data_type, Date | Timestamp | TimestampNtz | Time | YearMonthInterval | DayTimeInterval | CalendarInterval)
}

/// Builds `+`, `-`, `*`, `/`, `negative` or `abs`.
pub(crate) fn arithmetic(
    _: &crate::Call<'_>,
    operator: &str,
    _: crate::CastMode,
) -> datafusion::common::Result<datafusion::logical_expr::Expr> {
    Err(crate::refusal(format!("{operator} of dates and intervals"), ""))
}
