//! Replaces values that a format has no type for by text, at any depth.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringArray, make_array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;

use super::cells::{CellFormatter, NestedFormat};

/// The types that a format has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TypeSet {
    Arrow,
    Parquet,
    /// Those of JSON, which also is how a cell holds a nested value.
    Text,
}

/// Returns the columns as `format` gets them.
pub fn plain_schema(schema: &Schema, format: TypeSet) -> SchemaRef {
    let fields: Vec<FieldRef> = schema.fields().iter().map(|field| plain_field(field, format)).collect();
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

/// Returns a batch with the names and types of `schema`, which [`plain_schema`] has made.
pub fn conform(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    let columns = batch.columns().iter().zip(schema.fields()).map(|(column, field)| convert(column, field.data_type()));
    let rows = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns.collect::<Result<_, _>>()?, &rows)
}

/// Checks that Parquet has a type for each column.
///
/// # Errors
/// A column has intervals.
pub fn check_parquet_types(schema: &Schema) -> shoal_types::Result<()> {
    let Some(field) = schema.fields().iter().find(|field| has_interval(field.data_type())) else { return Ok(()) };
    let name = field.name();
    Err(shoal_types::Error::invalid(
        format!("column '{name}' is an INTERVAL, which is not written to Parquet"),
        format!("make it a text: CAST(\"{name}\" AS VARCHAR) AS \"{name}\"; or write CSV or JSON"),
    ))
}

fn has_interval(data_type: &DataType) -> bool {
    match data_type {
        DataType::Interval(_) => true,
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::Map(item, _) => has_interval(item.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_interval(field.data_type())),
        _ => false,
    }
}

fn plain_field(field: &FieldRef, format: TypeSet) -> FieldRef {
    let plain = plain_type(field.data_type(), format);
    // A union has its NULLs in its members.
    let is_nullable = field.is_nullable() || matches!(field.data_type(), DataType::Union(..));
    match plain == *field.data_type() {
        true => Arc::clone(field),
        false => Arc::new(Field::new(field.name(), plain, is_nullable)),
    }
}

fn plain_type(data_type: &DataType, format: TypeSet) -> DataType {
    let plain = |field: &FieldRef| plain_field(field, format);
    match data_type {
        _ if format == TypeSet::Arrow => data_type.clone(),
        DataType::Union(..) => DataType::Utf8,
        DataType::Struct(fields) if fields.is_empty() && format == TypeSet::Parquet => DataType::Utf8,
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(plain).collect()),
        DataType::List(item) => DataType::List(plain(item)),
        DataType::LargeList(item) => DataType::LargeList(plain(item)),
        DataType::ListView(item) => DataType::ListView(plain(item)),
        DataType::LargeListView(item) => DataType::LargeListView(plain(item)),
        DataType::FixedSizeList(item, size) => DataType::FixedSizeList(plain(item), *size),
        DataType::Map(entries, is_sorted) if format == TypeSet::Parquet => DataType::Map(plain(entries), *is_sorted),
        DataType::Map(entries, _) => DataType::Map(with_text_keys(&plain(entries)), false),
        DataType::Dictionary(_, values) if values.is_nested() => plain_type(values, format),
        DataType::RunEndEncoded(_, values) => plain_type(values.data_type(), format),
        _ => data_type.clone(),
    }
}

/// The keys of a JSON object are texts.
fn with_text_keys(entries: &FieldRef) -> FieldRef {
    let DataType::Struct(fields) = entries.data_type() else { return Arc::clone(entries) };
    let [key, value] = &fields[..] else { return Arc::clone(entries) };
    let key = Arc::new(Field::new(key.name(), DataType::Utf8, false));
    Arc::new(Field::new_struct(entries.name(), vec![key, Arc::clone(value)], false))
}

fn convert(array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let members: Vec<&FieldRef> = match (array.data_type(), to) {
        (from, _) if from == to => return Ok(Arc::clone(array)),
        (DataType::Dictionary(_, values), _) => return convert(&cast(array, values)?, to),
        (DataType::RunEndEncoded(_, values), _) => return convert(&cast(array, values.data_type())?, to),
        (_, DataType::Struct(fields)) => fields.iter().collect(),
        (
            _,
            DataType::List(item)
            | DataType::LargeList(item)
            | DataType::ListView(item)
            | DataType::LargeListView(item)
            | DataType::FixedSizeList(item, _)
            | DataType::Map(item, _),
        ) => vec![item],
        _ => return Ok(Arc::new(texts(array)?)),
    };
    let data = array.to_data();
    let children = data.child_data().iter().zip(members);
    let children = children.map(|(child, field)| Ok(convert(&make_array(child.clone()), field.data_type())?.to_data()));
    let children = children.collect::<Result<_, ArrowError>>()?;
    Ok(make_array(data.into_builder().data_type(to.clone()).child_data(children).build()?))
}

/// Writes each value as CSV would. A union gives the value of its member.
pub(crate) fn texts(array: &ArrayRef) -> Result<StringArray, ArrowError> {
    if let (DataType::Union(fields, _), Some(union)) = (array.data_type(), array.as_union_opt()) {
        let members = fields.iter().map(|(id, _)| Ok((id, texts(union.child(id))?)));
        let members = members.collect::<Result<Vec<_>, ArrowError>>()?;
        let text = |row: usize| {
            let (_, member) = members.iter().find(|(id, _)| *id == union.type_id(row))?;
            let at = union.value_offset(row);
            (at < member.len() && member.is_valid(at)).then(|| member.value(at))
        };
        return Ok((0..union.len()).map(text).collect());
    }
    let plain = convert(array, &plain_type(array.data_type(), TypeSet::Text))?;
    let (batch, nested) = (RecordBatch::try_from_iter([("value", plain)])?, NestedFormat::as_json());
    let mut cells = CellFormatter::for_columns(&batch, &nested)?.remove(0);
    let text = |row: usize| {
        let mut text = String::new();
        Ok(cells.write(row, &mut text)?.then_some(text))
    };
    (0..array.len()).map(text).collect()
}
