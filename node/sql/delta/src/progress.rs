//! Delta's `txn` action: how far an application has written its stream into the table.

use shoal_types::Result;

use crate::replay::open;
use crate::{DeltaLog, Snapshot};

/// The latest entries that are searched before the log is replayed. A sink usually wrote the last.
const RECENT_ENTRIES: u64 = 4;

impl DeltaLog {
    /// The version of an application's last `txn` action as of a snapshot; `None` if it wrote nothing.
    pub async fn progress(&self, snapshot: &Snapshot, app_id: &str) -> Result<Option<i64>> {
        let latest = snapshot.version;
        for version in (latest.saturating_sub(RECENT_ENTRIES - 1)..=latest).rev() {
            let Some(entry) = self.find_entry(version).await? else { break };
            if let Some(found) = entry.actions.progress_of(app_id) {
                return Ok(Some(found));
            }
        }
        let (files, app_id) = (self.list_for(latest).await?.files, app_id.to_owned());
        self.with_kernel(files, move |kernel| open(kernel, latest)?.reader().get_app_id_version(&app_id, kernel)).await
    }

    /// Whether another writer has changed the table's columns, replaced it or restored it since an application last
    /// wrote. Its `txn` action outlives all of that.
    pub async fn is_rewritten_since(&self, snapshot: &Snapshot, app_id: &str) -> Result<bool> {
        for version in (0..=snapshot.version).rev() {
            let Some(entry) = self.find_entry(version).await? else { break };
            let (actions, operation) = (&entry.actions, entry.actions.info.operation().unwrap_or_default());
            if actions.progress_of(app_id).is_some() {
                break;
            }
            if actions.changes_metadata && !operation.ends_with("TBLPROPERTIES") || operation == "RESTORE" {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
