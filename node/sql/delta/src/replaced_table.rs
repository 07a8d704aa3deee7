//! Keeps a table in the trash that a transaction has dropped and created again, while its log goes on.

use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::Result;

use crate::commit::now_ms;
use crate::contents::is_change_data;
use crate::log::CONCURRENT_CALLS;
use crate::trash::DropOutcome;
use crate::{DeltaLog, Isolation, Snapshot, Transaction};

impl DeltaLog {
    /// Copies the table up to `snapshot` to the trash, as if the drop `id` had followed. It may be repeated.
    pub async fn keep_replaced(&self, snapshot: &Snapshot, id: &str, retain_ms: u64) -> Result<()> {
        if self.dropped_tables().await?.iter().any(|table| table.entry.is_of_drop(id)) {
            return Ok(());
        }
        let (kept, version) = (self.open_trash_entry(snapshot, id, retain_ms).await?, snapshot.settled_version());
        let whole = self.list().await?;
        let log = whole.entries().chain(whole.checkpoints()).filter(|(at, _)| *at <= version);
        let mut files: Vec<_> = log.map(|(_, file)| file.clone()).collect();
        files.sort_by(|one, other| one.file.name.cmp(&other.file.name));
        let mentioned = self.mentioned_files(&self.listing_of(files.clone()), version).await?;
        let stored = self.store.list(self.folder(), None).await?;
        let is_data = |path: &str| mentioned.contains_key(path) || is_change_data(path);
        files.extend(self.without_nested(&stored).into_iter().filter(|file| is_data(self.path_of(file))).cloned());
        files.extend(self.history_mark_in(&whole).cloned());
        let copy = |at: usize| self.store.copy(&files[at], &kept.name_for(self.path_of(&files[at])));
        stream::iter(0..files.len()).map(copy).buffered(CONCURRENT_CALLS).try_collect::<()>().await?;

        let mut tombstone = Transaction::new(id.to_owned(), "DROP TABLE", Some(snapshot), Isolation::Replaces);
        tombstone.parameters = self.trash_parameters(&kept);
        let commit_info = tombstone.commit_info(&[], now_ms().max(snapshot.timestamp_ms + 1))["commitInfo"].take();
        kept.decide_outcome(DropOutcome::Kept { version: version + 1, commit_info }).await.map(drop)
    }
}
