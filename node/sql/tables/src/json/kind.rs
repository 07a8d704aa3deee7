//! Infers types from JSON values.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use indexmap::IndexMap;
use shoal_types::limits::TYPE_DEPTH_MAX;

use super::objects::{line_end, may_be_cut};
use super::text::JsonType;
use super::{JsonParser, JsonReadError, ObjectFinder};

/// Integers with more digits than this are read as text.
const DIGITS_MAX: u8 = 38;

/// A nested object with more distinct members than this is a map rather than a record, and is read as text.
const MEMBERS_MAX: usize = 1_000;

/// The inferred type of all values seen at one position.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) enum InferredType {
    #[default]
    Null,
    Bool,
    /// 64-bit integers. `are_floats` says whether each is exact as a 64-bit float.
    Whole {
        are_floats: bool,
    },
    /// Integers, some of which exceed 64 bits.
    Long,
    Float,
    /// Strings, or values of mixed types, each kept as written.
    Text,
    List(Box<InferredType>),
    /// The members by name, in order of first appearance.
    Object(IndexMap<String, InferredType>),
}

impl InferredType {
    /// Widens the type to hold the next value of `text`.
    pub(crate) fn see(&mut self, text: &mut JsonParser<'_>) -> Result<(), JsonReadError> {
        let peek = text.peek()?;
        self.see_at(text, peek, 0)
    }

    fn see_at(&mut self, text: &mut JsonParser<'_>, peek: JsonType, depth: usize) -> Result<(), JsonReadError> {
        // Values that are nested deeper are read as text.
        if *self == Self::Null && depth < TYPE_DEPTH_MAX {
            match peek {
                JsonType::Array => *self = Self::List(Box::default()),
                JsonType::Object => *self = Self::Object(IndexMap::new()),
                _ => {}
            }
        }
        let seen = match (peek, &mut *self) {
            (JsonType::Null, _) => {
                text.null()?;
                Self::Null
            }
            (JsonType::Array, Self::List(items)) => {
                let mut next = text.array()?;
                while let Some(peek) = next {
                    items.see_at(text, peek, depth + 1)?;
                    next = text.next_item()?;
                }
                return Ok(());
            }
            (JsonType::Object, Self::Object(members)) => {
                let mut next = text.object()?.map(|name| place_of(members, name));
                while let Some(at) = next {
                    let peek = text.peek()?;
                    members[at].see_at(text, peek, depth + 1)?;
                    next = text.next_name()?.map(|name| place_of(members, name));
                }
                if depth > 0 && members.len() > MEMBERS_MAX {
                    *self = Self::Text;
                }
                return Ok(());
            }
            (JsonType::Bool, _) => {
                text.bool()?;
                Self::Bool
            }
            (JsonType::Number, _) => Self::of_number(text.number()?),
            _ => {
                text.skip()?;
                Self::Text
            }
        };
        *self = std::mem::take(self).and(seen);
        Ok(())
    }

