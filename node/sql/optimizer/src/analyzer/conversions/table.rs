//! The table of which types meet, and how. A pair that it does not list is refused.

use arrow::datatypes::DataType;
use shoal_arrow::type_names::sql_type_name;
use shoal_types::{Error, ErrorCode};

/// The types that convert alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Family {
    Null,
    Text,
    Boolean,
    Integer,
    Decimal,
    Float,
    Bytes,
    Date,
    Timestamp,
    Time,
    Span,
    List,
    Struct,
    Map,
}

/// What happens where values of two families meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Conversion {
    /// The wider type holds both.
    Widened,
    /// Both are compared as doubles.
    ByDigits,
    /// The text is read as a value of this family, and is an error if it is none. In one column with numbers, a word
    /// or a column of text may instead make text of them.
    TextIsRead(Family),
}

impl Family {
    pub(super) fn of(data_type: &DataType) -> Self {
        use DataType::*;
        match data_type {
            Null | Union(..) => Self::Null,
            Utf8 | LargeUtf8 | Utf8View => Self::Text,
            Boolean => Self::Boolean,
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64 => Self::Integer,
            Decimal32(..) | Decimal64(..) | Decimal128(..) | Decimal256(..) => Self::Decimal,
            Float16 | Float32 | Float64 => Self::Float,
            Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => Self::Bytes,
            Date32 | Date64 => Self::Date,
            Timestamp(..) => Self::Timestamp,
            Time32(_) | Time64(_) => Self::Time,
            Interval(_) | Duration(_) => Self::Span,
            List(_) | LargeList(_) | ListView(_) | LargeListView(_) | FixedSizeList(..) => Self::List,
            Struct(_) => Self::Struct,
            Map(..) => Self::Map,
            Dictionary(_, values) => Self::of(values),
            RunEndEncoded(_, values) => Self::of(values.data_type()),
        }
    }
}

/// Returns how values of two types meet, or `None` if they do not.
pub(super) fn conversion(one: &DataType, other: &DataType) -> Option<Conversion> {
    use Family::*;
    let families = [Family::of(one), Family::of(other)];
    match (families[0].min(families[1]), families[0].max(families[1])) {
        (List, List) => conversion(item_type(one)?, item_type(other)?).map(|_| Conversion::Widened),
        (Struct, Struct) => fields_meet(one, other).then_some(Conversion::Widened),
        (lower, higher) if lower == higher => Some(Conversion::Widened),
        (Null, _) | (Integer, Decimal | Float) | (Date, Timestamp) => Some(Conversion::Widened),
        (Decimal, Float) => Some(Conversion::ByDigits),
        (Text, read @ (Boolean | Integer | Decimal | Float | Bytes | Date | Timestamp | Time | Span)) => {
            Some(Conversion::TextIsRead(read))
        }
        _ => None,
    }
}

pub(super) fn item_type(list: &DataType) -> Option<&DataType> {
    use DataType::{FixedSizeList, LargeList, LargeListView, List, ListView};
    match list {
        List(item) | LargeList(item) | ListView(item) | LargeListView(item) | FixedSizeList(item, _) => {
            Some(item.data_type())
        }
        _ => None,
    }
}

/// Fields meet by name if both structs have the same names, and else by position.
fn fields_meet(one: &DataType, other: &DataType) -> bool {
    let (DataType::Struct(one), DataType::Struct(other)) = (one, other) else { return true };
    let by_name: Option<Vec<_>> = one.iter().map(|field| Some(other.find(field.name())?.1)).collect();
    let others = by_name.unwrap_or_else(|| other.iter().collect());
    one.iter().zip(others).all(|(one, other)| conversion(one.data_type(), other.data_type()).is_some())
}

/// Says that two types do not meet in `place`, and what the user may have meant.
pub(super) fn refusal(one: &DataType, other: &DataType, place: &str) -> Error {
    use Family::*;
    let families = [Family::of(one), Family::of(other)];
    let hint = match (families[0].min(families[1]), families[0].max(families[1])) {
        (Integer | Decimal | Float, Date | Timestamp) => {
            "write a date in quotes, as '2026-03-01'; strptime(n::VARCHAR, '%Y%m%d') reads a number such as 20260301, \
             and to_timestamp(n) seconds since 1970"
        }
        (Integer | Decimal | Float, Span) => "give the number a unit: n * INTERVAL '1 day'",
        (Boolean, Integer | Decimal | Float) => "compare the number, as n <> 0, or cast the condition to INTEGER",
        (Date | Timestamp, Time) => "CAST(t AS TIME) gives the time of day of a timestamp",
        (lower, List) if lower != List => "list_contains(list, x) looks for a value, and unnest(list) gives rows",
        _ => "cast one of them to the type of the other",
    };
    Error::invalid(
        format!("the types {} and {} do not meet in {place}", sql_type_name(one), sql_type_name(other)),
        hint,
    )
    .with_code(ErrorCode::TypeMismatch)
}
