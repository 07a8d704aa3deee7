//! The definition that a table gets from the write of another front end.

use arrow::datatypes::{DataType, Field, Schema};
use shoal_delta::{ColumnMapping, Snapshot, TableMetadata};
use shoal_types::{Error, Result};

use super::create_table::storable_field;
use super::request::StatementRequest;
use crate::front_end::{TableOptions, WriteRequest};
use crate::session::values::lossless::find_column;

pub(super) fn new_metadata(
    request: &StatementRequest<'_>,
    (write, options): (&WriteRequest, &TableOptions),
    given: &Schema,
    replaced: Option<&Snapshot>,
) -> Result<TableMetadata> {
    let column = |field: &Field| Ok(new_column(field)?.with_nullable(!options.required_columns.contains(field.name())));
    let schema = Schema::new(given.fields().iter().map(|field| column(field)).collect::<Result<Vec<_>>>()?);
    let as_declared = |name: &String| Ok(schema.field(request.column(&schema, name)?).name().clone());
    let partition_columns = write.partition_by.iter().map(as_declared).collect::<Result<_>>()?;
    let mut metadata = TableMetadata::new(&request.id, &schema, partition_columns)?;
    if let Some(old) = replaced.filter(|_| options.keeps_properties).map(|table| &table.metadata) {
        (metadata.comment, metadata.properties) = (old.comment.clone(), old.properties.clone());
        // These name the old columns.
        let is_stale = |key: &str| key.starts_with("delta.columnmapping.") || key == "delta.dataskippingstatscolumns";
        metadata.properties.retain(|key, _| !is_stale(&key.to_lowercase()));
        return Ok(metadata);
    }
    metadata.comment.clone_from(&options.comment);
    metadata.set_properties(&options.properties)?;
    if options.rules.is_empty() {
        return Ok(metadata);
    }
    let rules = schema.fields().iter().map(|field| options.rules.get(field.name()).cloned().unwrap_or_default());
    metadata.with_column_rules(rules.collect())
}

/// Returns the definition of a table with those of `given` that it lacks. If it `widens`, columns take wider types.
pub(super) fn evolved_metadata(table: &Snapshot, given: &Schema, widens: bool) -> Result<TableMetadata> {
    let (mut metadata, schema, mut added) = (table.metadata.clone(), table.metadata.schema()?, Vec::new());
    for field in given.fields() {
        match find_column(&schema, field.name()) {
            None => added.push(new_column(field)?.into()),
            Some(at) if widens && width(field.data_type()) > width(schema.field(at).data_type()) => {
                if table.column_mapping()? != ColumnMapping::None {
                    let what = format!("a write cannot widen {} in a table with column mapping", field.name());
                    return Err(Error::invalid(what, "change it in shoal sql: ALTER TABLE … ALTER COLUMN … TYPE"));
                }
                metadata = metadata.with_column_type(at, &storable_field(field)?)?;
            }
            Some(_) => {}
        }
    }
    if added.is_empty() {
        return Ok(metadata);
    }
    metadata.with_schema(&Schema::new([metadata.schema()?.fields().to_vec(), added].concat()))
}

/// Returns the column that a table gets for a field. Of its metadata, Delta keeps the comment.
fn new_column(field: &Field) -> Result<Field> {
    Ok(storable_field(field)?.with_metadata(field.metadata().clone()))
}

/// Grows with the changes of a type after which old files can still be read: more fields, and integers up to 32 bits.
fn width(of: &DataType) -> usize {
    match of {
        DataType::Struct(fields) => fields.iter().map(|field| width(field.data_type())).sum(),
        DataType::List(item) | DataType::Map(item, _) => width(item.data_type()),
        DataType::Int8 => 1,
        DataType::Int16 => 2,
        _ => 3,
    }
}
