//! `ALTER TABLE` and `COMMENT ON`: they change a definition, and no file of rows.

use std::collections::BTreeMap;

use arrow::datatypes::{Field, Schema};
use shoal_delta::{Isolation, TableMetadata};
use shoal_sql::DeclaredColumns;
use shoal_types::{Error, JobPlan, Result};

use super::create_table::declared_fields;
use super::request::{StatementRequest, find_column};
use crate::catalog::{CatalogEntry, CatalogTable, ViewDefinition};
use crate::front_end::QueryDerivation;

pub(super) async fn add_columns(
    request: &StatementRequest<'_>,
    columns: &DeclaredColumns,
    if_not_exists: bool,
) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let schema = table.snapshot.metadata.schema()?;
    let mut fields = fields_of(&schema);
    for field in declared_fields(request, columns).await? {
        let name = field.name();
        match find_column(&schema, name) {
            Some(_) if if_not_exists => {}
            Some(_) => {
                return Err(Error::invalid(
                    format!("{} has a column {name} already", request.name),
                    "choose another name",
                ));
            }
            None if field.is_nullable() => fields.push(field),
            None => {
                return Err(Error::invalid(
                    format!("{name} cannot be NOT NULL"),
                    "a new column is NULL in all rows so far",
                ));
            }
        }
    }
    if fields.len() == schema.fields().len() {
        return request.summary(Some(table.snapshot.version));
    }
    commit(request, &table, "ADD COLUMNS", table.snapshot.metadata.with_schema(&Schema::new(fields))?).await
}

pub(super) async fn set_properties(
    request: &StatementRequest<'_>,
    properties: &BTreeMap<String, String>,
) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let mut metadata = table.snapshot.metadata.clone();
    metadata.set_properties(properties)?;
    commit(request, &table, "SET TBLPROPERTIES", metadata).await
}

pub(super) async fn unset_properties(
    request: &StatementRequest<'_>,
    keys: &[String],
    if_exists: bool,
) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let mut metadata = table.snapshot.metadata.clone();
    for key in keys {
        if !metadata.unset_property(key)? && !if_exists {
            let hint = format!("see what it has with: SHOW CREATE TABLE {}", request.name.as_sql());
            return Err(Error::invalid(format!("{} has no property {key}", request.name), hint));
        }
    }
    commit(request, &table, "UNSET TBLPROPERTIES", metadata).await
}

pub(super) async fn comment(
    request: &StatementRequest<'_>,
    column: Option<&str>,
    text: Option<&str>,
) -> Result<JobPlan> {
    let text = text.map(str::to_owned);
    match (request.catalog.require(request.name).await?, column) {
        (CatalogEntry::Table(table), None) => {
            let mut metadata = table.snapshot.metadata.clone();
            metadata.comment = text;
            commit(request, &table, "SET TBLPROPERTIES", metadata).await
        }
        (CatalogEntry::Table(table), Some(column)) => {
            let schema = table.snapshot.metadata.schema()?;
            let (mut fields, at) = (fields_of(&schema), request.column(&schema, column)?);
            let comment: std::collections::HashMap<_, _> =
                text.map(|text| ("comment".to_owned(), text)).into_iter().collect();
            fields[at].set_metadata(comment);
            commit(request, &table, "CHANGE COLUMN", table.snapshot.metadata.with_schema(&Schema::new(fields))?).await
        }
        (entry @ CatalogEntry::Live(_), _) => {
            let what = format!("the {} {} has no comments", entry.kind(), request.name);
            Err(Error::invalid(what, "write them into its statement with --, and SHOW CREATE shows them"))
        }
        (CatalogEntry::View(view, _), column) => {
            let mut view = ViewDefinition::clone(&view);
            if let Some(column) = column {
                let source = view.source()?;
                let (query, _) = request.catalog.prepare_sql(&source, QueryDerivation::rows(), None).await?;
                let schema = request.schema_of(&query).await?;
                let column = schema.field(request.column(&schema, column)?).name();
                view.column_comments.remove(column);
                view.column_comments.extend(text.map(|text| (column.clone(), text)));
            } else {
                view.comment = text;
            }
            request.catalog.replace_view(&request.name.folder, &view).await?;
            request.summary(None)
        }
    }
}

fn fields_of(schema: &Schema) -> Vec<Field> {
    schema.fields().iter().map(|field| Field::clone(field)).collect()
}

async fn commit(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    operation: &str,
    metadata: TableMetadata,
) -> Result<JobPlan> {
    table.snapshot.check_writable(false)?;
    let mut transaction = request.begin(operation, Some(&table.snapshot), Isolation::BlindAppend);
    transaction.metadata = Some(metadata);
    request.summary(Some(table.log.commit(&transaction, &[], &[]).await?))
}
