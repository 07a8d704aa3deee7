//! `ALTER TABLE` and `COMMENT ON`: they change a definition, and no file of rows.

use arrow::datatypes::{Field, Schema};
use shoal_delta::{Isolation, TableMetadata};
use shoal_sql::{AlterTable, TableChange};
use shoal_types::{Error, JobPlan, Result};

use super::create_table::declared_fields;
use super::request::{StatementRequest, find_column};
use crate::catalog::{CatalogEntry, CatalogTable, ViewDefinition};
use crate::front_end::QueryDerivation;

pub(super) async fn plan(request: &StatementRequest<'_>, alter: &AlterTable) -> Result<JobPlan> {
    let table = match request.catalog.table(request.name).await {
        Err(Error::NotFound { .. }) if alter.if_exists => return request.summary(None),
        table => table?,
    };
    let declares = !alter.columns.is_nullable.is_empty();
    let declared = if declares { declared_fields(request, &alter.columns).await? } else { Vec::new() };
    let (mut metadata, mut operations) = (table.snapshot.metadata.clone(), Vec::new());
    for change in &alter.changes {
        operations.extend(apply(request, &mut metadata, change, &declared)?);
    }
    operations.dedup();
    match operations[..] {
        [] => request.summary(Some(table.snapshot.version)),
        [operation] => commit(request, &table, operation, metadata).await,
        _ => commit(request, &table, "ALTER TABLE", metadata).await,
    }
}

/// Returns the change's name in the history; `None` if it is passed over.
fn apply(
    request: &StatementRequest<'_>,
    metadata: &mut TableMetadata,
    change: &TableChange,
    declared: &[Field],
) -> Result<Option<&'static str>> {
    let schema = metadata.schema()?;
    Ok(Some(match change {
        TableChange::AddColumn { declared: at, if_not_exists } => {
            let (field, name) = (&declared[*at], declared[*at].name());
            if find_column(&schema, name).is_some() {
                let what = format!("{} has a column {name} already", request.name);
                return if *if_not_exists { Ok(None) } else { Err(Error::invalid(what, "choose another name")) };
            }
            if !field.is_nullable() {
                let hint = "a new column is NULL in all rows so far";
                return Err(Error::invalid(format!("{name} cannot be NOT NULL"), hint));
            }
            *metadata = metadata.with_schema(&Schema::new([fields_of(&schema), vec![field.clone()]].concat()))?;
            "ADD COLUMNS"
        }
        TableChange::SetProperties(properties) => {
            metadata.set_properties(properties)?;
            "SET TBLPROPERTIES"
        }
        TableChange::UnsetProperties { keys, if_exists } => {
            for key in keys {
                if !metadata.unset_property(key)? && !if_exists {
                    let hint = format!("see what it has with: SHOW CREATE TABLE {}", request.name.as_sql());
                    return Err(Error::invalid(format!("{} has no property {key}", request.name), hint));
                }
            }
            "UNSET TBLPROPERTIES"
        }
        _ => return Err(Error::invalid("ALTER TABLE can only ADD COLUMN", "use CREATE OR REPLACE TABLE")),
    }))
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
