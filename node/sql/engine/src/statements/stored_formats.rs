//! Converts the text columns that an earlier release stored with a format, before the table's first write.
//!
//! Queries read such a column as its type already. New values cannot be mixed with its texts, so it either gets that
//! type, or is marked to stay text for good. Old versions of the table keep their format, and stay readable.

use arrow::datatypes::{DataType, Schema, TimeUnit};
use shoal_delta::{Isolation, TableMetadata};
use shoal_tables::spelling::{COLUMN_KEY, keep_as_text, needs_conversion};
use shoal_types::{Error, Result, wire};
use uuid::Uuid;

use super::request::StatementRequest;
use super::retype::with_types;
use crate::catalog::{Catalog, CatalogEntry, CatalogTable};
use crate::session::values::lossless::find_column;
use crate::session::values::row_rules::RowRules;

/// Converts the table of a request, if it needs that. The statement must not have read the table yet.
pub(super) async fn convert(request: &StatementRequest<'_>) -> Result<()> {
    let (catalog, folder) = (request.catalog, &request.name.folder);
    if !catalog.is_in_transaction() {
        return convert_latest(request).await.map(drop);
    }
    let Some(CatalogEntry::Table(read)) = catalog.entry(folder).await? else { return Ok(()) };
    if needs_conversion(&*read.snapshot.metadata.schema()?).is_empty() {
        return Ok(());
    }
    // It changes no answer, so it is committed at once, and the transaction goes on from the converted version.
    let outside = &Catalog::new(catalog.planner, catalog.planning);
    let commits =
        Box::pin(convert_latest(&StatementRequest { catalog: outside, ..request.about(request.name) })).await?;
    if let Some(CatalogEntry::Table(latest)) = outside.entry(folder).await?
        && latest.snapshot.version == read.snapshot.version + commits
    {
        catalog.with_transaction(|it| it.pins.get_mut(folder).map(|pin| pin.version = latest.snapshot.version));
    }
    catalog.forget(folder);
    Ok(())
}

/// Whether rows can be appended to a table as it is, because they have text for each column with a format.
pub(super) fn takes_as_text(table: &Schema, rows: &Schema) -> bool {
    let given = |at: usize| find_column(rows, table.field(at).name());
    needs_conversion(table).into_iter().filter_map(given).all(|at| rows.field(at).data_type().is_string())
}

/// Converts a table outside any transaction, and returns the number of commits.
async fn convert_latest(request: &StatementRequest<'_>) -> Result<u64> {
    let Some(CatalogEntry::Table(table)) = request.catalog.entry(&request.name.folder).await? else { return Ok(0) };
    let columns = needs_conversion(&*table.snapshot.metadata.schema()?);
    if columns.is_empty() {
        return Ok(0);
    }
    table.snapshot.check_writable(false)?;
    // A rule was written for the texts, a stream may keep or deliver them, and an append-only table cannot be rewritten.
    let (schema, rules) = (table.snapshot.metadata.schema()?, RowRules::of(&table.snapshot.metadata, |_| false)?);
    let is_fixed = table.snapshot.check_writable(true).is_err();
    let in_streams = request.catalog.texts_of_streams(&request.name.folder).await?;
    let stays = |at: &usize| {
        is_fixed
            || in_streams.contains(&schema.field(*at).name().to_lowercase())
            || rules.rules.iter().any(|rule| rule.uses(*at, &schema))
    };
    let mut kept: Vec<usize> = columns.iter().copied().filter(stays).collect();
    if kept.is_empty() {
        kept = Box::pin(rewrite(request, &table, &columns)).await?;
    }
    if kept.is_empty() {
        return Ok(1);
    }
    let marking = StatementRequest { id: Uuid::new_v4().to_string(), ..request.about(request.name) };
    let mut transaction = marking.begin("CHANGE COLUMN", Some(&table.snapshot), Isolation::Replaces);
    transaction.metadata = Some(as_text(&table.snapshot.metadata, &kept)?);
    table.log.commit(&transaction, &[], &[]).await?;
    request.catalog.forget(&request.name.folder);
    Ok(1 + Box::pin(convert_latest(request)).await?)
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
