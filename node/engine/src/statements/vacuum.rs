//! `VACUUM`: removes the files that no recent version of a table uses, and those of failed writes.

use std::sync::Arc;

use arrow::array::{Int64Array, StringArray};
use shoal_arrow::wall_clock;
use shoal_delta::{FormerName, Isolation, Leftover, Transaction};
use shoal_ports::StoredFile;
use shoal_sql::TableName;
use shoal_types::{Error, ErrorCode, JobPlan, Result};
use uuid::Uuid;

use super::request::{StatementRequest, batch};
use super::undrop::delete_expired;
use crate::catalog::scratch::scratch_root;
use crate::catalog::{Catalog, CatalogEntry, CatalogTable};

pub(super) async fn plan(
    request: &StatementRequest<'_>,
    retain_ms: Option<u64>,
    is_forced: bool,
    is_dry_run: bool,
) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let name = request.name.as_sql();
    let of_table = table.snapshot.metadata.file_retention_ms().map_err(|error| {
        Error::invalid(error.to_string(), format!("name a retention: VACUUM {name} RETAIN 168 HOURS FORCE"))
    });
    let retain_ms = match retain_ms {
        None => of_table?,
        Some(asked_ms) if is_forced || is_dry_run => asked_ms,
        Some(asked_ms) => match of_table? {
            least_ms if asked_ms >= least_ms => asked_ms,
            least_ms => {
                return Err(Error::invalid(
                    format!(
                        "{} keeps removed files for {} hours; \
                         a shorter retention can delete the files of a write under way",
                        request.name,
                        hours(least_ms)
                    ),
                    format!(
                        "if nothing else uses the table now, say VACUUM {name} RETAIN {} HOURS FORCE",
                        hours(asked_ms)
                    ),
                )
                .with_code(ErrorCode::ShortRetention));
            }
        },
    };
    let now_ms = wall_clock::expiry_ms();
    let mut files = table.log.unreferenced_files(&table.snapshot, retain_ms, now_ms).await?;
    if !is_dry_run {
        files = table.log.vacuum(&table.snapshot, &files).await?;
        delete_expired(&table.log).await;
    }
    list_files(request, &files)
}

/// `VACUUM … PURGE`: leaves nothing of the table but its present rows.
pub(super) async fn purge(request: &StatementRequest<'_>) -> Result<JobPlan> {
    let CatalogTable { log, snapshot } = request.catalog.table(request.name).await?;
    snapshot.check_writable(false)?;
    log.check_purgeable(&snapshot)?;
    let former_names = log.purge_former_names().await?;
    let files = log.unreferenced_files(&snapshot, 0, wall_clock::expiry_ms()).await?;
    // Some may belong to writes under way. A change of metadata conflicts with all of those, so none commits without
    // its files. It must follow this listing, so it does not share an id with an earlier plan of the statement.
    let mut fence =
        Transaction::new(Uuid::new_v4().to_string(), "VACUUM PURGE", Some(&snapshot), Isolation::Rearranges);
    fence.metadata = Some(snapshot.metadata.clone());
    let version = request.commit(&log, &fence, &[]).await?;
    let files = log.vacuum(&snapshot, &files).await?;
    log.purge_before(version).await?;
    // Transactions have written statistics to their hidden folders.
    let scratch = scratch_root(log.folder(), &request.catalog.planning.caller());
    request.catalog.store()?.purge(&scratch, |_| true).await?;
    for FormerName { folder, leftover } in &former_names {
        if let Leftover::History(mark) = leftover
            && let Some(holder) = find_history(request.catalog, folder, mark).await?
        {
            return Err(Error::invalid(
                format!(
                    "{} is purged, but a rename has left its earlier versions in the history of {holder}",
                    request.name
                ),
                format!("say VACUUM {} PURGE too, which ends time travel in that table", holder.as_sql()),
            ));
        }
    }
    log.forget_former_names().await?;
    list_files(request, &files)
}

/// Returns the table whose history has this mark. It was in `folder`, and may have been renamed since.
async fn find_history(catalog: &Catalog<'_>, folder: &str, mark: &str) -> Result<Option<TableName>> {
    let mut candidates = vec![folder.to_owned()];
    for schema in catalog.folders("").await? {
        let tables = catalog.entries_in(&schema).await?.into_iter();
        let tables = tables.filter(|(_, entry)| matches!(entry, CatalogEntry::Table(_)));
        candidates.extend(tables.map(|(name, _)| format!("{schema}/{name}")));
    }
    for candidate in candidates {
        if catalog.stored_log(&candidate)?.history_mark().await?.as_deref() == Some(mark) {
            return Ok(Some(TableName::of_folder(&candidate)));
        }
    }
    Ok(None)
}

fn list_files(request: &StatementRequest<'_>, files: &[StoredFile]) -> Result<JobPlan> {
    let names = StringArray::from_iter_values(files.iter().map(|file| &file.file.name));
    let bytes = Int64Array::from_iter_values(files.iter().map(|file| file.bytes.cast_signed()));
    request.answer(&batch([("file", Arc::new(names)), ("bytes", Arc::new(bytes))])?)
}

/// Rounds up to thousandths of an hour.
fn hours(ms: u64) -> f64 {
    ms.div_ceil(3_600) as f64 / 1_000.0
}
