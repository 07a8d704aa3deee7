//! Reads values in PostgreSQL's text and binary forms, for parameters and for COPY.

mod binary;
mod text;

use std::borrow::Cow;

use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value as Json, json};
use shoal_sql::postgres::{ColumnType, PgType};

pub(crate) use self::binary::take_field;
pub(crate) use self::text::boolean;
use crate::error::{PgError, Result, state};

/// The most dimensions of an array, as in PostgreSQL.
const DIMENSIONS_MAX: usize = 6;

/// The most items of an array.
const ITEMS_MAX: usize = 500_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    Null,
    /// Any single value but bytes, spelled as the engine's casts read it.
    Text(Cow<'a, str>),
    Bytes(Vec<u8>),
    List(Vec<Value<'a>>),
}

impl<'a> Value<'a> {
    pub(crate) fn decode(bytes: Option<&'a [u8]>, pg_type: ColumnType, is_binary: bool) -> Result<Self> {
        let Some(bytes) = bytes else { return Ok(Self::Null) };
        let hint = || match pg_type.is_array {
            true => format!("an array has at most {DIMENSIONS_MAX} dimensions and {ITEMS_MAX} items"),
            false if pg_type.base.category == 'D' => {
                "no date or time is infinite; asyncpg sends Python's min and max as infinity".into()
            }
            false => String::new(),
        };
        if is_binary {
            let decode = if pg_type.is_array { binary::array } else { binary::scalar };
            return decode(bytes, pg_type.base).ok_or_else(|| {
                PgError::new(state::INVALID_BINARY, format!("incorrect binary data for type {pg_type}")).hint(hint())
            });
        }
        let (text, decode) = (utf8(bytes)?, if pg_type.is_array { text::array } else { text::scalar });
        decode(text, pg_type.base).ok_or_else(|| {
            if !pg_type.is_array && pg_type.base.category == 'N' && text.trim().parse::<i128>().is_ok() {
                return PgError::new(state::OUT_OF_RANGE, format!("{text} is out of range for type {pg_type}"));
            }
            let what = format!("invalid input syntax for type {pg_type}: \"{text:.100}\"");
            PgError::new(state::INVALID_TEXT, what).hint(hint())
        })
    }

    /// Returns it as a parameter of the engine.
    pub(crate) fn to_json(&self, base: PgType) -> Box<RawValue> {
        encoded(&match (self, parameter_kind(base)) {
            (Self::Null, _) => Json::Null,
            (Self::Bytes(bytes), _) => json!({"bytes": data_encoding::HEXLOWER.encode(bytes)}),
            (Self::List(items), _) => {
                let items: Vec<_> = items.iter().map(|item| item.to_json(base)).collect();
                return to_raw_value(&items).unwrap_or_default();
            }
            (Self::Text(text), "text") => json!(text),
            (Self::Text(text), "boolean") => json!(text == "true"),
            (Self::Text(text), "integer") => json!(text.parse::<i64>().ok()),
            // No decimal is NaN or infinite.
            (Self::Text(text), "decimal") if text.ends_with(char::is_alphabetic) => json!({"double": text}),
            (Self::Text(text), kind) => json!({kind: text}),
        })
    }

    fn of(value: impl ToString) -> Self {
        Self::Text(value.to_string().into())
    }
}

/// Returns a NULL of a type as a parameter of the engine.
pub(crate) fn typed_null(pg_type: ColumnType) -> Box<RawValue> {
    let brackets = if pg_type.is_array { "[]" } else { "" };
    encoded(&json!({"null": format!("{}{brackets}", parameter_kind(pg_type.base))}))
}

pub(crate) fn encoded(value: &Json) -> Box<RawValue> {
    to_raw_value(value).unwrap_or_default()
}

fn parameter_kind(base: PgType) -> &'static str {
    match base {
        PgType::BOOL => "boolean",
        PgType::INT2 | PgType::INT4 | PgType::INT8 | PgType::OID => "integer",
        PgType::FLOAT4 => "real",
        PgType::FLOAT8 => "double",
        PgType::NUMERIC => "decimal",
        PgType::BYTEA => "bytes",
        PgType::DATE | PgType::TIME | PgType::TIMESTAMP | PgType::TIMESTAMPTZ | PgType::INTERVAL => base.name,
        _ => "text",
    }
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).map_err(|_| {
        PgError::new(state::INVALID_BYTES, "invalid byte sequence for encoding \"UTF8\"").hint("send texts as UTF-8")
    })
}
