//! Spark's types, their names, and the Arrow types that stand for them in a plan.

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, IntervalUnit, TimeUnit};
use serde::{Deserialize, Serialize};
use shoal_types::Result;

use crate::unsupported;

/// A type of Spark. It displays as in `printSchema` and `dtypes`: `array<bigint>`.
///
/// `CHAR` and `VARCHAR` are strings. Intervals have all fields of their kind.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SparkType {
    Null,
    Boolean,
    Byte,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Decimal { precision: u8, scale: i8 },
    String,
    Binary,
    Date,
    Timestamp,
    TimestampNtz,
    Time,
    YearMonthInterval,
    DayTimeInterval,
    CalendarInterval,
    Array { element: Box<SparkType>, contains_null: bool },
    Map { key: Box<SparkType>, value: Box<SparkType>, contains_null: bool },
    Struct(Vec<StructField>),
}

/// A field of a struct, or a column of a schema.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StructField {
    pub name: String,
    pub data_type: SparkType,
    pub is_nullable: bool,
    /// A JSON object.
    pub metadata: Option<String>,
}

impl SparkType {
    pub const PRECISION_MAX: u8 = 38;

    /// Returns the type of arrays that may contain NULL.
    pub fn array(element: Self) -> Self {
        Self::Array { element: Box::new(element), contains_null: true }
    }

    /// Returns the type of maps whose values may be NULL.
    pub fn map(key: Self, value: Self) -> Self {
        Self::Map { key: Box::new(key), value: Box::new(value), contains_null: true }
    }

    pub fn is_integral(&self) -> bool {
        matches!(self, Self::Byte | Self::Short | Self::Integer | Self::Long)
    }

    pub fn is_floating(&self) -> bool {
        matches!(self, Self::Float | Self::Double)
    }

    pub fn is_numeric(&self) -> bool {
        self.is_integral() || self.is_floating() || matches!(self, Self::Decimal { .. })
    }

    /// Whether it is a map or has one inside. Such values are neither ordered nor hashed.
    pub fn has_map(&self) -> bool {
        match self {
            Self::Map { .. } => true,
            Self::Array { element, .. } => element.has_map(),
            Self::Struct(fields) => fields.iter().any(|field| field.data_type.has_map()),
            _ => false,
        }
    }

    /// Returns the name as in SQL and in messages: `ARRAY<BIGINT>`.
    pub fn sql(&self) -> String {
        match self {
            Self::Array { element, .. } => format!("ARRAY<{}>", element.sql()),
            Self::Map { key, value, .. } => format!("MAP<{}, {}>", key.sql(), value.sql()),
            Self::Struct(fields) => {
                let field = |field: &StructField| format!("{}: {}", field.name, field.data_type.sql());
                format!("STRUCT<{}>", fields.iter().map(field).collect::<Vec<_>>().join(", "))
            }
            simple => simple.to_string().to_uppercase(),
        }
    }

    /// Returns the Arrow type that new values get. Other layouts may meet it in a plan: see [`SparkType::of`].
    pub fn to_arrow(&self) -> DataType {
        match self {
            Self::Null => DataType::Null,
            Self::Boolean => DataType::Boolean,
            Self::Byte => DataType::Int8,
            Self::Short => DataType::Int16,
            Self::Integer => DataType::Int32,
            Self::Long => DataType::Int64,
            Self::Float => DataType::Float32,
            Self::Double => DataType::Float64,
            Self::Decimal { precision, scale } => DataType::Decimal128(*precision, *scale),
            Self::String => DataType::Utf8View,
            Self::Binary => DataType::Binary,
            Self::Date => DataType::Date32,
            Self::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            Self::TimestampNtz => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Time => DataType::Time64(TimeUnit::Nanosecond),
            Self::YearMonthInterval => DataType::Interval(IntervalUnit::YearMonth),
            Self::DayTimeInterval => DataType::Duration(TimeUnit::Microsecond),
            Self::CalendarInterval => DataType::Interval(IntervalUnit::MonthDayNano),
            Self::Array { element, contains_null } => DataType::new_list(element.to_arrow(), *contains_null),
            Self::Map { key, value, contains_null } => {
                let key = Field::new("key", key.to_arrow(), false);
                let entry = Fields::from(vec![key, Field::new("value", value.to_arrow(), *contains_null)]);
                DataType::Map(Arc::new(Field::new("entries", DataType::Struct(entry), false)), false)
            }
            Self::Struct(fields) => DataType::Struct(fields.iter().map(StructField::to_arrow).collect()),
        }
    }

