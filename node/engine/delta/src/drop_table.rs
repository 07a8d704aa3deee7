//! Drops a table: commits a tombstone, then deletes the data and last the log.
//!
//! `docs/design/delta.md` has the protocol.

use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use shoal_ports::StoredFile;
use shoal_types::{Error, Result};

use crate::commit::now_ms;
use crate::log::{CONCURRENT_CALLS, LOG_FOLDER, LogAnchor, LogListing, VersionEntry};
use crate::protocol::Protocol;
use crate::transaction::json_lines;
use crate::vacuum::is_named_like_data;
use crate::{DeltaLog, Isolation, Snapshot, Transaction};

impl DeltaLog {
    /// Drops the table that `snapshot` is a version of, whatever was committed since.
    /// It may be repeated, and never touches a table that was created in its place.
    pub async fn drop_table(&self, snapshot: &Snapshot, id: &str) -> Result<()> {
        let transaction = Transaction::new(id.to_owned(), "DROP TABLE", Some(snapshot), Isolation::Replaces);
        let mut version = transaction.first_version();
        loop {
            match self.find_entry(version).await? {
                Some(winner) if winner.actions.drops_table() => break,
                Some(_) => version += 1,
                None if !self.exists(&snapshot.anchor).await? => break,
                None => {
                    let protocol = json!({ "protocol": Protocol::tombstone().to_action() });
                    let tombstone = json_lines([transaction.commit_info(&[], now_ms()), protocol]);
                    if self.store.create(&self.entry_name(version), tombstone).await? {
                        break;
                    }
                }
            }
        }
        // The table may have been dropped and created again just before the tombstone was written.
        if !self.exists(&snapshot.anchor).await?
            && let Ok(Some(before)) = self.replay(&self.list().await?, version - 1).await
            && before.metadata.id != snapshot.metadata.id
        {
            self.retract(id, version).await?;
        }
        self.finish_drop().await
    }

    /// Deletes what is left of a dropped table. Does nothing to any other folder.
    pub async fn finish_drop(&self) -> Result<()> {
        let listing = self.list().await?;
        let Some(tombstone) = self.find_tombstone(&listing).await? else { return Ok(()) };
        let stored = self.store.list(self.folder(), None).await?;
        let mentioned = match self.mentioned_files(&listing, tombstone.version.saturating_sub(1)).await {
            Ok(mentioned) => mentioned,
            // The log is partly deleted, so the data is gone already.
            Err(Error::BadData { .. }) => Default::default(),
            Err(_) if self.list().await? != listing => return Box::pin(self.finish_drop()).await,
            Err(error) => return Err(error),
        };
        // No new table can begin while the tombstone exists, so all that was listed is the old one's.
        if !self.exists(&LogAnchor::of(&tombstone.file)).await? {
            return Ok(());
        }
        let is_data = |file: &&StoredFile| {
            let path = self.path_of(file);
            path.starts_with("_change_data/") || mentioned.contains_key(path) || is_named_like_data(path, "part-")
        };
        self.remove_all(self.outside_nested_tables(&stored).into_iter().filter(is_data).cloned().collect()).await?;

        let entries: Vec<_> = listing.entries().map(|(_, file)| file.clone()).collect();
        let is_entry = |file: &StoredFile| entries.binary_search_by(|at| at.file.name.cmp(&file.file.name)).is_ok();
        let in_log = stored.iter().filter(|file| self.path_of(file).split('/').next() == Some(LOG_FOLDER));
        self.remove_all(in_log.filter(|file| !is_entry(file)).cloned().collect()).await?;
        // One by one and oldest first, as `LogAnchor` requires.
        for entry in &entries {
            self.store.remove(entry).await?;
        }
        Ok(())
    }

    pub(crate) async fn find_tombstone(&self, listing: &LogListing) -> Result<Option<VersionEntry>> {
        let Some((version, file)) = listing.entries().next_back() else { return Ok(None) };
        let last = self.read_entry_unless_deleted(version, file.clone()).await?;
        Ok(last.filter(|entry| entry.actions.drops_table()))
    }

    async fn remove_all(&self, files: Vec<StoredFile>) -> Result<()> {
        let removals: Vec<_> = files.iter().map(|file| self.store.remove(file)).collect();
        stream::iter(removals).buffer_unordered(CONCURRENT_CALLS).try_collect().await
    }
}
