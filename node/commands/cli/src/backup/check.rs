//! Reads a backup through. It needs no mesh, and changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use shoal_types::ChunkId;

use super::JOBS;
use super::folder::{BackupFolder, chunk_file};
use super::snapshot::{Snapshot, SnapshotName, chunks_of};
use crate::failure::Failure;
use crate::interrupt::say;
use crate::{stdout, transfer, units};

/// The names that are printed for people.
const SHOWN_MAX: usize = 20;

#[derive(Debug, Default, Serialize)]
struct CheckReport {
    snapshots: u64,
    chunks: u64,
    bytes: u64,
    /// The files that are missing, damaged or unreadable.
    bad_files: BTreeSet<String>,
    /// What cannot be restored from some snapshot.
    affected: BTreeSet<String>,
}

/// Checks these snapshots and each of their chunks, and prints what it finds. Damage gives the exit code 4.
pub(crate) async fn check(folder: &BackupFolder, names: &[SnapshotName], json: bool) -> Result<(), Failure> {
    let (mut report, mut chunks) =
        (CheckReport { snapshots: names.len() as u64, ..Default::default() }, BTreeMap::new());
    for name in names {
        match Snapshot::read(folder, name).await? {
            Some(snapshot) => {
                chunks.extend(chunks_of(&snapshot.records)?);
                report.affected.extend(snapshot.lost);
            }
            None => _ = report.bad_files.insert(name.file()),
        }
    }
    (report.chunks, report.bytes) = (chunks.len() as u64, chunks.values().sum());
    let progress = transfer::progress(Some(report.bytes)).with_message("reading");
    let reads = stream::iter(&chunks).map(async |(id, bytes)| {
        let is_whole = folder.read_chunk(*id).await?.is_some();
        progress.inc(*bytes);
        Ok::<_, Failure>((!is_whole).then_some(*id))
    });
    let bad: BTreeSet<ChunkId> = reads.buffer_unordered(JOBS).try_filter_map(async |bad| Ok(bad)).try_collect().await?;
    progress.finish_and_clear();
    for name in names.iter().filter(|_| !bad.is_empty()) {
        for record in Snapshot::read(folder, name).await?.unwrap_or_default().records {
            if record.chunks()?.iter().any(|chunk| bad.contains(&chunk.id)) {
                report.affected.insert(record.key.to_string());
            }
        }
    }
    report.bad_files.extend(bad.into_iter().map(chunk_file));
    if json {
        stdout::json(&report)?
    } else {
        print(folder, &report)?
    }
    if report.bad_files.is_empty() && report.affected.is_empty() { Ok(()) } else { Err(Failure::copies()) }
}

fn print(folder: &BackupFolder, report: &CheckReport) -> Result<(), Failure> {
    let CheckReport { snapshots, chunks, bytes, bad_files, affected } = report;
    let (snapshots, chunks) =
        (units::counted(*snapshots, "snapshot", "snapshots"), units::counted(*chunks, "chunk", "chunks"));
    let verdict = if bad_files.is_empty() && affected.is_empty() { "whole" } else { "not whole" };
    stdout::line(format_args!("read {snapshots} and {chunks}, {}: the backup is {verdict}", units::bytes(*bytes)))?;
    for file in bad_files.iter().take(SHOWN_MAX) {
        stdout::line(format_args!("missing or damaged: {folder}/{file}"))?;
    }
    for name in affected.iter().take(SHOWN_MAX) {
        stdout::line(format_args!("cannot be restored: {name}"))?;
    }
    if bad_files.len().max(affected.len()) > SHOWN_MAX {
        say("there are more; --json names all");
    }
    if !bad_files.is_empty() {
        say("hint: if those files cannot be recovered, remove them and back up again to copy what the mesh still has");
    }
    Ok(())
}
