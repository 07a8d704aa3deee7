//! Converts the text columns that an earlier release stored with a format, before the table's first write.
//!
//! Queries read such a column as its type already. New values cannot be mixed with its texts, so it either gets that
//! type, or is marked to stay text for good. Old versions of the table keep their format, and stay readable.

use arrow::datatypes::{DataType, TimeUnit};
use shoal_delta::{Isolation, TableMetadata};
use shoal_tables::spelling::{COLUMN_KEY, keep_as_text, needs_conversion};
use shoal_types::{Error, Result, wire};
use uuid::Uuid;

use super::request::StatementRequest;
use super::retype::with_types;
use crate::catalog::{Catalog, CatalogEntry, CatalogTable};
use crate::writer::RowRules;

/// Converts the table of a request, if it needs that. The statement must not have read the table yet.
pub(super) async fn convert(request: &StatementRequest<'_>) -> Result<()> {
    let Some(CatalogEntry::Table(table)) = request.catalog.entry(&request.name.folder).await? else { return Ok(()) };
    let columns = needs_conversion(&*table.snapshot.metadata.schema()?);
    if columns.is_empty() {
        return Ok(());
    }
    table.snapshot.check_writable(false)?;
    if request.catalog.is_in_transaction() {
        // It changes no answer, so it is committed at once, and is not part of the transaction.
        let catalog = &Catalog::new(request.catalog.planner, request.catalog.planning);
        Box::pin(convert(&StatementRequest { catalog, ..request.about(request.name) })).await?;
        request.catalog.forget(&request.name.folder);
        return Ok(());
    }
    // A rule was written for the texts, a view of a stream may keep them, and an append-only table cannot be rewritten.
    let (schema, rules) = (table.snapshot.metadata.schema()?, RowRules::of(&table.snapshot.metadata, |_| false)?);
    let is_fixed = table.snapshot.check_writable(true).is_err();
    let in_views = request.catalog.texts_of_earlier_views(&request.name.folder).await?;
    let stays = |at: &usize| {
        is_fixed
            || in_views.contains(schema.field(*at).name())
            || rules.rules.iter().any(|rule| rule.uses(*at, &schema))
    };
    let mut kept: Vec<usize> = columns.iter().copied().filter(stays).collect();
    if kept.is_empty() {
        kept = Box::pin(rewrite(request, &table, &columns)).await?;
    }
    if kept.is_empty() {
        return Ok(());
    }
    let marking = StatementRequest { id: Uuid::new_v4().to_string(), ..request.about(request.name) };
    let mut transaction = marking.begin("CHANGE COLUMN", Some(&table.snapshot), Isolation::Replaces);
    transaction.metadata = Some(as_text(&table.snapshot.metadata, &kept)?);
    table.log.commit(&transaction, &[], &[]).await?;
    request.catalog.forget(&request.name.folder);
    Box::pin(convert(request)).await
}

/// Rewrites the table, unless some of the columns cannot be converted. Returns those.
async fn rewrite(request: &StatementRequest<'_>, table: &CatalogTable, columns: &[usize]) -> Result<Vec<usize>> {
    let (mut rows, stored) = (request.all_rows(table).await?, table.snapshot.metadata.schema()?);
    loop {
        let read = request.schema_of(&rows).await?;
        // A table has no nanoseconds.
        let is_kept = |at: &usize| {
            let of = read.field(*at).data_type();
            of.is_string() || matches!(of, DataType::Timestamp(TimeUnit::Nanosecond, _))
        };
        if columns.iter().any(is_kept) {
            return Ok(columns.iter().copied().filter(is_kept).collect());
        }
        let mut metadata = with_types(&table.snapshot.metadata, columns.iter().map(|at| (*at, read.field(*at))))?;
        for at in columns {
            metadata =
                metadata.with_column_text(*at, COLUMN_KEY, stored.field(*at).metadata().get(COLUMN_KEY).cloned())?;
        }
        match request.rewrite_as(table, &rows, metadata).await {
            Ok(()) => return Ok(Vec::new()),
            // Each correction widens a column, at last to text.
            Err(Error::WrongGuess { notes, .. }) => rows
                .tables
                .iter_mut()
                .try_for_each(|table| wire::decode(&notes).map(|it| table.corrections.push(it)))?,
            // A placeholder has become NULL.
            Err(Error::Invalid { .. }) if columns.iter().any(|at| !stored.field(*at).is_nullable()) => {
                return Ok(columns.iter().copied().filter(|at| !stored.field(*at).is_nullable()).collect());
            }
            Err(error) => return Err(error),
        }
    }
}

fn as_text(table: &TableMetadata, columns: &[usize]) -> Result<TableMetadata> {
    let schema = table.schema()?;
    columns
        .iter()
        .try_fold(table.clone(), |all, at| all.with_column_text(*at, COLUMN_KEY, keep_as_text(schema.field(*at))))
}
