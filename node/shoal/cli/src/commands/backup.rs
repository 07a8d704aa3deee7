use std::num::NonZeroUsize;

use clap::Args;
use serde::Serialize;

use crate::backup::check::check;
use crate::backup::folder::BackupFolder;
use crate::backup::prune::{Activity, Flag, PruneReport, prune};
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
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal backup /backup/shoal
  shoal backup s3://vault/shoal --keep 30      each night; removes what only older snapshots need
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

    /// Afterwards keep only the last N snapshots. By default none is removed.
    #[arg(long, value_name = "N")]
    keep: Option<NonZeroUsize>,

    /// Add to the backups of another mesh, as after a restore.
    #[arg(long)]
    new_mesh: bool,

    /// Save nothing: read all snapshots and chunks of the folder, and check them.
    #[arg(long, conflicts_with_all = ["keys", "keep", "new_mesh"])]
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
    pruned: PruneReport,
}

impl BackupArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let folder = BackupFolder::at(&self.folder)?;
        if self.check {
            folder.require_backup().await?;
            SnapshotName::choose(&folder, None).await?;
            return check(&folder, &SnapshotName::all(&folder).await?, self.json).await;
        }
        let (saving, pruning) = (Flag::new(Activity::Saving), Flag::new(Activity::Pruning));
        let clean_up = async || {
            saving.lower(&folder).await;
            pruning.lower(&folder).await;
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
        folder.create().await?;
        if SnapshotName::all(folder).await?.last().is_some_and(|last| last.mesh != mesh) && !self.new_mesh {
            return Err(Failure::request(
                format!("'{folder}' has the backups of another mesh"),
                "name another folder; if this mesh was restored from it and takes its place, add --new-mesh",
            ));
        }
        let progress = transfer::progress(None);
        let saved = saving.during(folder, async {
            if let Some(flag) = Activity::Pruning.running(folder).await? {
                let what = format!("another command is removing old snapshots from '{folder}'");
                return Err(Failure::request(what, format!("try again later; if none is, remove the file {flag}")));
            }
            save(&client, folder, mesh, self.keys, &progress).await
        });
        let saved = saved.await;
        progress.finish_and_clear();
        let saved = saved?;
        let pruned = match self.keep.filter(|_| saved.lost.is_empty()) {
            Some(keep) => pruning.during(folder, prune(folder, keep.get())).await?,
            None => PruneReport::default(),
        };
        Ok(BackupReport { saved, pruned })
    }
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
