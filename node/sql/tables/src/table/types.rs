//! Widens and merges column types.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Schema, TimeUnit};
use shoal_types::{Error, Result};

use crate::json::InferredType;

/// Returns the type that holds the values of both, if there is one.
///
/// Integers and floats widen; a date and a timestamp make a timestamp. Inferred types (`guessed`) fall back to text.
pub(crate) fn widen(one: &DataType, other: &DataType, guessed: bool) -> Option<DataType> {
    use DataType::{
        Date32, Float32, Float64, Int8, Int16, Int32, Int64, Null, Timestamp, UInt8, UInt16, UInt32, Utf8View,
    };
    if one == other {
        return Some(one.clone());
    }
    let integer = |of: &DataType| match of {
        Int8 | UInt8 => Some(1),
        Int16 | UInt16 => Some(2),
        Int32 | UInt32 => Some(4),
        Int64 => Some(8),
        _ => None,
    };
    let text = |of: &DataType| matches!(of, DataType::Utf8 | DataType::LargeUtf8 | Utf8View);
    match (one, other) {
        (Null, known) | (known, Null) => Some(known.clone()),
        (one, other) if text(one) && text(other) => Some(Utf8View),
        (one, other) if integer(one).is_some() && integer(other).is_some() => Some(Int64),
        (Float32 | Float64, number) | (number, Float32 | Float64)
            if integer(number).is_some() || matches!(number, Float32 | Float64) =>
        {
            Some(Float64)
        }
        (Date32, Timestamp(unit, None)) | (Timestamp(unit, None), Date32) => Some(Timestamp(*unit, None)),
        (Timestamp(one, zone), Timestamp(other, same)) if zone == same => {
            Some(Timestamp(finer(*one, *other), zone.clone()))
        }
        (DataType::Decimal128(digits, 0), whole) | (whole, DataType::Decimal128(digits, 0))
            if guessed && integer(whole).is_some() =>
        {
            Some(DataType::Decimal128(*digits, 0))
        }
        (DataType::Struct(_), DataType::Struct(_)) | (DataType::List(_), DataType::List(_)) if guessed => {
            Some(InferredType::of_type(one).and(InferredType::of_type(other)).data_type())
        }
        _ if guessed => Some(Utf8View),
        _ => None,
    }
}

fn finer(one: TimeUnit, other: TimeUnit) -> TimeUnit {
    one.max(other)
}

/// Merges the schemas of a table's files by column name, in order of first appearance. Every column is nullable.
pub(crate) fn merge<'a>(schemas: impl IntoIterator<Item = (&'a str, &'a Schema)>, guessed: bool) -> Result<Schema> {
    let mut fields: Vec<FieldRef> = Vec::new();
    let mut places: HashMap<&str, usize> = HashMap::new();
    for (file, schema) in schemas {
        for field in schema.fields() {
            let place = *places.entry(field.name()).or_insert(fields.len());
            let Some(known) = fields.get_mut(place) else {
                fields.push(Arc::new(Field::new(field.name(), field.data_type().clone(), true)));
                continue;
            };
            let merged = widen(known.data_type(), field.data_type(), guessed).ok_or_else(|| {
                Error::invalid(
                    format!(
                        "column '{}' is {} in {file} and {} in a file before",
                        field.name(),
                        field.data_type(),
                        known.data_type()
                    ),
                    "query the files apart and cast the column",
                )
            })?;
            *known = Arc::new(Field::new(field.name(), merged, true));
        }
    }
    Ok(Schema::new(fields))
}

/// Converts a file's column type to a table's: strings become views, and dictionaries are unpacked.
pub(crate) fn table_type(data_type: &DataType) -> DataType {
    match without_dictionaries(data_type) {
        DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
        DataType::Binary | DataType::LargeBinary => DataType::BinaryView,
        other => other,
    }
}

/// Unpacks dictionaries and runs at any depth. A plan that has one cannot be cut into stages.
fn without_dictionaries(data_type: &DataType) -> DataType {
    let field =
        |field: &FieldRef| FieldRef::new(Field::clone(field).with_data_type(without_dictionaries(field.data_type())));
    match data_type {
        DataType::Dictionary(_, values) => without_dictionaries(values),
        DataType::RunEndEncoded(_, values) => without_dictionaries(values.data_type()),
        DataType::List(item) => DataType::List(field(item)),
        DataType::LargeList(item) => DataType::LargeList(field(item)),
        DataType::ListView(item) => DataType::ListView(field(item)),
        DataType::LargeListView(item) => DataType::LargeListView(field(item)),
        DataType::FixedSizeList(item, length) => DataType::FixedSizeList(field(item), *length),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        DataType::Map(entries, is_sorted) => DataType::Map(field(entries), *is_sorted),
        other => other.clone(),
    }
}

/// Converts a schema's columns to table types.
pub(crate) fn table_schema(schema: &Schema) -> Schema {
    let fields: Vec<_> = schema
        .fields()
        .iter()
        .map(|field| Field::new(field.name(), table_type(field.data_type()), field.is_nullable()))
        .collect();
    Schema::new(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_merge_by_name_and_widen() {
        let one = Schema::new(vec![Field::new("a", DataType::Int32, false), Field::new("b", DataType::Utf8, true)]);
        let two =
            Schema::new(vec![Field::new("b", DataType::Utf8View, true), Field::new("a", DataType::Float64, true)]);
        let merged = merge([("one", &one), ("two", &two)], false).unwrap();
        let types: Vec<_> = merged.fields().iter().map(|field| (field.name().as_str(), field.data_type())).collect();
        assert_eq!(types, [("a", &DataType::Float64), ("b", &DataType::Utf8View)]);

        let three = Schema::new(vec![Field::new("a", DataType::Utf8, true)]);
        assert!(matches!(merge([("one", &one), ("three", &three)], false), Err(Error::Invalid { .. })));
        assert_eq!(widen(&DataType::Int64, &DataType::Utf8, true), Some(DataType::Utf8View));
    }
}
