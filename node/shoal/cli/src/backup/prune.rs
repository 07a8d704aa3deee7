//! Removes old snapshots, and the chunks that only they list.
//!
//! A running backup relies on chunks that no snapshot lists yet. So each command first writes a flag, and then looks
//! for those of others: of a backup and a pruning, at least one sees the other and gives way.

use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;

use super::JOBS;
use super::folder::{BackupFolder, chunk_file};
use super::snapshot::{Snapshot, SnapshotName, chunks_of};
use crate::failure::Failure;
use crate::interrupt::say;
use crate::timestamps;

const FLAGS: &str = "running";

/// What a command is doing to the chunks of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    Saving,
    Pruning,
}

/// The file that tells other commands of an activity.
pub(crate) struct Flag(String);

/// What a pruning has removed.
#[derive(Debug, Default, Serialize)]
pub(crate) struct PruneReport {
    pub(crate) removed_snapshots: u64,
    pub(crate) freed_bytes: u64,
}

impl Activity {
    const fn word(self) -> &'static str {
        match self {
            Self::Saving => "saving",
            Self::Pruning => "pruning",
        }
    }

    /// An older flag is that of a command which was killed.
    const fn lifetime_ms(self) -> u64 {
        match self {
            Self::Saving => 7 * 86_400_000,
            Self::Pruning => 6 * 3_600_000,
        }
    }

    /// The file of a command that is doing this, if there is one.
    pub(crate) async fn running(self, folder: &BackupFolder) -> Result<Option<String>, Failure> {
        for flag in folder.list(FLAGS).await?.into_keys() {
            let mut parts = flag.split('-');
            let since_ms = parts.next().filter(|word| *word == self.word()).and(parts.next());
            let Some(since_ms) = since_ms.and_then(|ms| ms.parse::<u64>().ok()) else { continue };
            if timestamps::now_ms().saturating_sub(since_ms) < self.lifetime_ms() {
                return Ok(Some(format!("{folder}/{FLAGS}/{flag}")));
            }
            folder.remove(&format!("{FLAGS}/{flag}")).await?;
        }
        Ok(None)
    }
}

impl Flag {
    pub(crate) fn new(activity: Activity) -> Self {
        Self(format!("{FLAGS}/{}-{}-{:08x}", activity.word(), timestamps::now_ms(), rand::random::<u32>()))
    }

    /// Has the flag stand while `work` runs.
    pub(crate) async fn during<T>(
        &self,
        folder: &BackupFolder,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        folder.write(&self.0, "A command of shoal is at work here.\n".into()).await?;
        let outcome = work.await;
        self.lower(folder).await;
        outcome
    }

    /// A flag that cannot be removed expires.
    pub(crate) async fn lower(&self, folder: &BackupFolder) {
        let _ = folder.remove(&self.0).await;
    }
}

/// Keeps the last `keep` snapshots. The caller has raised the flag.
pub(crate) async fn prune(folder: &BackupFolder, keep: usize) -> Result<PruneReport, Failure> {
    if let Some(flag) = Activity::Saving.running(folder).await? {
        say("warning: nothing was removed, since another backup to this folder is running");
        say(format!("hint: if none is, remove the file {flag}"));
        return Ok(PruneReport::default());
    }
    let (mut old, mut unlisted) = (SnapshotName::all(folder).await?, folder.chunks().await?);
    for kept in old.split_off(old.len().saturating_sub(keep)) {
        chunks_of(&Snapshot::require(folder, &kept).await?.records)?.keys().for_each(|id| _ = unlisted.remove(id));
    }
    for name in &old {
        folder.remove(&name.file()).await?;
    }
    let removals = stream::iter(unlisted.keys()).map(async |id| folder.remove(&chunk_file(*id)).await);
    removals.buffer_unordered(JOBS).try_collect::<()>().await?;
    Ok(PruneReport { removed_snapshots: old.len() as u64, freed_bytes: unlisted.values().sum() })
}
