//! The SQL types that a reader's options may give to columns.

use arrow::datatypes::{DataType, TimeUnit};
use shoal_types::{Error, Result};

/// Parses a SQL type name.
pub fn sql_type(name: &str) -> Result<DataType> {
    let upper = name.trim().to_ascii_uppercase();
    let (word, arguments) = match upper.split_once('(') {
        Some((word, rest)) => {
            (word.trim(), rest.trim_end_matches(')').split(',').map(|part| part.trim().parse()).collect())
        }
        None => (upper.as_str(), Vec::new()),
    };
    let unknown = || {
        Error::invalid(
            format!("there is no type '{name}'"),
            "for example VARCHAR, BIGINT, INTEGER, DOUBLE, DECIMAL(10, 2), BOOLEAN, DATE, TIMESTAMP",
        )
    };
    Ok(match word {
        "VARCHAR" | "TEXT" | "STRING" | "CHAR" | "CHARACTER" | "CHARACTER VARYING" => DataType::Utf8View,
        "TINYINT" | "INT1" => DataType::Int8,
        "SMALLINT" | "INT2" | "SHORT" => DataType::Int16,
        "INTEGER" | "INT" | "INT4" => DataType::Int32,
        "BIGINT" | "INT8" | "LONG" | "INT64" => DataType::Int64,
        "UTINYINT" | "TINYINT UNSIGNED" => DataType::UInt8,
        "USMALLINT" | "SMALLINT UNSIGNED" => DataType::UInt16,
        "UINTEGER" | "INTEGER UNSIGNED" | "INT UNSIGNED" => DataType::UInt32,
        "UBIGINT" | "BIGINT UNSIGNED" => DataType::UInt64,
        "REAL" | "FLOAT4" | "FLOAT" => DataType::Float32,
        "DOUBLE" | "DOUBLE PRECISION" | "FLOAT8" => DataType::Float64,
        "BOOLEAN" | "BOOL" => DataType::Boolean,
        "DATE" => DataType::Date32,
        "TIME" => DataType::Time64(TimeUnit::Microsecond),
        "TIMESTAMP" | "DATETIME" | "TIMESTAMP WITHOUT TIME ZONE" => DataType::Timestamp(TimeUnit::Microsecond, None),
        "TIMESTAMP_S" => DataType::Timestamp(TimeUnit::Second, None),
        "TIMESTAMP_MS" => DataType::Timestamp(TimeUnit::Millisecond, None),
        "TIMESTAMP_NS" => DataType::Timestamp(TimeUnit::Nanosecond, None),
        "TIMESTAMPTZ" | "TIMESTAMP WITH TIME ZONE" => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        "DECIMAL" | "NUMERIC" | "DEC" => match &arguments[..] {
            [] => DataType::Decimal128(18, 3),
            [Ok(precision @ 1..=38)] => DataType::Decimal128(*precision, 0),
            [Ok(precision @ 1..=38), Ok(scale)] if scale <= precision => DataType::Decimal128(*precision, *scale as i8),
            [Ok(precision @ 39..=76), Ok(scale)] if scale <= precision => {
                DataType::Decimal256(*precision, *scale as i8)
            }
            _ => return Err(unknown()),
        },
        _ => return Err(unknown()),
    })
}