    fn of_number(text: &str) -> Self {
        let digits = text.strip_prefix('-').unwrap_or(text);
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return if float(text).is_some() { Self::Float } else { Self::Text };
        }
        match text.parse::<i64>() {
            Ok(_) => Self::Whole { are_floats: float(text).is_some() },
            Err(_) if digits.len() <= usize::from(DIGITS_MAX) => Self::Long,
            Err(_) => Self::Text,
        }
    }

    /// Returns the type that holds the values of both.
    pub(crate) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Null, known) | (known, Self::Null) => known,
            (Self::Whole { are_floats: one }, Self::Whole { are_floats: other }) => {
                Self::Whole { are_floats: one && other }
            }
            (Self::Whole { .. } | Self::Long, Self::Long) | (Self::Long, Self::Whole { .. }) => Self::Long,
            (Self::Whole { are_floats: true } | Self::Float, Self::Float)
            | (Self::Float, Self::Whole { are_floats: true }) => Self::Float,
            (Self::Bool, Self::Bool) => Self::Bool,
            (Self::List(one), Self::List(other)) => Self::List(Box::new(one.and(*other))),
            (Self::Object(mut members), Self::Object(others)) => {
                for (name, kind) in others {
                    let member = members.entry(name).or_default();
                    *member = std::mem::take(member).and(kind);
                }
                Self::Object(members)
            }
            _ => Self::Text,
        }
    }

    /// Returns the Arrow type that holds all the values unchanged, or `Null` if none was seen.
    pub(crate) fn data_type(&self) -> DataType {
        match self {
            Self::Null => DataType::Null,
            Self::Bool => DataType::Boolean,
            Self::Whole { .. } => DataType::Int64,
            Self::Long => DataType::Decimal128(DIGITS_MAX, 0),
            Self::Float => DataType::Float64,
            Self::Text => DataType::Utf8View,
            Self::List(items) => DataType::List(Arc::new(Field::new("item", items.within(), true))),
            // An object without members has no struct type.
            Self::Object(members) if members.is_empty() => DataType::Utf8View,
            Self::Object(members) => {
                let field = |(name, kind): (&String, &Self)| Field::new(name, kind.within(), true);
                DataType::Struct(members.iter().map(field).collect())
            }
        }
    }

    /// Returns the Arrow type for a nested position.
    fn within(&self) -> DataType {
        match self.data_type() {
            DataType::Null | DataType::Utf8View => DataType::Utf8,
            known => known,
        }
    }

    /// Converts an Arrow type back to an inferred type.
    pub(crate) fn of_type(data_type: &DataType) -> Self {
        match data_type {
            DataType::Null => Self::Null,
            DataType::Boolean => Self::Bool,
            // If one of the integers is not exact as a float, the scan finds that out.
            DataType::Int64 => Self::Whole { are_floats: true },
            DataType::Decimal128(..) => Self::Long,
            DataType::Float64 => Self::Float,
            DataType::List(items) => Self::List(Box::new(Self::of_type(items.data_type()))),
            DataType::Struct(fields) => Self::Object(
                fields.iter().map(|field| (field.name().clone(), Self::of_type(field.data_type()))).collect(),
            ),
            _ => Self::Text,
        }
    }

    /// Returns the type of rows that have these columns.
    pub(crate) fn of_columns(schema: &Schema) -> Self {
        let member = |field: &Arc<Field>| (field.name().clone(), Self::of_type(field.data_type()));
        Self::Object(schema.fields().iter().map(member).collect())
    }

    /// Returns the schema of rows of this type.
    pub(crate) fn schema(&self) -> Schema {
        match self {
            Self::Object(members) => {
                let field = |(name, kind): (&String, &Self)| Field::new(name, kind.data_type(), true);
                Schema::new(members.iter().map(field).collect::<Vec<_>>())
            }
            _ => Schema::empty(),
        }
    }
}

/// Parses a number if a 64-bit float preserves it. A fraction may be rounded; an integer may not.
pub(super) fn float(text: &str) -> Option<f64> {
    let value: f64 = text.parse().ok()?;
    if text.ends_with(['N', 'y']) {
        return Some(value);
    }
    let is_whole = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
    // Every integer of up to 15 digits is exact as a float.
    let is_kept = !is_whole || text.len() <= 15 || text.parse::<i128>().is_ok_and(|whole| value as i128 == whole);
    (value.is_finite() && is_kept).then_some(value)
}

fn place_of(members: &mut IndexMap<String, InferredType>, name: &str) -> usize {
    members.get_index_of(name).unwrap_or_else(|| members.insert_full(name.to_owned(), InferredType::Null).0)
}

/// Returns the end of the last complete object in a prefix of a file.
pub(crate) fn complete(text: &[u8]) -> usize {
    let (mut objects, mut at) = (ObjectFinder::default(), 0);
    while let Ok(Some(start)) = objects.next(text, at) {
        let mut row = JsonParser::new(&text[start..]);
        if row.skip().is_err() {
            break;
        }
        at = start + row.at();
    }
    at
}

