//! `VACUUM`: removes the files that no recent version of a table uses, and those of failed writes.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{Int64Array, StringArray};
use shoal_arrow::wall_clock;
use shoal_delta::{FormerName, Isolation, Leftover, Transaction, Trash};
use shoal_ports::StoredFile;
use shoal_sql::TableName;
use shoal_types::{Error, ErrorCode, JobPlan, Result};
use uuid::Uuid;

use super::request::{StatementRequest, batch};
use super::undrop::delete_expired;
use crate::catalog::scratch::scratch_root;
use crate::catalog::{CatalogEntry, CatalogTable};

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
    check_other_histories(request, &former_names).await?;
    log.forget_former_names().await?;
    list_files(request, &files)
}

/// Fails if a swap has left earlier versions in the history of another table. That may have been renamed or dropped.
async fn check_other_histories(request: &StatementRequest<'_>, former_names: &BTreeSet<FormerName>) -> Result<()> {
    let (mut marks, mut folders, catalog) = (BTreeSet::new(), BTreeSet::new(), request.catalog);
    for FormerName { folder, leftover } in former_names {
        if let Leftover::History(mark) = leftover {
            marks.insert(mark.clone());
            folders.insert(folder.clone());
        }
    }
    if marks.is_empty() {
        return Ok(());
    }
    let mut dropped = Vec::new();
    for folder in &folders {
        dropped.extend(catalog.stored_log(folder)?.dropped_tables().await?);
    }
    for schema in catalog.folders("").await? {
        let tables = catalog.entries_in(&schema).await?.into_iter();
        let tables = tables.filter(|(_, entry)| matches!(entry, CatalogEntry::Table(_)));
        folders.extend(tables.map(|(name, _)| format!("{schema}/{name}")));
        dropped.extend(Trash::new(Arc::clone(catalog.store()?), &schema).tables().await?);
    }
    let refuse = |holder: String, hint: String| {
        Err(Error::invalid(
            format!("{} is purged, but a rename has left earlier versions of it in {holder}", request.name),
            hint,
        ))
    };
    for folder in &folders {
        if catalog.stored_log(folder)?.history_mark().await?.is_some_and(|mark| marks.contains(&mark)) {
            let name = TableName::of_folder(folder);
            let hint = format!("say VACUUM {} PURGE too, which ends time travel in that table", name.as_sql());
            return refuse(format!("the history of {name}"), hint);
        }
    }
    for table in &dropped {
        if table.history_mark().await?.is_some_and(|mark| marks.contains(&mark)) {
            let name = TableName::of_folder(&table.folder);
            let remedy = match catalog.entry(&table.folder).await? {
                Some(_) => format!("rename the present {name} for a moment, and say"),
                None => "say".into(),
            };
            let hint = format!("{remedy} DROP TABLE {} PURGE, which ends UNDROP for that name", name.as_sql());
            return refuse(format!("the dropped table {name}"), hint);
        }
    }
    if !catalog.planning.caller().has_all_buckets() {
        return Err(Error::invalid(
            format!(
                "{} is purged, but it was swapped with a table that may still hold its earlier versions, and this key \
                 cannot search all buckets for that table",
                request.name
            ),
            "run the statement again with a key for all buckets",
        ));
    }
    Ok(())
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
