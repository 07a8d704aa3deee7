//! Prints the result of a pruning.

use serde::Serialize;

use crate::backup::folder::BackupFolder;
use crate::backup::prune::{PruneReport, PruneTotals, SnapshotVerdict};
use crate::backup::retention::KeepReason;
use crate::failure::Failure;
use crate::interrupt::say;
use crate::{stdout, units};

#[derive(Serialize)]
struct JsonReport<'a> {
    dry_run: bool,
    #[serde(flatten)]
    report: &'a PruneReport,
}

/// Prints the verdict on each snapshot, and the totals.
pub(super) fn print(report: &PruneReport, dry_run: bool, json: bool) -> Result<(), Failure> {
    if json {
        return stdout::json(&JsonReport { dry_run, report });
    }
    stdout::table(&["SNAPSHOT", "ACTION", "REASON"], &report.snapshots.iter().map(row).collect::<Vec<_>>())?;
    let PruneTotals { removed_snapshots, removed_chunks, removed_temporary_files, freed_bytes } = report.totals;
    stdout::line(format_args!(
        "{} {}, {} and {}, {}",
        if dry_run { "would remove" } else { "removed" },
        units::counted(removed_snapshots, "snapshot", "snapshots"),
        units::counted(removed_chunks, "chunk", "chunks"),
        units::counted(removed_temporary_files, "temporary file", "temporary files"),
        units::bytes(freed_bytes),
    ))
}

/// Explains the snapshots that are kept although no option asks for them, and that will not expire by themselves.
pub(super) fn explain_exceptions(folder: &BackupFolder, report: &PruneReport) {
    let Some(newest) = report.snapshots.last() else { return };
    for SnapshotVerdict { name, reasons, .. } in &report.snapshots {
        let is_last_of_mesh = matches!(reasons[..], [KeepReason::NewestOfMesh | KeepReason::NewestCompleteOfMesh]);
        if is_last_of_mesh && name.mesh != newest.name.mesh {
            say(format!("the snapshot {name} is kept as the last backup of another mesh"));
            say(format!("hint: if you no longer need it, remove the file {folder}/{} and prune again", name.file()));
        }
    }
    if newest.reasons.contains(&KeepReason::FutureDate) {
        say("warning: snapshots that are dated in the future cannot be assigned to a day, so all of them are kept");
        say("hint: check this machine's clock; if it is right, prune with --keep alone, or back up to a new folder");
    }
}

fn row(verdict: &SnapshotVerdict) -> Vec<String> {
    let mut reasons = verdict.reasons.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    if verdict.complete == Some(false) {
        reasons.push_str(" (incomplete)");
    }
    vec![verdict.snapshot.clone(), if verdict.kept { "keep" } else { "remove" }.into(), reasons.trim_start().into()]
}
