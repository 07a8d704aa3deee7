//! The DELETE, UPDATE and MERGE of other front ends. They give the queries, and `change_rows` does the rest.

use shoal_delta::{Isolation, Snapshot};
use shoal_sql::QueryPart;
use shoal_types::{Error, JobPlan, Result};

use super::request::StatementRequest;
use super::requested_definition::evolved_metadata;
use super::rules::target_definition;
use super::{change_rows, repeated};
use crate::catalog::CatalogTable;
use crate::front_end::{ChangeShape, ParsedQuery};
use crate::planner::{FileSelection, PreparedQuery};

pub(super) async fn plan(
    request: &StatementRequest<'_>,
    parsed: Box<dyn ParsedQuery>,
    shape: ChangeShape,
) -> Result<JobPlan> {
    if let Some(answer) = repeated::own_commit(request).await? {
        return Ok(answer);
    }
    let (catalog, mut table) = (request.catalog, request.catalog.table(request.name).await?);
    table.snapshot.check_writable(shape.removes_rows)?;
    let parsed = match parsed.settle(catalog).await? {
        Some(settled) => catalog.planner.front_ends.parse(&settled)?,
        None => parsed,
    };
    let mut is_evolved = false;
    if parsed.table_options().widens_columns {
        let columns = Box::pin(prepare(request, parsed.as_ref(), QueryPart::Columns, &table)).await?;
        let mut snapshot = Snapshot::clone(&table.snapshot);
        snapshot.metadata = evolved_metadata(&snapshot, &*request.schema_of(&columns).await?, true)?;
        is_evolved = snapshot.metadata != table.snapshot.metadata;
        table.snapshot = snapshot.into();
    }
    let checked = Box::pin(prepare(request, parsed.as_ref(), QueryPart::ChangedRows(Vec::new()), &table)).await?;
    request.schema_of(&checked).await?;
    let definition = is_evolved.then(|| table.snapshot.metadata.clone());
    Box::pin(change_rows::plan_checked(request, &shape, (&table, definition, Isolation::ReadsTable), checked)).await
}

/// Prepares a query over none of the table's files.
async fn prepare(
    request: &StatementRequest<'_>,
    parsed: &dyn ParsedQuery,
    part: QueryPart,
    table: &CatalogTable,
) -> Result<PreparedQuery> {
    let source = parsed.change_query(&part, Some(&target_definition(&table.snapshot.metadata)?))?;
    let source = source.ok_or_else(|| Error::bug("a change of rows has no queries"))?;
    let target = (table, FileSelection { only: Some(&[]), with_row_ids: false });
    request.catalog.prepare(&source, request.catalog.planner.front_ends.parse(&source)?, Some(target)).await
}
