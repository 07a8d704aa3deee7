//! `RESTORE` and `FSCK REPAIR`: they commit another list of files, and write no rows.

use std::sync::Arc;

use arrow::array::{Int64Array, StringArray};
use shoal_delta::Isolation;
use shoal_sql::TableVersion;
use shoal_types::{Error, ErrorCode, JobPlan, Result};

use super::request::{StatementRequest, batch, rows_in};
use crate::catalog::CatalogTable;
use crate::writer::{RowCounts, change_summary};

/// Commits the rows and the definition of an earlier version as the next one.
pub(super) async fn restore(request: &StatementRequest<'_>, version: TableVersion) -> Result<JobPlan> {
    let CatalogTable { log, snapshot: latest } = request.catalog.table(request.name).await?;
    let earlier = request.catalog.table_in(&request.name.folder, Some(version)).await?;
    let Some(CatalogTable { snapshot: earlier, .. }) = earlier else {
        return Err(Error::not_found(format!("there is no table {}", request.name), "it was dropped just now")
            .with_code(ErrorCode::UndefinedTable));
    };
    let mut transaction = request.begin("RESTORE", Some(&latest), Isolation::Replaces);
    log.plan_restore(&mut transaction, &latest, &earlier).await?;
    let (inserted, deleted) = (rows_in(&transaction.restored), rows_in(&transaction.removed));
    let metrics = [
        ("numRestoredFiles", transaction.restored.len() as u64),
        ("numRemovedFiles", transaction.removed.len() as u64),
        ("numInsertedRows", inserted.unsigned_abs()),
        ("numDeletedRows", deleted.unsigned_abs()),
    ];
    let version = request.commit(&log, &transaction, &metrics).await?;
    request.answer(&change_summary(&request.name.shown, Some(version), RowCounts { inserted, updated: 0, deleted })?)
}

/// Takes the files that are lost out of the table, and lists them with their rows.
pub(super) async fn repair(request: &StatementRequest<'_>, is_dry_run: bool) -> Result<JobPlan> {
    let CatalogTable { log, snapshot } = request.catalog.table(request.name).await?;
    let lost: Vec<_> = log.lost_files(&snapshot).await?.into_iter().map(|(file, _)| file).collect();
    if !is_dry_run && !lost.is_empty() {
        snapshot.check_writable(true)?;
        let mut transaction = request.begin("FSCK", Some(&snapshot), Isolation::ReadsTable);
        transaction.removed.clone_from(&lost);
        let metrics = [("numRemovedFiles", lost.len() as u64), ("numDeletedRows", rows_in(&lost).unsigned_abs())];
        request.commit(&log, &transaction, &metrics).await?;
    }
    let names = StringArray::from_iter_values(lost.iter().map(|file| format!("{}/{}", log.folder(), file.path)));
    let rows: Int64Array = lost.iter().map(|file| file.live_rows.map(u64::cast_signed)).collect();
    request.answer(&batch([("file", Arc::new(names)), ("rows", Arc::new(rows))])?)
}
