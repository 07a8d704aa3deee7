//! Constant values.

use serde::{Deserialize, Serialize};

use crate::{SparkType, StructField};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Literal {
    Null(SparkType),
    Boolean(bool),
    Byte(i8),
    Short(i16),
    Integer(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    Decimal {
        unscaled: i128,
        precision: u8,
        scale: i8,
    },
    String(String),
    Binary(Vec<u8>),
    /// Days since 1970.
    Date(i32),
    /// Microseconds since 1970 in UTC.
    Timestamp(i64),
    /// Microseconds since 1970 on a wall clock.
    TimestampNtz(i64),
    /// Nanoseconds since midnight.
    Time(i64),
    YearMonthInterval {
        months: i32,
    },
    DayTimeInterval {
        microseconds: i64,
    },
    CalendarInterval {
        months: i32,
        days: i32,
        microseconds: i64,
    },
    Array {
        element: SparkType,
        elements: Vec<Literal>,
    },
    Map {
        key: SparkType,
        value: SparkType,
        entries: Vec<(Literal, Literal)>,
    },
    Struct(Vec<(StructField, Literal)>),
}

impl Literal {
    pub fn data_type(&self) -> SparkType {
        match self {
            Self::Null(data_type) => data_type.clone(),
            Self::Boolean(_) => SparkType::Boolean,
            Self::Byte(_) => SparkType::Byte,
            Self::Short(_) => SparkType::Short,
            Self::Integer(_) => SparkType::Integer,
            Self::Long(_) => SparkType::Long,
            Self::Float(_) => SparkType::Float,
            Self::Double(_) => SparkType::Double,
            Self::Decimal { precision, scale, .. } => SparkType::Decimal { precision: *precision, scale: *scale },
            Self::String(_) => SparkType::String,
            Self::Binary(_) => SparkType::Binary,
            Self::Date(_) => SparkType::Date,
            Self::Timestamp(_) => SparkType::Timestamp,
            Self::TimestampNtz(_) => SparkType::TimestampNtz,
            Self::Time(_) => SparkType::Time,
            Self::YearMonthInterval { .. } => SparkType::YearMonthInterval,
            Self::DayTimeInterval { .. } => SparkType::DayTimeInterval,
            Self::CalendarInterval { .. } => SparkType::CalendarInterval,
            Self::Array { element, .. } => SparkType::array(element.clone()),
            Self::Map { key, value, .. } => SparkType::map(key.clone(), value.clone()),
            Self::Struct(fields) => SparkType::Struct(fields.iter().map(|(field, _)| field.clone()).collect()),
        }
    }

    /// Reads a number such as `-12.50` or `1.5E+3` as the narrowest decimal that holds it, as Spark does.
    /// Returns `None` for other text, and for more than 38 digits.
    pub fn decimal(text: &str) -> Option<Self> {
        let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let mut unscaled: i128 = format!("{whole}{fraction}").parse().ok()?;
        let mut scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent.parse().ok()?)?;
        if scale < 0 {
            unscaled = unscaled.checked_mul(10_i128.checked_pow(scale.unsigned_abs())?)?;
            scale = 0;
        }
        let digits = unscaled.unsigned_abs().checked_ilog10().map_or(1, |log| log + 1);
        let precision = u8::try_from(digits.max(scale.unsigned_abs())).ok()?;
        (precision <= SparkType::PRECISION_MAX).then_some(Self::Decimal { unscaled, precision, scale: scale as i8 })
    }
}
