//! `WITH SCHEMA EVOLUTION`: an INSERT or MERGE adds the columns that its table lacks, in the commit of its rows.

use arrow::datatypes::{Field, Schema};
use shoal_delta::{Snapshot, TableMetadata};
use shoal_sql::{Insert, InsertColumns, QueryPart, RowChange};
use shoal_types::{Error, Result};

use super::create_table::storable_field;
use super::request::{StatementRequest, find_column};
use crate::catalog::CatalogTable;

/// Returns the definition that takes the columns `given`; `None` if the table stays as it is.
pub(super) fn for_insert(table: &TableMetadata, insert: &Insert, given: &Schema) -> Result<Option<TableMetadata>> {
    if !insert.adds_columns {
        return Ok(None);
    }
    let fixed = insert.partitions.fixed.len();
    let fields = given.fields().iter().take(given.fields().len() - fixed).map(|field| Field::clone(field));
    let evolved = with_columns(
        table,
        match &insert.columns {
            InsertColumns::ByName => fields.collect(),
            InsertColumns::ByPosition => fields.skip(table.schema()?.fields().len().saturating_sub(fixed)).collect(),
            InsertColumns::Listed(names) => fields.zip(names).map(|(field, name)| field.with_name(name)).collect(),
        },
    )?;
    if evolved.is_some() && insert.lists_values() {
        let hint = "add it by ALTER TABLE … ADD COLUMN, or insert from a SELECT";
        return Err(Error::invalid("VALUES take their types from the table, and give none to a new column", hint));
    }
    Ok(evolved)
}

/// Returns the table with the columns of the source that a MERGE assigns; `None` if it has them all.
pub(super) async fn for_merge(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    change: &RowChange,
) -> Result<Option<CatalogTable>> {
    if !change.adds_columns {
        return Ok(None);
    }
    let source = request.schema_of(&request.prepare(QueryPart::Columns, None).await?).await?;
    let assigned = source.fields().iter().filter(|field| change.assigns_column(field.name()));
    let metadata = with_columns(&table.snapshot.metadata, assigned.map(|field| Field::clone(field)).collect())?;
    Ok(metadata.map(|metadata| {
        let mut snapshot = Snapshot::clone(&table.snapshot);
        snapshot.metadata = metadata;
        CatalogTable { log: table.log.clone(), snapshot: snapshot.into() }
    }))
}

fn with_columns(table: &TableMetadata, mut wanted: Vec<Field>) -> Result<Option<TableMetadata>> {
    let schema = table.schema()?;
    wanted.retain(|field| find_column(&schema, field.name()).is_none());
    if wanted.is_empty() {
        return Ok(None);
    }
    let fields = schema.fields().iter().map(|field| Ok(Field::clone(field))).chain(wanted.iter().map(storable_field));
    table.with_schema(&Schema::new(fields.collect::<Result<Vec<_>>>()?)).map(Some)
}
