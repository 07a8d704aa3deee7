//! The values of cells, and the types of columns that hold them.

use std::fmt;

use arrow::datatypes::{DataType, TimeUnit};
use calamine::{Data, DataType as _};
use chrono::{NaiveDate, NaiveDateTime, NaiveTime, TimeDelta};

/// A cell's number is exact as an integer up to this.
const WHOLE_MAX: f64 = 1e15;

/// The value of a cell that is not empty.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Cell {
    Number(f64),
    Text(String),
    Bool(bool),
    Timestamp(NaiveDateTime),
    Time(NaiveTime),
    Duration(TimeDelta),
    /// A formula's failure, such as `#DIV/0!`.
    Error(String),
}

impl Cell {
    /// Returns `None` for an empty cell.
    pub(super) fn of(data: Data) -> Option<Self> {
        Some(match data {
            Data::Empty => return None,
            Data::String(text) if text.is_empty() => return None,
            Data::String(text) => Self::Text(text),
            Data::Int(number) => Self::Number(number as f64),
            Data::Float(number) => Self::Number(number),
            Data::Bool(truth) => Self::Bool(truth),
            Data::Error(error) => Self::Error(error.to_string()),
            Data::DateTime(serial) => {
                let days = serial.as_f64();
                // The year 9999 ends before this day.
                let time = (days.abs() < 3e6).then_some(serial).and_then(|serial| match days {
                    _ if serial.is_duration() => serial.as_duration().map(Self::Duration),
                    0.0..1.0 => serial.as_datetime().map(|time| Self::Time(time.time())),
                    _ => serial.as_datetime().map(Self::Timestamp),
                });
                time.unwrap_or(Self::Number(days))
            }
            Data::DateTimeIso(text) => {
                let day = || text.parse::<NaiveDate>().ok().map(|day| day.and_time(NaiveTime::MIN));
                let time = text.trim_end_matches('Z').parse().ok().or_else(day).map(Self::Timestamp);
                time.or_else(|| text.parse().ok().map(Self::Time)).unwrap_or(Self::Text(text))
            }
            Data::DurationIso(_) => data.as_time().map_or_else(|| Self::Text(data.to_string()), Self::Time),
        })
    }

    /// Returns its size in memory.
    pub(super) fn bytes(&self) -> u64 {
        (size_of::<Self>() + if let Self::Text(text) = self { text.len() } else { 0 }) as u64
    }

    /// Returns the narrowest type that holds the value.
    pub(super) fn data_type(&self) -> DataType {
        match self {
            Self::Number(number) if number.fract() == 0.0 && number.abs() <= WHOLE_MAX => DataType::Int64,
            Self::Number(_) => DataType::Float64,
            Self::Text(_) => DataType::Utf8View,
            Self::Bool(_) => DataType::Boolean,
            Self::Timestamp(time) if time.time() == NaiveTime::MIN => DataType::Date32,
            Self::Timestamp(_) => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Time(_) => DataType::Time64(TimeUnit::Microsecond),
            Self::Duration(_) => DataType::Duration(TimeUnit::Microsecond),
            Self::Error(_) => DataType::Null,
        }
    }

    /// Whether the value may be a year, which often names a column.
    pub(super) fn is_year(&self) -> bool {
        matches!(self, Self::Number(number) if number.fract() == 0.0 && (1900.0..2100.0).contains(number))
    }

    /// Returns a date, a time or a duration in microseconds.
    pub(super) fn microseconds(&self) -> Option<i64> {
        match self {
            Self::Timestamp(time) => Some(time.and_utc().timestamp_micros()),
            Self::Time(time) => time.signed_duration_since(NaiveTime::MIN).num_microseconds(),
            Self::Duration(span) => span.num_microseconds(),
            _ => None,
        }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Text(text) | Self::Error(text) => f.write_str(text),
            Self::Bool(truth) => truth.fmt(f),
            Self::Timestamp(time) if time.time() == NaiveTime::MIN => time.date().fmt(f),
            Self::Timestamp(time) => time.fmt(f),
            Self::Time(time) => time.fmt(f),
            Self::Duration(span) => {
                let (sign, seconds) = (if *span < TimeDelta::zero() { "-" } else { "" }, span.num_seconds().abs());
                write!(f, "{sign}{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
            }
        }
    }
}
