//! Decodes and encodes types.

use bytes::Bytes;
use prost::Message;
use shoal_spark_plan::{SparkType, StructField, spark_error, unsupported};
use shoal_spark_sql::parse_type;
use shoal_types::Result;
use shoal_types::limits::TYPE_DEPTH_MAX;

use crate::decoder::{decode, invalid, missing, too_large};
use crate::messages::types::{self, TypeKind};

pub(crate) fn decode_type(bytes: Bytes) -> Result<SparkType> {
    decode_nested(bytes, 0)
}

pub(crate) fn decode_schema(bytes: Bytes) -> Result<Vec<StructField>> {
    match decode_type(bytes)? {
        SparkType::Struct(fields) => Ok(fields),
        other => Err(invalid(format!("a schema is {other}, and no struct"))),
    }
}

fn decode_nested(bytes: Bytes, depth: usize) -> Result<SparkType> {
    // A schema is a struct around its columns.
    if depth > TYPE_DEPTH_MAX + 1 {
        return Err(too_large(format!("A type is nested more than {TYPE_DEPTH_MAX} deep."), ""));
    }
    let inner = |bytes| decode_nested(bytes, depth + 1);
    Ok(match decode::<types::DataType>(bytes)?.kind.ok_or_else(|| missing("type"))? {
        TypeKind::Null(_) => SparkType::Null,
        TypeKind::Binary(_) => SparkType::Binary,
        TypeKind::Boolean(_) => SparkType::Boolean,
        TypeKind::Byte(_) => SparkType::Byte,
        TypeKind::Short(_) => SparkType::Short,
        TypeKind::Integer(_) => SparkType::Integer,
        TypeKind::Long(_) => SparkType::Long,
        TypeKind::Float(_) => SparkType::Float,
        TypeKind::Double(_) => SparkType::Double,
        TypeKind::Decimal(decimal) => decimal_type(decimal.precision.unwrap_or(10), decimal.scale.unwrap_or(0))?,
        TypeKind::String(text) if !matches!(text.collation.as_str(), "" | "UTF8_BINARY") => {
            return Err(unsupported(format!("the collation {}", text.collation), "compare lower(…) instead"));
        }
        TypeKind::String(_) | TypeKind::Char(_) | TypeKind::VarChar(_) => SparkType::String,
        TypeKind::Date(_) => SparkType::Date,
        TypeKind::Timestamp(_) => SparkType::Timestamp,
        TypeKind::TimestampNtz(_) => SparkType::TimestampNtz,
        TypeKind::Time(_) => SparkType::Time,
        TypeKind::CalendarInterval(_) => SparkType::CalendarInterval,
        TypeKind::YearMonthInterval(_) => SparkType::YearMonthInterval,
        TypeKind::DayTimeInterval(_) => SparkType::DayTimeInterval,
        TypeKind::Array(array) => {
            SparkType::Array { element: Box::new(inner(array.element_type)?), contains_null: array.contains_null }
        }
        TypeKind::Map(map) => SparkType::Map {
            key: Box::new(inner(map.key_type)?),
            value: Box::new(inner(map.value_type)?),
            contains_null: map.value_contains_null,
        },
        TypeKind::Struct(fields) => {
            let field = |bytes| {
                let types::StructField { name, data_type, nullable, metadata } = decode(bytes)?;
                let metadata = metadata.filter(|json| json != "{}");
                Ok(StructField { name, data_type: inner(data_type)?, is_nullable: nullable, metadata })
            };
            SparkType::Struct(fields.fields.into_iter().map(field).collect::<Result<_>>()?)
        }
        TypeKind::Unparsed(text) => parse_type(&text.data_type_string)?,
        TypeKind::Udt(_) => return Err(unsupported("user-defined types", "use the struct or array behind it")),
        TypeKind::Variant(_) => return Err(unsupported("the type VARIANT", "keep JSON as text, and use from_json")),
        TypeKind::Geometry(_) | TypeKind::Geography(_) => return Err(unsupported("geospatial types", "")),
    })
}

pub(crate) fn decimal_type(precision: i32, scale: i32) -> Result<SparkType> {
    if !(1..=i32::from(SparkType::PRECISION_MAX)).contains(&precision) || !(0..=precision).contains(&scale) {
        let what = format!("There is no DECIMAL({precision},{scale}): the precision is 1 to 38, the scale 0 to that.");
        return Err(spark_error("DECIMAL_PRECISION_EXCEEDS_MAX_PRECISION", what));
    }
    Ok(SparkType::Decimal { precision: precision as u8, scale: scale as i8 })
}

/// Encodes a `spark.connect.DataType`.
pub fn encode_type(data_type: &SparkType) -> Bytes {
    let empty = Bytes::new();
    let kind = match data_type {
        SparkType::Null => TypeKind::Null(empty),
        SparkType::Boolean => TypeKind::Boolean(empty),
        SparkType::Byte => TypeKind::Byte(empty),
        SparkType::Short => TypeKind::Short(empty),
        SparkType::Integer => TypeKind::Integer(empty),
        SparkType::Long => TypeKind::Long(empty),
        SparkType::Float => TypeKind::Float(empty),
        SparkType::Double => TypeKind::Double(empty),
        SparkType::Decimal { precision, scale } => {
            TypeKind::Decimal(types::Decimal { scale: Some((*scale).into()), precision: Some((*precision).into()) })
        }
        SparkType::String => TypeKind::String(types::Text::default()),
        SparkType::Binary => TypeKind::Binary(empty),
        SparkType::Date => TypeKind::Date(empty),
        SparkType::Timestamp => TypeKind::Timestamp(empty),
        SparkType::TimestampNtz => TypeKind::TimestampNtz(empty),
        SparkType::Time => TypeKind::Time(types::Time { precision: Some(6) }),
        SparkType::YearMonthInterval => {
            TypeKind::YearMonthInterval(types::YearMonthInterval { start_field: Some(0), end_field: Some(1) })
        }
        SparkType::DayTimeInterval => {
            TypeKind::DayTimeInterval(types::DayTimeInterval { start_field: Some(0), end_field: Some(3) })
        }
        SparkType::CalendarInterval => TypeKind::CalendarInterval(empty),
        SparkType::Array { element, contains_null } => {
            TypeKind::Array(types::Array { element_type: encode_type(element), contains_null: *contains_null })
        }
        SparkType::Map { key, value, contains_null } => TypeKind::Map(types::Map {
            key_type: encode_type(key),
            value_type: encode_type(value),
            value_contains_null: *contains_null,
        }),
        SparkType::Struct(fields) => {
            TypeKind::Struct(types::Struct { fields: fields.iter().map(encode_field).collect() })
        }
    };
    types::DataType { kind: Some(kind) }.encode_to_vec().into()
}

fn encode_field(field: &StructField) -> Bytes {
    let (name, data_type, metadata) = (field.name.clone(), encode_type(&field.data_type), field.metadata.clone());
    types::StructField { name, data_type, nullable: field.is_nullable, metadata }.encode_to_vec().into()
}
