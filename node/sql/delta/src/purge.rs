//! Deletes all that a table's folder holds of its earlier versions. See "Purging" in `docs/design/upkeep.md`.

use std::collections::BTreeSet;

use shoal_types::{Error, Result};

use crate::checkpoint::encode_state;
use crate::contents::{is_change_data, is_in_log, is_named_like_data, is_staged};
use crate::{DeltaLog, FormerName, Leftover, Snapshot};

/// With these features a log holds files that a purge would miss, or must not delete.
const UNPURGEABLE_FEATURES: [&str; 2] = ["checkpointProtection", "v2Checkpoint"];

impl DeltaLog {
    /// Fails if a purge would leave deleted rows of the table behind.
    pub fn check_purgeable(&self, snapshot: &Snapshot) -> Result<()> {
        let features = snapshot.protocol.features();
        let why = match UNPURGEABLE_FEATURES.iter().find(|feature| features.contains(*feature)) {
            Some(feature) => format!("it has the feature {feature}"),
            None if snapshot.files.iter().all(|file| file.deletion_vector.is_none()) => return Ok(()),
            None => "its files still hold the rows that deletion vectors hide".into(),
        };
        Err(Error::not_supported(
            format!("the Delta table '{}' cannot be purged: {why}", self.folder()),
            "copy it by CREATE TABLE … AS FROM, and drop the original by DROP TABLE … PURGE",
        ))
    }

    /// Deletes what the table has left under its former names, except in the histories of other tables. Returns the names.
    pub async fn purge_former_names(&self) -> Result<BTreeSet<FormerName>> {
        let names = self.former_names().await?;
        for FormerName { folder, leftover } in &names {
            let former = Self::new(self.store.clone(), folder);
            let purge = async {
                if let Leftover::Dropped(id) = leftover {
                    former.purge_drop(id).await?;
                }
                former.purge_deleted_files().await
            };
            purge.await.map_err(|error| match error {
                Error::Forbidden { .. } => Error::forbidden(
                    format!("'{}' was '{folder}', where earlier versions of it may remain: {error}", self.folder()),
                    "have an admin say VACUUM … PURGE for this table once",
                ),
                error => error,
            })?;
        }
        Ok(names)
    }

    /// Has the store forget the files that tables have deleted from this folder, and from its trash.
    pub async fn purge_deleted_files(&self) -> Result<()> {
        let is_own =
            |path: &str| is_in_log(path) || is_change_data(path) || is_staged(path) || is_named_like_data(path, "");
        self.store.purge(self.folder(), is_own).await?;
        for (trash, _) in self.trashes() {
            self.store.purge(&trash.folder(), |_| true).await?;
        }
        Ok(())
    }

    /// Makes `version` the first of the log, and has the store forget the files that the table has deleted.
    pub async fn purge_before(&self, version: u64) -> Result<()> {
        let overtaken = || Error::conflict(self.folder(), "the table was dropped or purged during VACUUM");
        let listing = self.list().await?;
        if listing.entries().all(|(at, _)| at != version) {
            return Err(overtaken());
        }
        let table = self.replay(&listing, version).await?.ok_or_else(overtaken)?;
        // Removals name partitions, and may have statistics.
        let encode = move |kernel: &_| encode_state(kernel, version, i64::MAX);
        let checkpoint = self.with_kernel(listing.files.clone(), encode).await?;
        if checkpoint.files != table.files.len() {
            return Err(Error::bug(format!("a checkpoint of '{}' would not have its files", self.folder())));
        }
        self.store_checkpoint(version, checkpoint).await?;
        if !self.keep_checkpoint(version, &table.anchor).await? {
            return Err(overtaken());
        }
        self.keep_origin(&table).await?;
        let earlier = listing.versioned(|_| true).filter(|(at, _)| *at < version).map(|(_, file)| file.clone());
        let earlier = self.listing_of(earlier.collect());
        self.save_former_names(&earlier).await?;
        // One by one and oldest first, as `LogAnchor` requires.
        for file in earlier.files.iter().chain(self.history_mark_in(&listing)) {
            self.store.remove(file).await?;
        }
        self.purge_deleted_files().await
    }
}
