//! Parses JSON texts as lists, structs and maps.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, MapArray, StructArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{cast, filter, is_not_null};
use arrow::datatypes::{DataType, Field, FieldRef, Fields};
use arrow::error::ArrowError;

use super::members::{ColumnFinder, items_of, member, members_of, text_of};
use super::rules::ValueRules;
use super::values::{self, RowFaults, ValueText, misfit};

/// Reads texts of JSON as lists, structs or maps, as a source does.
///
/// # Errors
/// A text is no such value.
pub fn parse_json_texts(texts: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let (texts, mut faults) = (cast(texts, &DataType::Utf8View)?, RowFaults::new());
    let texts: Vec<ValueText<'_>> = texts.as_string_view().iter().map(|text| text.map(Into::into)).collect();
    let values = parse_column(&texts, &Field::new("", to.clone(), true), ValueRules::default(), &mut faults);
    faults.into_values().next().map_or(values, |why| Err(ArrowError::CastError(why)))
}

/// Splits each value into rows of its parts, and converts those as columns of their own.
pub(super) fn parse_column(
    texts: &[ValueText<'_>],
    field: &Field,
    rules: ValueRules<'_>,
    faults: &mut RowFaults,
) -> Result<ArrayRef, ArrowError> {
    let to = field.data_type();
    let parts = parts_of(to)?;
    let names = ColumnFinder::nested(field, &parts, rules.unknown_fields);
    // `owners` has the row of the column for each row of the parts.
    let (mut columns, mut owners) = (vec![Vec::new(); parts.len()], Vec::new());
    let (mut lengths, mut is_valid) = (Vec::new(), Vec::new());
    for (row, text) in texts.iter().enumerate() {
        let split = text.as_deref().and_then(|text| {
            let fault = |why: String| {
                faults.entry(row).or_insert_with(|| misfit(text, field, &why));
            };
            split(text, to, &names).map_err(fault).ok()
        });
        is_valid.push(split.is_some());
        let rows =
            split.unwrap_or_else(|| vec![vec![None; parts.len()]; usize::from(matches!(to, DataType::Struct(_)))]);
        lengths.push(rows.len());
        for values in rows {
            columns.iter_mut().zip(values).for_each(|(column, value)| column.push(value));
            owners.push(row);
        }
    }
    let mut inner = RowFaults::new();
    let convert = |(part, texts): (&FieldRef, &Vec<ValueText<'_>>)| {
        values::parse_column(texts, &part_column(field, part), rules, &mut inner)
    };
    let columns = parts.iter().zip(&columns).map(convert).collect::<Result<Vec<_>, _>>()?;
    for (at, why) in inner {
        faults.entry(owners[at]).or_insert(why);
    }
    assemble(to, columns, OffsetBuffer::from_lengths(lengths), Some(NullBuffer::from(is_valid)))
}

/// Returns the item of a list, the fields of a struct, or the key and the value of a map.
pub(super) fn parts_of(nested: &DataType) -> Result<Fields, ArrowError> {
    match nested {
        DataType::List(item) => Ok(vec![Arc::clone(item)].into()),
        DataType::Struct(fields) => Ok(fields.clone()),
        DataType::Map(entries, _) if let DataType::Struct(fields) = entries.data_type() => Ok(fields.clone()),
        other => Err(ArrowError::SchemaError(format!("{other} has no parts"))),
    }
}

/// Returns a part as a column, with the name that a fault shows.
pub(super) fn part_column(whole: &Field, part: &Field) -> Field {
    let name = match whole.data_type() {
        DataType::Struct(_) => format!("{}.{}", whole.name(), part.name()),
        _ => format!("{}[]", whole.name()),
    };
    Field::new(name, part.data_type().clone(), true)
}

/// Makes lists, structs or maps of a column for each part.
pub(super) fn assemble(
    to: &DataType,
    mut columns: Vec<ArrayRef>,
    mut offsets: OffsetBuffer<i32>,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef, ArrowError> {
    Ok(match to {
        DataType::List(item) => Arc::new(ListArray::try_new(Arc::clone(item), offsets, columns.remove(0), nulls)?),
        DataType::Map(entries, _) => {
            // A key that does not fit has made its row bad, and Arrow has no place for it.
            if columns[0].null_count() > 0 {
                let has_key = is_not_null(&columns[0])?;
                let length = |ends: &[i32]| (ends[0]..ends[1]).filter(|at| has_key.value(*at as usize)).count();
                offsets = OffsetBuffer::from_lengths(offsets.windows(2).map(length));
                columns = columns.iter().map(|column| filter(column, &has_key)).collect::<Result<_, _>>()?;
            }
            let pairs = StructArray::try_new(parts_of(to)?, columns, None)?;
            Arc::new(MapArray::try_new(Arc::clone(entries), offsets, pairs, nulls, false)?)
        }
        _ => Arc::new(StructArray::try_new(parts_of(to)?, columns, nulls)?),
    })
}

/// Returns a row for each item of a list and each entry of a map, and one row for a struct.
fn split<'a>(json: &'a str, of: &DataType, names: &ColumnFinder<'_>) -> Result<Vec<Vec<ValueText<'a>>>, String> {
    if let DataType::List(_) = of {
        let items = items_of(json).ok_or("it is no JSON array")?;
        return items.into_iter().map(|item| Ok(vec![text_of(item)?])).collect();
    }
    let entries = || items_of(json).filter(|_| matches!(of, DataType::Map(..)))?.into_iter().map(map_entry).collect();
    let members = members_of(json).or_else(entries).ok_or("it is no JSON object")?;
    match of {
        DataType::Struct(_) => Ok(vec![names.spread(&members)?]),
        _ => members.into_iter().map(|(key, value)| Ok(vec![text_of(key)?, text_of(value)?])).collect(),
    }
}

/// Reads `[1, "a"]` or `{"key": 1, "value": "a"}`. Kafka Connect writes a list of these unless a map's keys are texts.
fn map_entry(json: &str) -> Option<(&str, &str)> {
    let entry = match (items_of(json).as_deref(), members_of(json).as_deref()) {
        (Some(&[key, value]), _) => Some((key, value)),
        (_, Some(members @ [_, _])) => member(members, "key").zip(member(members, "value")),
        _ => None,
    };
    entry.filter(|(key, _)| *key != "null")
}