    /// Returns the type as which Spark reads values of an Arrow type.
    ///
    /// Scans cast their columns to [`SparkType::to_arrow`]. After that, only the layout of strings and binaries
    /// varies, and the names of the fields of lists and maps.
    pub fn of(data_type: &DataType) -> Result<Self> {
        use DataType::*;
        Ok(match data_type {
            Null => Self::Null,
            Boolean => Self::Boolean,
            Int8 => Self::Byte,
            Int16 | UInt8 => Self::Short,
            Int32 | UInt16 => Self::Integer,
            Int64 | UInt32 => Self::Long,
            UInt64 => Self::Decimal { precision: 20, scale: 0 },
            Float16 | Float32 => Self::Float,
            Float64 => Self::Double,
            Decimal32(precision, scale)
            | Decimal64(precision, scale)
            | Decimal128(precision, scale)
            | Decimal256(precision, scale)
                if *precision <= Self::PRECISION_MAX =>
            {
                Self::Decimal { precision: *precision, scale: *scale }
            }
            Utf8 | LargeUtf8 | Utf8View => Self::String,
            Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => Self::Binary,
            Date32 | Date64 => Self::Date,
            Timestamp(_, Some(_)) => Self::Timestamp,
            Timestamp(_, None) => Self::TimestampNtz,
            Time32(_) | Time64(_) => Self::Time,
            Duration(_) => Self::DayTimeInterval,
            Interval(IntervalUnit::YearMonth) => Self::YearMonthInterval,
            Interval(_) => Self::CalendarInterval,
            List(item) | LargeList(item) | FixedSizeList(item, _) | ListView(item) | LargeListView(item) => {
                Self::Array { element: Box::new(Self::of(item.data_type())?), contains_null: item.is_nullable() }
            }
            Map(entries, _) => match entries.data_type() {
                Struct(entry) if entry.len() == 2 => Self::Map {
                    key: Box::new(Self::of(entry[0].data_type())?),
                    value: Box::new(Self::of(entry[1].data_type())?),
                    contains_null: entry[1].is_nullable(),
                },
                other => return Err(unsupported(format!("maps of {other}"), "")),
            },
            Struct(fields) => Self::Struct(fields.iter().map(|field| StructField::of(field)).collect::<Result<_>>()?),
            Dictionary(_, values) => Self::of(values)?,
            other => return Err(unsupported(format!("the type {other} in Spark"), "cast the column in Shoal's SQL")),
        })
    }
}

impl fmt::Display for SparkType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Null => "void",
            Self::Boolean => "boolean",
            Self::Byte => "tinyint",
            Self::Short => "smallint",
            Self::Integer => "int",
            Self::Long => "bigint",
            Self::Float => "float",
            Self::Double => "double",
            Self::String => "string",
            Self::Binary => "binary",
            Self::Date => "date",
            Self::Timestamp => "timestamp",
            Self::TimestampNtz => "timestamp_ntz",
            Self::Time => "time(6)",
            Self::YearMonthInterval => "interval year to month",
            Self::DayTimeInterval => "interval day to second",
            Self::CalendarInterval => "interval",
            Self::Decimal { precision, scale } => return write!(f, "decimal({precision},{scale})"),
            Self::Array { element, .. } => return write!(f, "array<{element}>"),
            Self::Map { key, value, .. } => return write!(f, "map<{key},{value}>"),
            Self::Struct(fields) => {
                let fields: Vec<_> = fields.iter().map(|field| format!("{}:{}", field.name, field.data_type)).collect();
                return write!(f, "struct<{}>", fields.join(","));
            }
        })
    }
}

impl StructField {
    /// The key under which an Arrow field holds Spark's metadata.
    pub const METADATA_KEY: &str = "SPARK::metadata::json";

    /// Returns a field that may be NULL.
    pub fn new(name: impl Into<String>, data_type: SparkType) -> Self {
        Self { name: name.into(), data_type, is_nullable: true, metadata: None }
    }

    pub fn of(field: &Field) -> Result<Self> {
        let (name, data_type) = (field.name().clone(), SparkType::of(field.data_type())?);
        let metadata = field.metadata().get(Self::METADATA_KEY).map(ToString::to_string);
        Ok(Self { name, data_type, is_nullable: field.is_nullable(), metadata })
    }

    /// Returns the Arrow field without metadata, which would make equal types differ.
    pub fn to_arrow(&self) -> Field {
        Field::new(&self.name, self.data_type.to_arrow(), self.is_nullable)
    }
}
