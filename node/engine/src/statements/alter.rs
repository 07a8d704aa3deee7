//! `ALTER TABLE` and `COMMENT ON`. Each is one commit.

mod draft;
mod rows;

use arrow::datatypes::{Field, Schema};
use shoal_delta::{Isolation, TableMetadata};
use shoal_sql::AlterTable;
use shoal_types::{Error, JobPlan, Result};

use self::draft::TableDraft;
use super::create_table::declared_fields;
use super::request::StatementRequest;
use crate::catalog::{CatalogEntry, CatalogTable, ViewDefinition};
use crate::front_end::QueryDerivation;

pub(super) async fn plan(request: &StatementRequest<'_>, alter: &AlterTable) -> Result<JobPlan> {
    let table = match request.catalog.table(request.name).await {
        Err(Error::NotFound { .. }) if alter.if_exists => return request.summary(None),
        table => table?,
    };
    let declares = !alter.columns.is_nullable.is_empty();
    let declared = if declares { declared_fields(request, &alter.columns).await? } else { Vec::new() };
    let (mut draft, mut operations) =
        (TableDraft::new(request, &table.snapshot, declared, &alter.columns.rules)?, Vec::new());
    for (position, change) in alter.changes.iter().enumerate() {
        operations.extend(draft.apply(position, change)?);
    }
    operations.dedup();
    let operation = match operations[..] {
        [] => return request.summary(Some(table.snapshot.version)),
        [operation] => operation,
        _ => "ALTER TABLE",
    };
    rows::check_defaults(&table, &draft).await?;
    let has_checked_rows = rows::check_nulls(request, &table, &draft).await?;
    if draft.rewrites {
        return rows::rewrite(request, &table, operation, draft).await;
    }
    if draft.may_break_rules {
        return Box::pin(rows::check_in_place(request, &table, operation, draft)).await;
    }
    // Rows that come meanwhile are not checked.
    let isolation = if has_checked_rows { Isolation::Replaces } else { Isolation::BlindAppend };
    commit(request, &table, (operation, isolation), draft.metadata).await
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
            commit(request, &table, ("SET TBLPROPERTIES", Isolation::BlindAppend), metadata).await
        }
        (CatalogEntry::Table(table), Some(column)) => {
            let schema = table.snapshot.metadata.schema()?;
            let (mut fields, at) = (fields_of(&schema), request.column(&schema, column)?);
            fields[at].metadata_mut().remove("comment");
            fields[at].metadata_mut().extend(text.map(|text| ("comment".to_owned(), text)));
            let metadata = table.snapshot.metadata.with_schema(&Schema::new(fields))?;
            commit(request, &table, ("CHANGE COLUMN", Isolation::BlindAppend), metadata).await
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
    (operation, isolation): (&str, Isolation),
    metadata: TableMetadata,
) -> Result<JobPlan> {
    table.snapshot.check_writable(false)?;
    let mut transaction = request.begin(operation, Some(&table.snapshot), isolation);
    transaction.metadata = Some(metadata);
    request.summary(Some(table.log.commit(&transaction, &[], &[]).await?))
}
