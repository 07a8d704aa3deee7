//! Dates, timestamps and intervals: their text, their arithmetic and their functions.
//!
//! A timestamp is an instant in UTC. Kernels get the session's time zone as an argument, and UTC for a timestamp
//! without zone, so that one kernel serves both.

mod arguments;
mod arithmetic;
mod calendar;
mod epoch;
mod fields;
mod formats;
mod interval_text;
mod intervals;
mod pattern;
mod scanner;
mod sessions;
mod steps;
pub(crate) mod text;
mod time_of_day;
mod wall_clock;
mod windows;
mod zone;

pub(crate) use arithmetic::{IntervalStep, arithmetic, count_difference, end_of_difference, is_temporal};
pub(crate) use calendar::{MICROS_PER_DAY, MICROS_PER_SECOND};
pub(crate) use interval_text::{parse_calendar_interval, parse_day_time, parse_year_month};
pub(crate) use interval_text::{write_calendar_interval, write_day_time, write_year_month};
pub use pattern::DatetimePattern;
pub use sessions::session_between;
pub(crate) use text::{has_zone, parse_date, parse_time, parse_timestamp, parse_timestamp_ntz};
pub(crate) use text::{write_date, write_time, write_timestamp};
pub use zone::SparkTimeZone;

use crate::function::FunctionFamily;

pub(crate) const FAMILIES: &[FunctionFamily] = &[
    arithmetic::FAMILY,
    epoch::FAMILY,
    fields::FAMILY,
    formats::FAMILY,
    intervals::FAMILY,
    sessions::FAMILY,
    steps::FAMILY,
    time_of_day::FAMILY,
    wall_clock::FAMILY,
    windows::FAMILY,
];
