mod prune_report;

use clap::Args;
use serde::Serialize;
use shoal_gateway::Client;

use crate::backup::check::check;
use crate::backup::flag::{Activity, Flag};
use crate::backup::folder::{BackupFolder, WriteError};
use crate::backup::prune::{PruneOutcome, PruneReport, PruneTotals, preview, prune};
use crate::backup::retention::Retention;
use crate::backup::save::{SaveReport, save};
use crate::backup::snapshot::SnapshotName;
use crate::failure::Failure;
use crate::interrupt::{interruptible, say};
use crate::target::Target;
use crate::{stdout, transfer, units};

/// Save all that the mesh holds to a folder or a URL, while it runs.
///
/// Each run adds a snapshot, and copies only the chunks that the folder lacks. It keeps objects with their old
/// versions, tables with their history, streams with their state, and settings. Each table is saved at one version.
/// It takes an admin's rights. A URL is reached from here, with your credentials.
///
/// Old snapshots are removed only if a --keep option is given: after the backup, or without one if you add --prune.
/// A snapshot stays if any of these options keeps it. The newest complete snapshot of each mesh always stays.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal backup /backup/shoal
  shoal backup s3://vault/shoal --keep 30      each night; removes what only older snapshots need
  shoal backup /backup/shoal --keep-daily 7 --keep-weekly 4 --keep-monthly 12
  shoal backup /backup/shoal --prune --keep 7 --dry-run      shows what would be removed
  shoal backup /backup/shoal --prune --keep 7      saves nothing; needs no mesh, and works on a full disk
  shoal backup /backup/shoal --check           reads it through; needs no mesh
  shoal restore /backup/shoal                  into a new mesh

Exit code 4 means that the backup is damaged, or lacks objects that the mesh has lost.")]
pub struct BackupArgs {
    /// A new folder or one of earlier backups: a path, or a URL with s3://, az://, gs:// or hdfs://.
    #[arg(value_name = "FOLDER")]
    folder: String,

    /// Also save keys and credentials, with their secrets unencrypted. Only on a peer's machine.
    #[arg(long)]
    keys: bool,

    #[command(flatten)]
    retention: Retention,

    /// Save nothing: remove the snapshots that the --keep options do not keep, and all unused files.
    #[arg(long, conflicts_with_all = ["keys", "new_mesh"])]
    prune: bool,

    /// With --prune: only show what would be removed.
    #[arg(long, requires = "prune", conflicts_with_all = ["keys", "new_mesh", "check"])]
    dry_run: bool,

    /// Add to the backups of another mesh, as after a restore.
    #[arg(long)]
    new_mesh: bool,

