//! Keeps a table small before a write: compacts it, and deletes replaced files and old log entries.
//!
//! It runs with the writer's rights and wherever the table lies, so no peer has to search for tables. Each task does
//! a bounded amount of work, and its failure does not fail the write. See `docs/design/upkeep.md`.

use std::time::{Duration, Instant};

use shoal_arrow::wall_clock;
use shoal_delta::{DeltaLog, Snapshot, Upkeep};
use shoal_sql::TableName;
use shoal_tables::spelling::needs_conversion;
use shoal_types::{QuerySource, Result};

use super::optimize::{GATHERED_BYTES_MAX, ROUND_FILES_MAX, run_round};
use super::request::StatementRequest;
use crate::catalog::{Catalog, CatalogEntry, CatalogTable};
use crate::state::upkeep_times::Task;

/// The time between two vacuums, and between two cleanups of the log, unless their retention is shorter.
const VACUUM_EVERY_MS: u64 = 3_600_000;
const LOG_CLEANUP_EVERY_MS: u64 = 600_000;

/// A cleanup begins no further round after this time, since a write waits.
const LOG_CLEANUP_TIME_MAX: Duration = Duration::from_secs(1);

/// The pause after a compaction that has failed.
const COMPACTION_PAUSE_MS: u64 = 600_000;

/// The files that are deleted before one write.
const VACUUMED_FILES_MAX: usize = 5_000;

/// The statement of a compaction. Its query reads the chosen files, whatever table it names.
const COMPACTION: &str = "OPTIMIZE small.files";

/// Who is about to write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Writer {
    Statement,
    Sink,
}

/// Does what is due for the table in `name`, if there is one.
///
/// The table may have a new version afterwards, so the statement must not have read it yet.
pub(super) async fn keep_table(
    catalog: &Catalog<'_>,
    name: &TableName,
    writer: Writer,
    task_memory_bytes: u64,
) -> Result<()> {
    if catalog.is_private(&name.folder) {
        return Ok(());
    }
    let vacuums = catalog.planning.has_auto_vacuum() && !shoal_types::is_remote_url(&name.folder);
    // A repeated statement is about to search the log for its own commit.
    if catalog.planning.is_repeated() || catalog.planning.caller().check_write(&name.folder).is_err() {
        return Ok(());
    }
    let Some(CatalogEntry::Table(table)) = catalog.entry(&name.folder).await? else { return Ok(()) };
    // Compaction would write typed values into the text columns that await their conversion.
    if !needs_conversion(&*table.snapshot.metadata.schema()?).is_empty() {
        return Ok(());
    }
    let mut upkeep = table.snapshot.metadata.upkeep(writer == Writer::Sink);
    if vacuums {
        upkeep.file_retention_ms = table.snapshot.metadata.auto_vacuum_retention_ms();
    }
    if upkeep == Upkeep::default() || table.snapshot.check_writable(false).is_err() {
        return Ok(());
    }
    let (times, now_ms) = (&catalog.planner.upkeep_times, wall_clock::now_ms().unsigned_abs());
    let has_failed = |at_ms: u64| now_ms.abs_diff(at_ms) < COMPACTION_PAUSE_MS;
    if upkeep.compacts
        && !times.get(&table.snapshot, Task::Compaction).is_some_and(has_failed)
        && let Err(error) = compact(catalog, name, &table, task_memory_bytes, now_ms).await
    {
        tracing::warn!(%error, table = %name, "cannot compact a table");
        times.set(&table.snapshot, Task::Compaction, now_ms);
    }

    let Some(CatalogEntry::Table(CatalogTable { snapshot, .. })) = catalog.entry(&name.folder).await? else {
        return Ok(());
    };
    let Some(store) = catalog.planning.cleanup_store() else { return Ok(()) };
    let log = DeltaLog::new(store, &name.folder);
    let now_ms = wall_clock::expiry_ms();
    // The vacuum comes first, since old entries tell it when files were removed.
    for (task, retain_ms, every_ms) in [
        (Task::Vacuum, upkeep.file_retention_ms, VACUUM_EVERY_MS.min(upkeep.vacuum_pause_ms_max())),
        (Task::LogCleanup, upkeep.log_retention_ms, LOG_CLEANUP_EVERY_MS),
    ] {
        let Some(retain_ms) = retain_ms else { continue };
        // The version before the compaction tells when the table was last written.
        let Some(last_ms) = times.claim(&table.snapshot, task, every_ms.min(retain_ms), now_ms) else { continue };
        let is_done = match task {
            Task::Vacuum => vacuum(&log, &snapshot, retain_ms, last_ms, now_ms).await,
            Task::LogCleanup | Task::Compaction => clean_log(&log, &snapshot, now_ms.saturating_sub(retain_ms)).await,
        };
        match is_done {
            Ok(true) => {}
            // The next write goes on.
            Ok(false) => times.set(&snapshot, task, 0),
            Err(error) => tracing::warn!(%error, table = %name, ?task, "cannot delete what a table no longer needs"),
        }
    }
    Ok(())
}

async fn compact(
    catalog: &Catalog<'_>,
    name: &TableName,
    table: &CatalogTable,
    task_memory_bytes: u64,
    now_ms: u64,
) -> Result<()> {
    let (mut files, mut bytes) = (table.snapshot.files_due_for_compaction(now_ms.cast_signed()), 0);
    files.truncate(ROUND_FILES_MAX);
    files.retain(|file| {
        bytes += file.bytes;
        bytes <= GATHERED_BYTES_MAX
    });
    let (source, id) = (&QuerySource::sql(COMPACTION), String::new());
    let request = StatementRequest { catalog, source, text: COMPACTION, name, task_memory_bytes, id, progress: None };
    run_round(&request, table, files, &[]).await
}

/// Returns whether nothing is left to delete.
async fn vacuum(log: &DeltaLog, snapshot: &Snapshot, retain_ms: u64, last_ms: u64, now_ms: u64) -> Result<bool> {
    let files = log.expired_files(snapshot, retain_ms, last_ms, now_ms).await?;
    log.vacuum(snapshot, &files[..files.len().min(VACUUMED_FILES_MAX)]).await?;
    Ok(files.len() <= VACUUMED_FILES_MAX)
}

/// Returns whether nothing is left to delete.
async fn clean_log(log: &DeltaLog, snapshot: &Snapshot, since_ms: u64) -> Result<bool> {
    let began = Instant::now();
    loop {
        let is_done = log.clean_log(snapshot, since_ms.cast_signed()).await?;
        if is_done || began.elapsed() >= LOG_CLEANUP_TIME_MAX {
            return Ok(is_done);
        }
    }
}
