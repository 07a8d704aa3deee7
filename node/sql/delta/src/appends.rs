//! Tells which rows were appended between two versions, whatever was compacted meanwhile.

use std::collections::HashSet;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::Result;

use crate::log::CONCURRENT_CALLS;
use crate::log_tail::PROBED_VERSIONS_MAX;
use crate::{DataFile, DeltaLog, Snapshot};

impl DeltaLog {
    /// The files that hold the rows which `now` has and `before` has not. `now` need not list them any more.
    ///
    /// `None` if rows were changed or deleted, or if the entries or files that would tell are gone or too many.
    pub async fn appended_files(&self, before: &Snapshot, now: &Snapshot) -> Result<Option<Vec<DataFile>>> {
        if now.version.checked_sub(before.version).is_none_or(|versions| versions > PROBED_VERSIONS_MAX) {
            return Ok(None);
        }
        let versions = stream::iter(before.version + 1..=now.version);
        let mut entries = versions.map(|version| self.find_entry(version)).buffered(CONCURRENT_CALLS).boxed();
        let mut seen: HashSet<String> = before.files.iter().map(|file| file.path.clone()).collect();
        let mut appended = Vec::new();
        while let Some(entry) = entries.try_next().await? {
            let Some(actions) = entry.map(|entry| entry.actions) else { return Ok(None) };
            if actions.changes_metadata || actions.removed.iter().any(|file| file.data_change != Some(false)) {
                return Ok(None);
            }
            for add in actions.added {
                let has_new_rows = add.data_change != Some(false);
                let file = self.data_file(add)?;
                match (seen.insert(file.path.clone()), has_new_rows) {
                    (true, true) => appended.push(file),
                    (false, true) => return Ok(None),
                    (_, false) => {}
                }
            }
        }
        let live: HashSet<&str> = now.files.iter().map(|file| file.path.as_str()).collect();
        for file in &appended {
            if !live.contains(file.path.as_str()) && self.store.find(&self.name_of(&file.path)).await?.is_none() {
                return Ok(None);
            }
        }
        Ok(Some(appended))
    }
}
