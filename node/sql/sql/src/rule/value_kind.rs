//! As much of a value's type as decides whether Shoal and Spark treat it alike.

use arrow::datatypes::DataType;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ValueKind {
    Null,
    /// A text in quotes, which takes the type of what it meets.
    TextLiteral,
    Text,
    Truth,
    Integer,
    /// Such as `0.1`. It is exact in Spark, and in Shoal only beside a decimal.
    FractionLiteral,
    Decimal,
    Float,
    Date,
    Timestamp,
    Interval,
    /// Bytes and nested values.
    Other,
}

impl ValueKind {
    pub(super) fn of(data_type: &DataType) -> Self {
        match data_type {
            DataType::Null => Self::Null,
            DataType::Boolean => Self::Truth,
            DataType::Date32 => Self::Date,
            DataType::Timestamp(..) => Self::Timestamp,
            _ if data_type.is_string() => Self::Text,
            _ if data_type.is_integer() => Self::Integer,
            _ if data_type.is_decimal() => Self::Decimal,
            _ if data_type.is_floating() => Self::Float,
            _ => Self::Other,
        }
    }

    pub(super) fn is_text(self) -> bool {
        self <= Self::Text
    }

    pub(super) fn is_number(self) -> bool {
        (Self::Integer..=Self::Float).contains(&self)
    }

    pub(super) fn is_time(self) -> bool {
        matches!(self, Self::Date | Self::Timestamp)
    }

    /// The kind in which both dialects compare two values, or choose between them.
    pub(super) fn common(self, other: Self) -> Option<Self> {
        let (narrow, wide) = (self.min(other), self.max(other));
        let agree = match narrow {
            Self::Null => true,
            Self::TextLiteral => wide.is_text() || wide.is_time(),
            Self::Interval | Self::Other => false,
            _ => narrow == wide || narrow.is_number() && wide.is_number() || narrow.is_time() && wide.is_time(),
        };
        agree.then_some(wide)
    }

    /// Whether a cast gives the same value in both. Spark cuts fractions off, and prints floats and times its own way.
    pub(super) fn converts_alike(self, to: Self) -> bool {
        match (self, to) {
            (Self::Null | Self::TextLiteral, _) | (_, Self::Null) => true,
            (Self::Truth | Self::Integer | Self::Date, Self::Text) | (Self::Truth, Self::Integer) => true,
            (_, Self::Decimal | Self::Float) => self.is_number(),
            _ => self == to || self.is_time() && to.is_time(),
        }
    }
}