/// Whether each row is one line, judging by the first. Reading can then start at any line.
pub(crate) fn has_lines(text: &[u8]) -> bool {
    let end = complete(&text[..text.len().min(memchr::memchr(b'\n', text).map_or(text.len(), |end| end + 1))]);
    text.trim_ascii_start().starts_with(b"{") && end > 0
}

/// Infers the type of a sample's rows and counts them. If `is_more`, the last row may be truncated. A line that is not
/// an object is an error, or is skipped if `drops`.
pub(crate) fn infer_sample(text: &[u8], is_more: bool, drops: bool) -> Result<(InferredType, usize), JsonReadError> {
    let (mut objects, mut rows, mut kind, mut at) = (ObjectFinder::default(), 0, InferredType::Null, 0);
    loop {
        let read_error = match objects.next(text, at) {
            Ok(None) => break,
            Ok(Some(start)) => {
                let mut row = JsonParser::new(&text[start..]);
                at = start;
                match kind.see(&mut row) {
                    Ok(()) => {
                        (rows, at) = (rows + 1, start + row.at());
                        continue;
                    }
                    Err(read_error) => read_error.offset_by(start),
                }
            }
            Err(read_error) => read_error,
        };
        if is_more && may_be_cut(&read_error, text.len()) {
            return Ok((kind, rows));
        }
        if !drops || !objects.pass_line() {
            return Err(read_error);
        }
        at += text[at..].iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        at = line_end(text, at).unwrap_or(text.len());
    }
    if !is_more && !objects.may_end() {
        return Err(JsonReadError::Syntax { what: "its array does not end".into(), at: text.len() });
    }
    Ok((kind, rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn types(text: &str) -> Vec<String> {
        let (kind, _) = infer_sample(text.as_bytes(), false, false).unwrap();
        kind.schema().fields().iter().map(|field| format!("{} {}", field.name(), field.data_type())).collect()
    }

    #[test]
    fn columns_come_in_the_order_of_the_text_and_hold_all_values() {
        let text = r#"{"z": 1, "a": 1, "id": 5, "big": 9007199254740993, "n": null, "m": 1}
            {"z": 2, "a": 0.5, "id": 18446744073709551617, "big": 0.5, "new": true, "m": "x"}"#;
        assert_eq!(
            types(text),
            ["z Int64", "a Float64", "id Decimal128(38, 0)", "big Utf8View", "n Null", "m Utf8View", "new Boolean"]
        );
    }

    #[test]
    fn members_of_nested_objects_are_put_together() {
        let text =
            r#"[{"u": {"b": 1, "a": [null]}, "e": {}, "l": []}, {"u": {"a": [{"x": 1}], "c": "t"}, "l": [1, 2.5]}]"#;
        let (kind, rows) = infer_sample(text.as_bytes(), false, false).unwrap();
        let DataType::Struct(fields) = kind.schema().field(0).data_type().clone() else { panic!() };
        assert_eq!(fields.iter().map(|field| field.name().as_str()).collect::<Vec<_>>(), ["b", "a", "c"]);
        assert!(matches!(fields[1].data_type(), DataType::List(items) if items.data_type().is_nested()));
        let list = DataType::List(Arc::new(Field::new("item", DataType::Float64, true)));
        assert_eq!((rows, kind.schema().field(2).data_type()), (2, &list));
        assert_eq!(InferredType::of_type(&list), InferredType::List(Box::new(InferredType::Float)));
    }

    #[test]
    fn a_sample_may_end_within_a_row() {
        let text = "{\"a\": 1}\n{\"a\": \"wörld\", \"b\": -Infinity}\n";
        for end in 0..text.len() {
            let (_, rows) = infer_sample(&text.as_bytes()[..end], true, false).unwrap();
            assert_eq!(rows, usize::from(end >= 8) + usize::from(end >= text.len() - 1), "{end}");
        }
        assert!(infer_sample(b"{\"a\": 1} and some text that is none", true, false).is_err());
        assert!(infer_sample(b"[{\"a\": 1}", false, false).is_err());
    }
}
