//! The folders for temporary tables, on this machine and on the mesh. A later command removes what a killed one leaves.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::StreamExt;
use shoal_cli::failover::Failover;
use shoal_cli::failure::Failure;
use shoal_cli::listing;
use shoal_cli::transfer::{self, Source, Upload};
use shoal_gateway::{Client, ClientError};
use shoal_runtime::PutCondition;
use shoal_types::{Error, Format, ObjectName};
use tempfile::TempDir;

const LOCAL_PREFIX: &str = "shoal-temporary-";

/// Where the objects are. The Python client keeps its data frames there too.
const BUCKET: &str = "shoal-frames";

/// An object that a client has left behind goes after this time.
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 3600);

/// A folder that only this user reads. It is locked while it is in use.
pub(super) struct LocalScratch {
    folder: TempDir,
    _lock: File,
}

impl LocalScratch {
    pub(super) fn create() -> Result<Self, Failure> {
        let parent = std::env::temp_dir();
        Self::create_in(&parent).map_err(|error| {
            Failure::file("write a temporary table in", &parent, &error).hinting("name another folder by TMPDIR")
        })
    }

    fn create_in(parent: &Path) -> std::io::Result<Self> {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(LOCAL_PREFIX)
                && entry.file_type().is_ok_and(|kind| kind.is_dir())
            {
                let _ = remove_if_abandoned(&entry.path());
            }
        }
        let folder = tempfile::Builder::new()
            .prefix(LOCAL_PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)?;
        let lock = File::open(folder.path())?;
        // Where a file system has no locks, no other command gets one either.
        let _ = lock.lock();
        Ok(Self { folder, _lock: lock })
    }

    pub(super) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.folder.path().display())
    }
}

/// An empty folder may not be locked yet.
fn remove_if_abandoned(folder: &Path) -> std::io::Result<()> {
    let lock = File::open(folder)?;
    if fs::read_dir(folder)?.next().is_some() && lock.try_lock().is_ok() {
        fs::remove_dir_all(folder)?;
    }
    Ok(())
}

/// The folder of the mesh that a key uses.
pub(super) struct MeshScratch {
    mesh: Failover,
    folder: String,
    pub(super) is_read_only: bool,
}

impl MeshScratch {
    /// A key that reaches only some buckets uses its scratch folder.
    pub(super) async fn open(mesh: &Failover) -> Result<Self, Failure> {
        let key = mesh.ask(async |client| client.own_key().await).await?;
        let (is_read_only, own) = key.map(|key| (key.read_only, key.scratch_folder)).unwrap_or_default();
        let folder = match own {
            Some(parent) => format!("{parent}/_{BUCKET}/"),
            None => format!("{BUCKET}/"),
        };
        Ok(Self { mesh: mesh.clone(), folder, is_read_only })
    }

    pub(super) fn path(&self, name: &str) -> String {
        format!("{}{name}", self.folder)
    }

    pub(super) async fn has(&self, name: &str) -> Result<bool, Failure> {
        let object = ObjectName::new(self.path(name))?;
        match self.mesh.ask(async |client| client.stat(&object).await).await {
            Err(ClientError::Shoal(Error::NotFound { .. })) => Ok(false),
            found => Ok(found.map(|_| true)?),
        }
    }

    /// Stores an Arrow file.
    pub(super) async fn put(&self, name: &str, file: &Path) -> Result<(), Failure> {
        let object = ObjectName::new(self.path(name))?;
        Ok(self.mesh.ask(async |client| put(&client, &object, file).await).await?)
    }

    /// An object that cannot be removed now goes as a stale one.
    pub(super) async fn remove_below(&self, prefix: &str) {
        self.remove_if(prefix, |_| true).await;
    }

    /// Uses the mesh time. By a clock that is ahead, the objects that other clients are using would seem stale.
    pub(super) async fn remove_stale(&self) {
        let Ok(now) = self.mesh.client().mesh_time_ms().await.map(time_of) else { return };
        self.remove_if(&self.folder, |written| written + LIFETIME_MAX < now).await;
    }

    async fn remove_if(&self, prefix: &str, is_unwanted: impl Fn(SystemTime) -> bool) {
        let client = self.mesh.client();
        let mut objects = std::pin::pin!(listing::objects(&client, prefix));
        while let Some(Ok(object)) = objects.next().await {
            if is_unwanted(time_of(object.modified_ms))
                && let Ok(name) = ObjectName::new(object.name)
                && client.remove(&name, &PutCondition::Always).await.is_err()
            {
                return;
            }
        }
    }
}

fn time_of(timestamp_ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(timestamp_ms)
}

async fn put(client: &Client, object: &ObjectName, file: &Path) -> Result<(), ClientError> {
    let progress = transfer::status_line();
    let body = Upload::new(Source::File(file.to_owned())).open(progress.clone()).await?;
    let stored = client.put(object, Some(Format::Arrow), &PutCondition::Always, body).await;
    progress.finish_and_clear();
    stored.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_private_and_removed_once_its_command_is_gone() {
        let parent = tempfile::tempdir().unwrap();
        let (used, left) = (LocalScratch::create_in(parent.path()).unwrap(), parent.path().join("shoal-temporary-x"));
        fs::write(used.path("rows"), "").unwrap();
        fs::create_dir_all(left.join("table")).unwrap();
        LocalScratch::create_in(parent.path()).unwrap();
        assert!(Path::new(&used.path("rows")).exists() && !left.exists());
        assert_eq!(fs::metadata(used.path("")).unwrap().permissions().mode() & 0o777, 0o700);
    }
}