    /// Save nothing: read all snapshots and chunks of the folder, and check them.
    #[arg(long, conflicts_with_all = ["keys", "keep", "keep_daily", "keep_weekly", "keep_monthly", "prune", "new_mesh"])]
    check: bool,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

#[derive(Serialize)]
struct BackupReport {
    #[serde(flatten)]
    saved: SaveReport,
    #[serde(flatten)]
    pruned: PruneTotals,
}

impl BackupArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let folder = BackupFolder::at(&self.folder)?;
        if self.check {
            folder.require_backup().await?;
            SnapshotName::choose(&folder, None).await?;
            return check(&folder, &SnapshotName::all(&folder).await?, self.json).await;
        }
        if self.prune {
            return self.prune_only(&folder).await;
        }
        let (saving, pruning) = (Flag::new(&folder, Activity::Saving), Flag::new(&folder, Activity::Pruning));
        let clean_up = async || {
            saving.lower().await;
            pruning.lower().await;
            say("hint: what was copied stays; run the same again to go on");
        };
        let report = interruptible(self.back_up(&folder, &saving, &pruning), clean_up).await?;
        if self.json {
            stdout::json(&report)?
        } else {
            print(&report)?
        }
        if report.saved.lost.is_empty() {
            return Ok(());
        }
        for name in &report.saved.lost {
            say(format!("error: the snapshot lacks '{name}': no reachable peer has all of its chunks"));
        }
        say("hint: see why with: shoal health. No earlier snapshot was removed");
        Err(Failure::copies())
    }

    async fn back_up(&self, folder: &BackupFolder, saving: &Flag, pruning: &Flag) -> Result<BackupReport, Failure> {
        let client = self.target.client()?;
        let no_mesh = || Failure::mesh("the peer is in no mesh yet", "see why with: shoal status");
        let mesh = client.status().await?.mesh.ok_or_else(no_mesh)?;
        // A caller without the rights is refused before there is a folder.
        client.backup_page(&shoal_types::RegisterSpan::all(shoal_types::RegisterKind::Bucket), None, self.keys).await?;
        folder.create().await.map_err(|error| error.into_failure("free some space on that disk, or name another"))?;
        if SnapshotName::all(folder).await?.last().is_some_and(|last| last.mesh != mesh) && !self.new_mesh {
            return Err(Failure::request(
                format!("'{folder}' has the backups of another mesh"),
                "name another folder; if this mesh was restored from it and takes its place, add --new-mesh",
            ));
        }
        let saved = self.save_under_flag(&client, folder, saving, mesh).await;
        saving.lower().await;
        let saved = saved.map_err(|error| error.into_failure(self.full_disk_hint()))?;
        let mut pruned = PruneReport::default();
        if self.retention.is_set() && saved.lost.is_empty() {
            match prune(folder, self.retention, pruning).await? {
                PruneOutcome::Pruned(report) => pruned = report,
                PruneOutcome::BackupIsRunning(flag) => {
                    say("warning: nothing was removed, since another backup to this folder is running");
                    say(format!("hint: if none is, remove the file {flag}"));
                }
            }
        }
        prune_report::explain_exceptions(folder, &pruned);
        Ok(BackupReport { saved, pruned: pruned.totals })
    }

    async fn save_under_flag(
        &self,
        client: &Client,
        folder: &BackupFolder,
        flag: &Flag,
        mesh: String,
    ) -> Result<SaveReport, WriteError> {
        let raised = flag.raise().await?;
        if let Some(flag) = Activity::Pruning.clear_abandoned_flags(folder).await? {
            let what = format!("another command is removing old snapshots from '{folder}'");
            return Err(Failure::request(what, format!("try again later; if none is, remove the file {flag}")).into());
        }
        let progress = transfer::progress(None);
        let saved = save(client, folder, &raised, mesh, self.keys, &progress).await;
        progress.finish_and_clear();
        saved
    }

    async fn prune_only(&self, folder: &BackupFolder) -> Result<(), Failure> {
        folder.require_backup().await?;
        let outcome = if self.dry_run {
            preview(folder, self.retention).await?
        } else {
            let flag = Flag::new(folder, Activity::Pruning);
            interruptible(prune(folder, self.retention, &flag), async || flag.lower().await).await?
        };
        match outcome {
            PruneOutcome::Pruned(report) => {
                prune_report::print(&report, self.dry_run, self.json)?;
                prune_report::explain_exceptions(folder, &report);
                Ok(())
            }
            PruneOutcome::BackupIsRunning(flag) => Err(Failure::request(
                format!("nothing was removed, because a backup to '{folder}' is running"),
                format!("try again when it has finished; if none is running, remove the file {flag}"),
            )),
        }
    }

    /// Suggests a command that removes only what the user's own retention options allow.
    fn full_disk_hint(&self) -> String {
        let command = format!("shoal backup {} --prune", shell_word(&self.folder));
        if self.retention.is_set() {
            format!("make room with: {command} {}; keep fewer snapshots if that is not enough", self.retention)
        } else {
            format!("see what removing old snapshots would free with: {command} --keep 7 --dry-run")
        }
    }
}

/// Quotes a path for a shell, if it needs that.
fn shell_word(path: &str) -> String {
    let is_plain = path.chars().all(|letter| letter.is_alphanumeric() || "/._-:".contains(letter));
    if is_plain { path.to_owned() } else { format!("'{}'", path.replace('\'', r"'\''")) }
}

fn print(BackupReport { saved, pruned }: &BackupReport) -> Result<(), Failure> {
    stdout::line(format_args!("saved {}: {}", saved.snapshot, saved.contents))?;
    let chunks = units::counted(saved.copied_chunks, "new chunk", "new chunks");
    stdout::line(format_args!("copied {chunks}, {}", units::bytes(saved.copied_bytes)))?;
    if pruned.removed_snapshots > 0 || pruned.freed_bytes > 0 {
        let snapshots = units::counted(pruned.removed_snapshots, "snapshot", "snapshots");
        stdout::line(format_args!("removed {snapshots}, {}", units::bytes(pruned.freed_bytes)))?;
    }
    Ok(())
}
