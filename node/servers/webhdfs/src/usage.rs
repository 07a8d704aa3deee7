//! The space that a folder takes, and that the mesh has.

use futures::TryStreamExt;
use serde_json::{Value, json};
use shoal_runtime::{CheckupUpdate, Peer};
use shoal_types::{Error, Result};

use crate::exception::Exception;
use crate::file_system::{FileSystem, PathEntry};
use crate::path::Path;

/// Hadoop's number for no quota.
const NO_QUOTA: i64 = -1;

#[derive(Default)]
struct Usage {
    files: u64,
    folders: u64,
    bytes: u64,
    /// The bytes of all copies.
    stored_bytes: u64,
}

impl FileSystem {
    /// The fields of both a `ContentSummary` and a `QuotaUsage`. Costs a listing of all that is below the path.
    pub(crate) async fn usage(&self, path: &Path) -> Result<Value, Exception> {
        let mut usage = Usage::default();
        match self.require(path).await? {
            PathEntry::File(file) => usage.add_file(file.manifest.bytes, self.replication(path).await?),
            PathEntry::Folder if path.depth() > 0 => self.add_folder(path, &mut usage).await?,
            PathEntry::Folder => {
                usage.folders += 1;
                for (bucket, _) in self.peer.all_buckets().await? {
                    self.add_folder(&path.join(bucket.as_str())?, &mut usage).await?;
                }
            }
        }
        Ok(json!({
            "length": usage.bytes,
            "fileCount": usage.files,
            "directoryCount": usage.folders,
            "fileAndDirectoryCount": usage.files + usage.folders,
            "spaceConsumed": usage.stored_bytes,
            "quota": NO_QUOTA,
            "spaceQuota": NO_QUOTA,
        }))
    }

    async fn add_folder(&self, folder: &Path, usage: &mut Usage) -> Result<()> {
        let Some((bucket, prefix)) = folder.in_bucket() else { return Ok(()) };
        let replication = self.replication(folder).await?;
        let (mut pages, mut previous) = (self.walk(bucket, prefix.clone()), prefix);
        usage.folders += 1;
        while let Some(page) = pages.try_next().await? {
            for object in page {
                // Keys are in order, so a folder is new where a key leaves the one before it.
                let shared = object.key.bytes().zip(previous.bytes()).take_while(|(one, other)| one == other).count();
                usage.folders += object.key.bytes().skip(shared).filter(|byte| *byte == b'/').count() as u64;
                if !object.key.ends_with('/') {
                    usage.add_file(object.bytes, replication);
                }
                previous = object.key;
            }
        }
        Ok(())
    }
}

impl Usage {
    fn add_file(&mut self, bytes: u64, replication: u32) {
        self.files += 1;
        self.bytes = self.bytes.saturating_add(bytes);
        self.stored_bytes = self.stored_bytes.saturating_add(bytes.saturating_mul(replication.into()));
    }
}

/// The sums over the disks of the members that answer. It takes the owner's handle, since only
/// admins may see more of a checkup than these.
pub(crate) async fn capacity(owner: &Peer) -> Result<Value> {
    let mut updates = owner.checkup(true);
    while let Some(update) = updates.try_next().await? {
        let CheckupUpdate::Report(checkup) = update else { continue };
        let (mut used, mut free) = (0u64, 0u64);
        for disk in checkup.members.iter().filter_map(|member| member.condition.as_ref()) {
            (used, free) = (used.saturating_add(disk.chunk_bytes), free.saturating_add(disk.free_bytes));
        }
        return Ok(json!({ "FsStatus": { "capacity": used.saturating_add(free), "used": used, "remaining": free } }));
    }
    Err(Error::bug("a checkup ended without a report"))
}
