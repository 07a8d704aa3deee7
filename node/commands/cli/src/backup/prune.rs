//! Removes expired snapshots, the chunks that no other snapshot lists, and the temporary files of killed backups.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use shoal_types::ChunkId;

use super::JOBS;
use super::flag::{Activity, Flag};
use super::folder::{BackupFolder, WriteError, chunk_file};
use super::retention::{KeepReason, Retention, Selector};
use super::snapshot::{Snapshot, SnapshotName, chunks_of};
use crate::failure::Failure;
use crate::timestamps;

/// The number of files that are removed between two verifications of the flag.
const BATCH_FILES: usize = 256;

/// The result of a pruning.
#[derive(Debug)]
pub(crate) enum PruneOutcome {
    Pruned(PruneReport),
    /// Nothing was removed, because the backup with this flag file is running.
    BackupIsRunning(String),
}

/// What a pruning has removed, or would remove.
#[derive(Debug, Default, Serialize)]
pub(crate) struct PruneReport {
    /// All snapshots that the folder had, oldest first.
    pub(crate) snapshots: Vec<SnapshotVerdict>,
    #[serde(flatten)]
    pub(crate) totals: PruneTotals,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct PruneTotals {
    pub(crate) removed_snapshots: u64,
    pub(crate) removed_chunks: u64,
    pub(crate) removed_temporary_files: u64,
    /// The size of the chunks and the temporary files.
    pub(crate) freed_bytes: u64,
}

#[derive(Debug, Serialize)]
pub(crate) struct SnapshotVerdict {
    pub(crate) snapshot: String,
    #[serde(flatten)]
    pub(crate) name: SnapshotName,
    pub(crate) kept: bool,
    pub(crate) reasons: Vec<KeepReason>,
    /// Whether it omits no object and the folder has all of its chunks; `None` if it did not have to be read.
    pub(crate) complete: Option<bool>,
}

struct PrunePlan {
    report: PruneReport,
    /// The chunks and the temporary files to remove.
    unused_files: Vec<String>,
}

/// Prunes a backup unless another command is adding to it. It raises and lowers `flag`.
pub(crate) async fn prune(folder: &BackupFolder, retention: Retention, flag: &Flag) -> Result<PruneOutcome, Failure> {
    let outcome = match prune_under_flag(folder, retention, flag).await {
        Err(error) if error.is_disk_full() => prune_without_room_for_flag(folder, retention, flag).await,
        outcome => outcome,
    };
    flag.lower().await;
    outcome.map_err(|error| {
        error.into_failure("pruning needs room for one empty file; remove any other file from that disk, or keep less")
    })
}

/// Returns what [`prune`] would remove. It changes nothing.
pub(crate) async fn preview(folder: &BackupFolder, retention: Retention) -> Result<PruneOutcome, Failure> {
    match Activity::Saving.find_flags(folder).await?.running {
        Some(flag) => Ok(PruneOutcome::BackupIsRunning(flag)),
        None => Ok(PruneOutcome::Pruned(plan(folder, retention).await?.report)),
    }
}

async fn prune_under_flag(
    folder: &BackupFolder,
    retention: Retention,
    flag: &Flag,
) -> Result<PruneOutcome, WriteError> {
    let raised = flag.raise().await?;
    if let Some(flag) = Activity::Saving.clear_abandoned_flags(folder).await? {
        return Ok(PruneOutcome::BackupIsRunning(flag));
    }
    let PrunePlan { report, unused_files } = plan(folder, retention).await?;
    // Snapshots go first, so that an interruption leaves none without its chunks.
    remove_snapshots(folder, &report).await?;
    for batch in unused_files.chunks(BATCH_FILES) {
        raised.verify().await?;
        stream::iter(batch).map(|file| folder.remove(file)).buffer_unordered(JOBS).try_collect::<()>().await?;
    }
    Ok(PruneOutcome::Pruned(report))
}

/// Makes room for the flag by removing the expired snapshots. That is safe without it, as a backup needs only chunks.
async fn prune_without_room_for_flag(
    folder: &BackupFolder,
    retention: Retention,
    flag: &Flag,
) -> Result<PruneOutcome, WriteError> {
    if let Some(flag) = Activity::Saving.clear_abandoned_flags(folder).await? {
        return Ok(PruneOutcome::BackupIsRunning(flag));
    }
    let first = plan(folder, retention).await?.report;
    remove_snapshots(folder, &first).await?;
    let mut outcome = prune_under_flag(folder, retention, flag).await?;
    if let PruneOutcome::Pruned(report) = &mut outcome {
        report.totals.removed_snapshots += first.totals.removed_snapshots;
        report.snapshots.extend(first.snapshots.into_iter().filter(|verdict| !verdict.kept));
        report.snapshots.sort_by(|one, other| one.name.cmp(&other.name));
    }
    Ok(outcome)
}

async fn remove_snapshots(folder: &BackupFolder, report: &PruneReport) -> Result<(), Failure> {
    for verdict in report.snapshots.iter().filter(|verdict| !verdict.kept) {
        folder.remove(&verdict.name.file()).await?;
    }
    Ok(())
}

/// Decides what to remove. It holds one snapshot in memory at a time.
async fn plan(folder: &BackupFolder, retention: Retention) -> Result<PrunePlan, Failure> {
    let names = SnapshotName::all(folder).await?;
    if names.is_empty() {
        return Err(Failure::request(
            format!("'{folder}' has no snapshot, so nothing was removed"),
            "run shoal backup to finish the first one, or delete the folder",
        ));
    }
    let stored = folder.stored_files().await?;
    let mut unused: BTreeMap<ChunkId, u64> = stored.chunks.clone();
    let mut selector = Selector::new(retention, timestamps::now_ms());
    let mut snapshots = Vec::new();
    for name in names.into_iter().rev() {
        let (mut chunks, mut complete) = (BTreeMap::new(), None);
        if selector.may_keep(&name) {
            let snapshot = Snapshot::read(folder, &name).await?.ok_or_else(|| unreadable_snapshot(folder, &name))?;
            chunks = chunks_of(&snapshot.records)?;
            let has_chunks = chunks.iter().all(|(id, bytes)| stored.chunks.get(id) == Some(bytes));
            complete = Some(has_chunks && snapshot.lost.is_empty());
        }
        let reasons = selector.select(&name, complete == Some(true));
        let kept = !reasons.is_empty();
        if kept {
            chunks.keys().for_each(|id| _ = unused.remove(id));
        }
        snapshots.push(SnapshotVerdict { snapshot: name.to_string(), name, kept, reasons, complete });
    }
    snapshots.reverse();
    let totals = PruneTotals {
        removed_snapshots: snapshots.iter().filter(|verdict| !verdict.kept).count() as u64,
        removed_chunks: unused.len() as u64,
        removed_temporary_files: stored.temporary.len() as u64,
        freed_bytes: unused.values().chain(stored.temporary.values()).sum(),
    };
    let unused_files = stored.temporary.into_keys().chain(unused.into_keys().map(chunk_file)).collect();
    Ok(PrunePlan { report: PruneReport { snapshots, totals }, unused_files })
}

fn unreadable_snapshot(folder: &BackupFolder, name: &SnapshotName) -> Failure {
    Failure::request(
        format!("nothing was removed, because the snapshot '{folder}/{}' is damaged or unreadable", name.file()),
        "its chunks are unknown; try again if the cause is temporary, and otherwise remove that file",
    )
}

#[cfg(test)]
mod tests;
