//! Expires the Python packages that clients have stored for their jobs.
//!
//! A job renews the date of its lock file. Sweeps remove old lock files, and old wheels that no other lock file lists.
//! They look only into the folders for temporary packages: stored functions refer to the others for ever.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Deserialize;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::objects::quota::SCRATCH_BUCKET;
use shoal_ports::{StoredFile, TableStore};
use shoal_types::{ObjectName, Result};

use crate::jobs::Jobs;

/// The folder of temporary packages. In a key's scratch folder, its name begins with `_`.
const TEMPORARY: &str = "shoal-packages/temporary";

const DAY_MS: u64 = 86_400_000;

/// A lock file that is used gets a new date once it is so old.
const RENEW_AFTER_MS: u64 = DAY_MS;

/// So it stays for at least 30 days after its last use.
const EXPIRE_AFTER_MS: u64 = 30 * DAY_MS + RENEW_AFTER_MS;

/// Peers install no larger lock file.
const LOCK_BYTES_MAX: u64 = 1 << 20;

#[derive(Default, Deserialize)]
struct LockFile {
    wheels: Vec<Wheel>,
}

#[derive(Deserialize)]
struct Wheel {
    file: String,
    sha256: String,
}

impl Jobs {
    /// Notes a use of a lock file, in the background.
    pub(crate) fn renew_packages(self: &Arc<Self>, lock: &str) {
        if !self.records.keeps_records()
            || !lock.rsplit_once('/').is_some_and(|(folder, _)| folder.ends_with(TEMPORARY))
        {
            return;
        }
        let (jobs, lock) = (self.clone(), lock.to_owned());
        self.spawn("renew packages", async move {
            if let Err(error) = jobs.renew_lock(&lock).await {
                tracing::debug!(%error, %lock, "a lock file could not be renewed");
            }
        });
    }

    /// Removes expired packages. What fails waits for the next sweep.
    pub(crate) async fn sweep_packages(self: &Arc<Self>) {
        let Some(store) = self.files.table_store() else { return };
        if let Err(error) = sweep_folders(store.as_ref(), self.time.expiry_ms()).await {
            tracing::debug!(%error, "packages could not be swept");
        }
    }

    async fn renew_lock(&self, lock: &str) -> Result<()> {
        let name = ObjectName::new(lock)?;
        let Some(manifest) = self.metadata.read(&name).await? else { return Ok(()) };
        if self.ports.clock.wall_ms().saturating_sub(manifest.modified_ms) >= RENEW_AFTER_MS {
            manifest.require_object(lock)?;
            let unchanged = PutCondition::IfMatch(manifest.etag.clone());
            self.objects.name_if(&name, &self.files.dated_now(manifest), unchanged).await?;
        }
        Ok(())
    }
}

/// A folder that fails does not keep the others from being swept.
async fn sweep_folders(store: &dyn TableStore, now_ms: u64) -> Result<()> {
    let mut swept = sweep_folder(store, TEMPORARY, now_ms).await;
    for payer in store.folders(SCRATCH_BUCKET).await? {
        let parent = format!("{SCRATCH_BUCKET}/{payer}");
        for key in store.folders(&parent).await? {
            let folder = format!("{parent}/{key}/_{TEMPORARY}");
            swept = swept.and(sweep_folder(store, &folder, now_ms).await);
        }
    }
    swept
}

async fn sweep_folder(store: &dyn TableStore, folder: &str, now_ms: u64) -> Result<()> {
    let (old, recent): (Vec<StoredFile>, Vec<StoredFile>) = store
        .list(folder, None)
        .await?
        .into_iter()
        .partition(|it| now_ms.saturating_sub(it.modified_ms) >= EXPIRE_AFTER_MS);
    if old.is_empty() {
        return Ok(());
    }
    let mut needed = BTreeSet::new();
    for found in &recent {
        if found.file.name.ends_with(".lock") && found.bytes <= LOCK_BYTES_MAX {
            let lock: LockFile = serde_json::from_slice(&store.read(found).await?).unwrap_or_default();
            needed.extend(lock.wheels.iter().map(|wheel| format!("{folder}/{}/{}", wheel.sha256, wheel.file)));
        }
    }
    for found in &old {
        let name = found.file.name.as_str();
        if name.ends_with(".lock") || name.ends_with(".whl") && !needed.contains(name) {
            store.remove(found).await?;
        }
    }
    Ok(())
}
