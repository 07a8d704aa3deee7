//! Maps PostgreSQL's types to Arrow's.

use arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use serde::{Deserialize, Serialize};
use tokio_postgres::types::{Kind, Type};

use crate::DatabaseUrl;
use crate::quoting::quote_name;

pub(super) const UTC: &str = "+00:00";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Column {
    pub name: String,
    /// The type of its values, or of their elements.
    pub value_type: ValueType,
    pub is_array: bool,
    /// The oid of its type on the server.
    pub stored_type: u32,
    /// Whether a value that does not fit becomes the nearest that does.
    pub approximates: bool,
}

/// The types in which values travel. The server casts all others to text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValueType {
    Boolean,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    Decimal { precision: u8, scale: i8 },
    Text,
    Binary,
    Date,
    Time,
    Timestamp { has_zone: bool },
    Interval,
}

impl Column {
    pub(super) fn of(column: &tokio_postgres::Column, url: &DatabaseUrl) -> Self {
        let (name, stored) = (column.name().to_owned(), column.type_());
        let (value_type, is_array) = match stored.kind() {
            _ if url.text_columns.contains(&name) => (ValueType::Text, false),
            Kind::Array(element) => (ValueType::of(element, column.type_modifier(), url), true),
            _ => (ValueType::of(stored, column.type_modifier(), url), false),
        };
        let approximates = match value_type {
            ValueType::Date | ValueType::Timestamp { .. } => url.clamps_infinity,
            ValueType::Decimal { precision: 38, .. } => url.has_spark_types,
            _ => false,
        };
        Self { name, value_type, is_array, stored_type: stored.oid(), approximates }
    }

    pub fn field(&self) -> Field {
        let value = self.value_type.to_arrow();
        Field::new(&self.name, if self.is_array { DataType::new_list(value, true) } else { value }, true)
    }

    /// The SQL for the values that Shoal gets.
    pub(super) fn expression(&self) -> String {
        let (name, brackets) = (quote_name(&self.name), if self.is_array { "[]" } else { "" });
        match self.value_type {
            // The cast would add `/32` to the address of a host.
            ValueType::Text if self.stored_type == Type::INET.oid() => format!("abbrev({name})"),
            ValueType::Text if self.stored_type == Type::INET_ARRAY.oid() => format!("{name}::text::text{brackets}"),
            ValueType::Decimal { precision, scale } if self.approximates => {
                format!("{name}::numeric({precision}, {scale}){brackets}")
            }
            ValueType::Text if self.stored_type != Type::TEXT.oid() => format!("{name}::text{brackets}"),
            ValueType::Float64 if self.stored_type != Type::FLOAT8.oid() => format!("{name}::float8{brackets}"),
            _ => name,
        }
    }
}

impl ValueType {
    fn of(stored: &Type, modifier: i32, url: &DatabaseUrl) -> Self {
        if let Kind::Domain(base) = stored.kind() {
            return Self::of(base, -1, url);
        }
        match *stored {
            Type::BOOL => Self::Boolean,
            Type::INT2 => Self::Int16,
            Type::INT4 => Self::Int32,
            Type::INT8 => Self::Int64,
            Type::FLOAT4 => Self::Float32,
            Type::FLOAT8 => Self::Float64,
            Type::NUMERIC => url.numeric_scale.map_or(Self::Float64, |scale| Self::of_numeric(modifier, scale)),
            Type::BYTEA => Self::Binary,
            Type::DATE => Self::Date,
            Type::TIMESTAMP => Self::Timestamp { has_zone: false },
            Type::TIMESTAMPTZ => Self::Timestamp { has_zone: true },
            Type::TIME if !url.has_spark_types => Self::Time,
            Type::INTERVAL if !url.has_spark_types => Self::Interval,
            _ => Self::Text,
        }
    }

    fn of_numeric(modifier: i32, scale_max: i8) -> Self {
        if modifier < 4 {
            return Self::Decimal { precision: 38, scale: scale_max };
        }
        // The scale has 11 bits with a sign, and may exceed the precision.
        let (precision, scale) = ((modifier - 4) >> 16, (((modifier - 4) & 0x7ff) ^ 0x400) - 0x400);
        match ((precision - scale).max(0) + scale.max(0), scale.max(0)) {
            (digits @ 1..=38, scale) => Self::Decimal { precision: digits as u8, scale: scale as i8 },
            (_, scale) => Self::Decimal { precision: 38, scale: scale.min(scale_max.into()) as i8 },
        }
    }

    pub(super) fn to_arrow(self) -> DataType {
        match self {
            Self::Boolean => DataType::Boolean,
            Self::Int16 => DataType::Int16,
            Self::Int32 => DataType::Int32,
            Self::Int64 => DataType::Int64,
            Self::Float32 => DataType::Float32,
            Self::Float64 => DataType::Float64,
            Self::Decimal { precision, scale } => DataType::Decimal128(precision, scale),
            Self::Text => DataType::Utf8View,
            Self::Binary => DataType::Binary,
            Self::Date => DataType::Date32,
            Self::Time => DataType::Time64(TimeUnit::Microsecond),
            Self::Timestamp { has_zone } => DataType::Timestamp(TimeUnit::Microsecond, has_zone.then(|| UTC.into())),
            Self::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
        }
    }
}
