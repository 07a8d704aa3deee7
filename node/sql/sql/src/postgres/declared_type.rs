//! The column types of PostgreSQL that allow fewer values than the Delta type that stores them.

use arrow::datatypes::Field;

use super::{ColumnType, PgType};

/// The digits of a fraction of a second that a table stores anyway.
const STORED_TIME_DIGITS: u32 = 6;

/// The length of PostgreSQL's type `name`.
const NAME_LENGTH: u32 = 63;

/// What a writer enforces for a column, or for the items of an array column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum DeclaredType {
    Uuid,
    Json,
    Jsonb,
    /// A time or timestamp with this many digits in its fraction of a second.
    TimeDigits(u32),
    /// `numeric` without a precision, which never rounds.
    Numeric,
    /// A string of at most this length, where Delta's own record of lengths does not apply.
    Length(u32),
}

impl DeclaredType {
    /// The key, in a field's metadata, of the type as it is written in SQL.
    pub const KEY: &str = "shoal.declared_type";

    pub fn of_field(field: &Field) -> Option<Self> {
        Self::named(field.metadata().get(Self::KEY)?)
    }

    /// Reads a type such as `UUID[]` or `TIMESTAMP(3) WITH TIME ZONE`. Returns `None` if Delta's type says it all.
    pub fn named(name: &str) -> Option<Self> {
        let item = name.split('[').next()?;
        let modifier = item.split(['(', ')']).nth(1);
        let size = modifier.and_then(|digits| digits.parse().ok());
        match ColumnType::named(item)?.base {
            PgType::UUID => Some(Self::Uuid),
            PgType::JSON => Some(Self::Json),
            PgType::JSONB => Some(Self::Jsonb),
            PgType::NUMERIC if modifier.is_none() => Some(Self::Numeric),
            PgType::TIME | PgType::TIMESTAMP | PgType::TIMESTAMPTZ => {
                size.filter(|digits| *digits < STORED_TIME_DIGITS).map(Self::TimeDigits)
            }
            PgType::NAME => Some(Self::Length(NAME_LENGTH)),
            PgType::CHAR => Some(Self::Length(1)),
            PgType::BPCHAR if modifier.is_none() && !item.eq_ignore_ascii_case("bpchar") => Some(Self::Length(1)),
            PgType::BPCHAR | PgType::VARCHAR if item != name => size.map(Self::Length),
            _ => None,
        }
    }
}
