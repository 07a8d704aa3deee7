//! `UNDROP TABLE` and `SHOW DROPPED TABLES`: the trash, in which dropped tables stay until they expire.

use std::cmp::Reverse;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, StringArray, TimestampMillisecondArray};
use shoal_delta::{DeltaLog, DropEnd, DroppedTable, Trash};
use shoal_ports::Planning;
use shoal_sql::{TableName, quoted_text};
use shoal_types::{Error, ErrorCode, JobPlan, Result};

use super::request::{StatementRequest, batch, rows_in};
use crate::catalog::CatalogEntry;
use crate::catalog::scratch::{delete_expired_scratch, is_in_scratch, scratch_root};
use crate::writer::{RowCounts, change_summary};

pub(super) async fn plan(request: &StatementRequest<'_>, id: Option<&str>) -> Result<JobPlan> {
    let (name, catalog) = (request.name, request.catalog);
    let log = catalog.log(&name.folder)?;
    let dropped = log.dropped_tables().await?.into_iter().find(|table| id.is_none_or(|id| table.id() == id));
    match (dropped, catalog.entry(&name.folder).await?) {
        (Some(dropped), None) => log.undrop(&dropped, &request.id).await?,
        (Some(dropped), Some(entry)) => return Err(name_is_taken(name, &entry, &dropped)),
        // An undrop that has begun is finished however late.
        (None, None) if log.finish_drop().await? == Some(DropEnd::Undropped) => {}
        (None, _) => {
            let id = id.map(|id| format!(" with the id {}", quoted_text(id))).unwrap_or_default();
            return Err(Error::not_found(
                format!("there is no dropped table {name}{id}; one that has expired or was purged cannot come back"),
                "see what can with: SHOW DROPPED TABLES",
            )
            .with_code(ErrorCode::UndefinedTable));
        }
    }
    catalog.forget(&name.folder);
    let snapshot = catalog.table(name).await?.snapshot;
    let counts = RowCounts { inserted: rows_in(&snapshot.files), ..RowCounts::default() };
    request.answer(&change_summary(&name.shown, Some(snapshot.version), counts)?)
}

fn name_is_taken(name: &TableName, by: &CatalogEntry, dropped: &DroppedTable) -> Error {
    let (sql, id) = (name.as_sql(), quoted_text(dropped.id()));
    Error::invalid(
        format!("the {} {name} has the name of the dropped table", by.kind()),
        format!("free the name first: DROP {} {sql}; UNDROP TABLE {sql} WITH ID {id}", by.keywords()),
    )
}

/// Lists the tables that can be undropped: by name, and the latest of each name first.
pub(super) async fn show(request: &StatementRequest<'_>) -> Result<JobPlan> {
    let (store, mut folders) = (request.catalog.store()?, vec![request.name.folder.clone()]);
    match request.name.folder.as_str() {
        "" => folders.extend(request.catalog.folders("").await?),
        folder => request.catalog.planning.caller().check_read(folder)?,
    }
    let mut tables = Vec::new();
    for folder in folders {
        tables.extend(Trash::new(Arc::clone(store), &folder).tables().await?);
    }
    tables.sort_by_key(|table| (table.folder.clone(), Reverse(table.dropped_ms)));
    let numbers = |of: fn(&DroppedTable) -> u64| tables.iter().map(move |table| of(table).cast_signed());
    let counts = |of| Arc::new(Int64Array::from_iter_values(numbers(of))) as ArrayRef;
    let times = |of| {
        Arc::new(TimestampMillisecondArray::from_iter_values(numbers(of)).with_timezone(shoal_optimizer::UTC))
            as ArrayRef
    };
    let names = tables.iter().map(|table| TableName::of_folder(&table.folder).shown);
    request.answer(&batch([
        ("name", Arc::new(StringArray::from_iter_values(names))),
        ("dropped", times(|table| table.dropped_ms)),
        ("expires", times(|table| table.expires_ms)),
        ("files", counts(|table| table.files)),
        ("bytes", counts(|table| table.bytes)),
        ("id", Arc::new(StringArray::from_iter_values(tables.iter().map(DroppedTable::id)))),
    ])?)
}

/// Deletes the expired tables in and beside a folder. The statement that does it succeeds either way.
pub(super) async fn delete_expired(log: &DeltaLog) {
    for (trash, _) in log.trashes() {
        if let Err(error) = trash.delete_expired().await {
            tracing::warn!(%error, beside = log.folder(), "cannot delete the dropped tables that have expired");
        }
    }
}

/// Like [`delete_expired`], for the mesh's own round. It fails if a table stays.
pub(crate) async fn purge_expired(table: &str, planning: &Arc<dyn Planning>) -> Result<()> {
    let Some(store) = planning.table_store() else { return Ok(()) };
    if is_in_scratch(table) {
        return delete_expired_scratch(&store, &scratch_root(table, &planning.caller())).await;
    }
    let log = DeltaLog::new(store, table);
    for (trash, _) in log.trashes() {
        trash.delete_expired().await?;
    }
    Ok(())
}
