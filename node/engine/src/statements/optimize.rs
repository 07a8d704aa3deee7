//! `OPTIMIZE`: writes the small files of a table anew, as larger ones, in rounds of one commit each.

use std::collections::HashSet;

use shoal_delta::{DataFile, Isolation};
use shoal_sql::QueryPart;
use shoal_types::{Error, JobPlan, Result};
use uuid::Uuid;

use super::request::{ColumnMapping, StatementRequest};
use crate::catalog::CatalogTable;
use crate::planner::{FileSelection, Sink};
use crate::writer::WritePlan;

/// The files that one round takes. Its plan and its log entry name each of them.
pub(super) const ROUND_FILES_MAX: usize = 10_000;

/// Up to this many bytes of a table without partitions are written by one task, so that they make few files.
pub(super) const GATHERED_BYTES_MAX: u64 = 512 << 20;

/// All rounds but the last run while the statement is planned.
pub(super) async fn plan(request: &StatementRequest<'_>) -> Result<JobPlan> {
    let mut table = request.catalog.table(request.name).await?;
    table.snapshot.check_writable(false)?;
    let mut files = table.snapshot.small_files();
    if files.len() > ROUND_FILES_MAX {
        for round in files.chunks(ROUND_FILES_MAX) {
            let paths: HashSet<&str> = round.iter().map(|file| file.path.as_str()).collect();
            let left = table.snapshot.files.iter().filter(|file| paths.contains(file.path.as_str())).cloned().collect();
            run_round(request, &table, left).await?;
            table = request.catalog.table(request.name).await?;
            table.snapshot.check_writable(false)?;
        }
        // The last round joins what the others have written.
        files = table.snapshot.small_files();
        files.truncate(ROUND_FILES_MAX);
    }
    if files.is_empty() {
        return request.summary(Some(table.snapshot.version));
    }
    plan_round(request, &table, files).await
}

/// Rewrites files by a job and a transaction of their own, unless another writer takes one of them first.
pub(super) async fn run_round(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    files: Vec<DataFile>,
) -> Result<()> {
    if files.is_empty() {
        return Ok(());
    }
    let round = StatementRequest { id: Uuid::new_v4().to_string(), progress: None, ..*request };
    let job = Box::pin(plan_round(&round, table, files)).await?;
    let outcome = request.catalog.planning.evaluate(job).await;
    request.catalog.forget(&request.name.folder);
    match outcome {
        Ok(_) | Err(Error::Conflict { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

async fn plan_round(request: &StatementRequest<'_>, table: &CatalogTable, files: Vec<DataFile>) -> Result<JobPlan> {
    let snapshot = &table.snapshot;
    let target = (table, FileSelection { only: Some(&files), with_row_ids: false });
    let query = request.prepare(QueryPart::Rows, Some(target)).await?;
    let is_gathered = files.iter().map(|file| file.bytes).sum::<u64>() <= GATHERED_BYTES_MAX;
    let mut transaction = request.begin("OPTIMIZE", Some(snapshot), Isolation::Rearranges);
    transaction.removed = files;
    let columns = snapshot.metadata.schema()?.fields().len();
    let mapping = ColumnMapping { action: Some(columns), ..ColumnMapping::in_order(columns) };
    let write = WritePlan { is_gathered, ..request.table_rewrite(&snapshot.metadata, mapping, transaction, 0)? };
    request.job(&query, Sink::Write(write.into())).await
}
