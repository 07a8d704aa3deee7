//! `WITH SCHEMA EVOLUTION`: an INSERT or MERGE adds the columns that its table lacks, and widens the others.
//!
//! New columns are part of the commit of the rows. A wider type needs new files, so that is a commit before it.

mod wider_type;

use arrow::datatypes::{Field, Schema};
use shoal_arrow::type_names::sql_type_name;
use shoal_delta::{Snapshot, TableMetadata};
use shoal_sql::{Insert, InsertColumns, QueryPart, RowChange};
use shoal_types::{Error, Result};

use self::wider_type::wider_type;
use super::create_table::storable_field;
use super::request::StatementRequest;
use super::retype::with_types;
use crate::catalog::CatalogTable;
use crate::session::values::lossless::{find_column, is_lossless};

/// Widens the columns of the table that cannot hold the rows of an INSERT.
pub(super) async fn widen_for_insert(request: &StatementRequest<'_>, insert: &Insert) -> Result<()> {
    if insert.lists_values() {
        return Ok(());
    }
    let table = request.catalog.table(request.name).await?;
    let definition = super::rules::target_definition(&table.snapshot.metadata)?;
    let given = request.schema_of(&request.prepare_for(definition, QueryPart::Rows, None).await?).await?;
    let (schema, fixed) = (table.snapshot.metadata.schema()?, insert.partitions.fixed.len());
    let fields = given.fields().iter().take(given.fields().len() - fixed).map(|field| Field::clone(field));
    let open = schema.fields().iter().map(|field| field.name()).filter(|name| !insert.partitions.fixes(name));
    let named = match &insert.columns {
        InsertColumns::ByName => fields.collect(),
        InsertColumns::ByPosition => fields.zip(open).map(|(field, name)| field.with_name(name)).collect(),
        InsertColumns::Listed(names) => fields.zip(names).map(|(field, name)| field.with_name(name)).collect(),
    };
    widen(request, &table, named).await
}

/// Widens the columns of the table that cannot hold the columns of the source that a MERGE assigns.
pub(super) async fn widen_for_merge(request: &StatementRequest<'_>, change: &RowChange) -> Result<()> {
    let table = request.catalog.table(request.name).await?;
    widen(request, &table, assigned_columns(request, change).await?).await
}

async fn widen(request: &StatementRequest<'_>, table: &CatalogTable, given: Vec<Field>) -> Result<()> {
    let schema = table.snapshot.metadata.schema()?;
    let widened = |field: &Field| {
        let at = find_column(&schema, field.name())?;
        let (stored, given) = (schema.field(at).data_type(), field.data_type());
        // A transaction cannot widen, and need not if each value either fits or fails the write.
        let may_stay = request.catalog.is_in_transaction() && is_lossless(given, stored);
        let wider = wider_type(stored, given);
        (wider != *stored && !may_stay).then(|| (at, schema.field(at).clone().with_data_type(wider)))
    };
    let columns: Vec<_> = given.iter().filter_map(widened).collect();
    let Some((_, first)) = columns.first() else { return Ok(()) };
    if request.catalog.is_in_transaction() {
        let (name, to) = (first.name(), sql_type_name(first.data_type()));
        let hint = format!("change it first: ALTER TABLE {} ALTER COLUMN {name} TYPE {to}", request.name.as_sql());
        return Err(Error::invalid(format!("a write inside a transaction cannot widen the column {name}"), hint));
    }
    let metadata = with_types(&table.snapshot.metadata, columns.iter().map(|(at, field)| (*at, field)))?;
    request.rewrite_as(table, &request.all_rows(table).await?, metadata).await
}

async fn assigned_columns(request: &StatementRequest<'_>, change: &RowChange) -> Result<Vec<Field>> {
    let source = request.schema_of(&request.prepare(QueryPart::Columns, None).await?).await?;
    let assigned = source.fields().iter().filter(|field| change.assigns_column(field.name()));
    Ok(assigned.map(|field| Field::clone(field)).collect())
}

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
    let metadata = with_columns(&table.snapshot.metadata, assigned_columns(request, change).await?)?;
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
