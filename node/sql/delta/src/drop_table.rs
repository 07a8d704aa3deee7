//! Drops a table: commits a tombstone, copies the files to the trash, then deletes the data and last the log.
//!
//! `docs/design/delta.md` has the protocol.

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use shoal_ports::StoredFile;
use shoal_types::{Error, ErrorClass, Result};

use crate::commit::now_ms;
use crate::contents::{is_change_data, is_in_log, is_named_like_data, is_staged};
use crate::log::{CONCURRENT_CALLS, LogAnchor, LogListing, VersionEntry};
use crate::protocol::{DROPPED, Protocol};
use crate::transaction::json_lines;
use crate::trash::{DropOutcome, TrashEntry};
use crate::{DeltaLog, Isolation, PreparedCommit, Snapshot, Transaction};

/// How a drop, an undrop or a rename that was under way has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropEnd {
    /// The name is free.
    Dropped,
    /// The table is back.
    Undropped,
}

/// The files of a dropped table that are still in its folder.
pub(crate) struct Remains {
    pub data: Vec<StoredFile>,
    /// Those of the log that are no entries.
    pub checkpoints: Vec<StoredFile>,
    /// Oldest first, without the tombstone.
    pub entries: Vec<StoredFile>,
    /// The files of writes that had no names yet.
    unpublished: Vec<StoredFile>,
}

impl DeltaLog {
    /// Drops the table that `snapshot` is a version of, whatever was committed since, and deletes its files.
    /// It may be repeated, and never touches a table that was created in its place.
    pub async fn drop_table(&self, snapshot: &Snapshot, id: &str) -> Result<()> {
        self.commit_drop(snapshot, &self.prepare_drop(snapshot, id, None).await?, false).await
    }

    /// Like [`DeltaLog::drop_table`], but keeps the table in the [trash](crate::Trash) for `retain_ms`.
    pub async fn drop_to_trash(&self, snapshot: &Snapshot, id: &str, retain_ms: u64) -> Result<()> {
        self.commit_drop(snapshot, &self.prepare_drop(snapshot, id, Some(retain_ms)).await?, false).await
    }

    /// Makes the commit of a tombstone. Without a retention the table is not kept in the trash.
    pub async fn prepare_drop(&self, snapshot: &Snapshot, id: &str, retain_ms: Option<u64>) -> Result<PreparedCommit> {
        // A drop cannot be finished without listings, so it does not begin while they fail.
        self.store.list_page(self.folder(), None, 1).await?;
        let mut transaction = Transaction::new(id.to_owned(), "DROP TABLE", Some(snapshot), Isolation::Replaces);
        transaction.drops_table = true;
        if let Some(retain_ms) = retain_ms {
            transaction.parameters = self.trash_parameters(&self.open_trash_entry(snapshot, id, retain_ms).await?);
        }
        Ok(PreparedCommit { transaction, metrics: Default::default(), read_partitions: None })
    }

    /// Commits a prepared drop, and deletes the files. If it `is_strict`, it conflicts with each change since `snapshot`.
    pub async fn commit_drop(&self, snapshot: &Snapshot, prepared: &PreparedCommit, is_strict: bool) -> Result<()> {
        let (transaction, id) = (&prepared.transaction, prepared.transaction.id.as_str());
        let mut version = transaction.first_version();
        let (mut anchor, mut latest_ms) = (snapshot.anchor.clone(), snapshot.timestamp_ms);
        loop {
            match self.find_settled_entry(version).await? {
                Some(winner) if winner.actions.renames_table() => return Err(self.conflict("renamed the table", None)),
                Some(winner)
                    if is_strict
                        && winner.actions.info.transaction_id() != Some(id)
                        && let Some(what) = transaction.conflict_with(self, &winner.actions, &|_| true) =>
                {
                    return Err(self.conflict(what, Some(&winner)));
                }
                Some(winner) if winner.actions.drops_table() => break,
                Some(winner) => (version, latest_ms) = (version + 1, winner.timestamp_ms()),
                None if !self.exists(&anchor).await? => match self.after_cleanup(snapshot).await? {
                    Some(latest) => {
                        (version, latest_ms, anchor) = (latest.version + 1, latest.timestamp_ms, latest.anchor)
                    }
                    None => break,
                },
                None => {
                    let info = transaction.commit_info(&[], now_ms().max(latest_ms.saturating_add(1)));
                    if self.create_tombstone(DROPPED, version, info).await? {
                        break;
                    }
                }
            }
        }
        // The table may have been dropped and created again just before the tombstone was written.
        if !self.exists(&anchor).await?
            && let Ok(Some(before)) = self.replay(&self.list().await?, version - 1).await
            && before.metadata.id != snapshot.metadata.id
        {
            self.retract(id, version).await?;
        }
        self.finish_drop().await.map(drop)
    }

    /// The table as it is now, if the entry of `snapshot` is gone because its log was cleaned up.
    async fn after_cleanup(&self, snapshot: &Snapshot) -> Result<Option<Snapshot>> {
        if self.store.find(&self.entry_name(snapshot.version)).await?.is_some() {
            return Ok(None);
        }
        match self.replay_latest().await {
            Ok(latest) => {
                Ok(latest.filter(|it| it.metadata.id == snapshot.metadata.id && it.version > snapshot.version))
            }
            // Another drop is deleting the log.
            Err(error) if error.class() == ErrorClass::User => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn create_tombstone(&self, feature: &str, version: u64, commit_info: Value) -> Result<bool> {
        let protocol = json!({ "protocol": Protocol::tombstone(feature).to_action() });
        self.store.create(&self.entry_name(version), json_lines([commit_info, protocol])).await
    }

    /// Whether a drop or an undrop of the table has begun and not ended.
    pub async fn is_half_dropped(&self) -> Result<bool> {
        Ok(self.find_tombstone(&self.list().await?).await?.is_some())
    }

    /// Finishes a drop, an undrop or a rename that is under way. Returns `None` for any other folder.
    pub fn finish_drop(&self) -> BoxFuture<'_, Result<Option<DropEnd>>> {
        async move {
            let listing = self.list().await?;
            let Some(tombstone) = self.find_tombstone(&listing).await? else { return Ok(None) };
            let error = match self.finish_from(&listing, &tombstone).await {
                Ok(Some(end)) => return Ok(Some(end)),
                Ok(None) => self.damaged(format!("version {} is listed, and not found", tombstone.version)),
                Err(error) => error,
            };
            if error.class() != ErrorClass::User || self.list().await? == listing {
                return Err(error);
            }
            // Another peer does the same, and is ahead.
            Ok(Some(match self.finish_drop().await? {
                Some(end) => end,
                None if self.exists(&LogAnchor::of(&tombstone.file)).await? => DropEnd::Undropped,
                None => DropEnd::Dropped,
            }))
        }
        .boxed()
    }

    /// Returns `None` if the tombstone ceases to be the last entry meanwhile.
    async fn finish_from(&self, listing: &LogListing, tombstone: &VersionEntry) -> Result<Option<DropEnd>> {
        if tombstone.actions.renames_table() {
            return Box::pin(self.finish_rename(tombstone)).await.map(Some);
        }
        let kept = self.trash_entry_of(tombstone);
        if let (Some(kept), Some(id)) = (&kept, tombstone.undrop_id()) {
            return self.finish_undrop(kept, tombstone, id).await;
        }
        let remains = self.remains(listing, tombstone, tombstone.version.saturating_sub(1)).await?;
        if let Some(kept) = &kept {
            match self.copy_to_trash(kept, tombstone, &remains).await? {
                Some(DropOutcome::Kept { .. } | DropOutcome::Purged) => {}
                Some(DropOutcome::Undropped { id }) => return self.commit_undrop(kept, tombstone, &id).await,
                None => return Ok(None),
            }
        }
        self.delete_remains(tombstone, remains).await
    }

    /// Returns `None` if the tombstone ceases to be the last entry meanwhile.
    pub(crate) async fn delete_remains(&self, tombstone: &VersionEntry, remains: Remains) -> Result<Option<DropEnd>> {
        let Remains { data, checkpoints, entries, unpublished } = remains;
        let remove = |file: &StoredFile| self.store.remove(file);
        let is_done = self.while_last(tombstone, &[data, unpublished].concat(), CONCURRENT_CALLS, remove).await?
            && self.while_last(tombstone, &checkpoints, CONCURRENT_CALLS, remove).await?
            // One by one and oldest first, as `LogAnchor` requires.
            && self.while_last(tombstone, &entries, 1, remove).await?
            && self.while_last(tombstone, std::slice::from_ref(&tombstone.file), 1, remove).await?;
        Ok(is_done.then_some(DropEnd::Dropped))
    }

    /// `version` is the last that has the table.
    pub(crate) async fn remains(
        &self,
        listing: &LogListing,
        tombstone: &VersionEntry,
        version: u64,
    ) -> Result<Remains> {
        let stored = self.store.list(self.folder(), None).await?;
        let mentioned = match self.mentioned_files(listing, version).await {
            Ok(mentioned) => mentioned,
            // The log is partly deleted, so the data is gone already.
            Err(Error::BadData { .. }) => Default::default(),
            Err(error) => return Err(error),
        };
        let owns_orphans = !self.may_be_partition().await?;
        let entries: Vec<_> = listing.entries().map(|(_, file)| file.clone()).collect();
        let is_entry = |file: &StoredFile| entries.binary_search_by(|at| at.file.name.cmp(&file.file.name)).is_ok();
        let (mut data, mut checkpoints) = (Vec::new(), Vec::new());
        let mut unpublished = self.local_writes(&stored).await?.concat();
        for file in self.without_nested(&stored) {
            match self.path_of(file) {
                path if is_in_log(path) => checkpoints.extend((!is_entry(file)).then(|| file.clone())),
                path if is_staged(path) => unpublished.push(file.clone()),
                path if is_change_data(path) || mentioned.contains_key(path) => data.push(file.clone()),
                path if owns_orphans && is_named_like_data(path, "part-") => data.push(file.clone()),
                _ => {}
            }
        }
        let entries = entries.into_iter().filter(|file| *file != tombstone.file).collect();
        Ok(Remains { data, checkpoints, entries, unpublished })
    }

    /// Copies the table to the trash, unless its outcome is decided. Nothing is deleted before that.
    async fn copy_to_trash(
        &self,
        kept: &TrashEntry,
        tombstone: &VersionEntry,
        remains: &Remains,
    ) -> Result<Option<DropOutcome>> {
        if let Some(outcome) = kept.outcome().await? {
            return Ok(Some(outcome));
        }
        let copy = |file: &StoredFile| {
            let (store, file, name) = (self.store.clone(), file.clone(), kept.name_for(self.path_of(file)));
            async move {
                match store.copy(&file, &name).await {
                    // A writer that has met the tombstone deletes its files.
                    Err(_) if store.find(&file.file.name).await?.is_none() => Ok(()),
                    copied => copied,
                }
            }
            .boxed()
        };
        let files = [&remains.data[..], &remains.checkpoints[..], &remains.entries[..]].concat();
        if !self.while_last(tombstone, &files, CONCURRENT_CALLS, copy).await.map_err(|error| self.not_kept(error))? {
            return Ok(None);
        }
        let outcome = DropOutcome::Kept { version: tombstone.version, commit_info: tombstone.actions.info.0.clone() };
        kept.decide_outcome(outcome).await.map(Some)
    }

    fn not_kept(&self, cause: Error) -> Error {
        if cause.class() != ErrorClass::User {
            return cause;
        }
        let name = self.quoted_folder();
        Error::invalid(
            format!("the table {name} is dropped, and its files cannot be moved to the trash: {cause}"),
            format!("nothing was deleted; bring it back with UNDROP TABLE {name}, or say DROP TABLE {name} PURGE"),
        )
    }

    pub(crate) async fn find_tombstone(&self, listing: &LogListing) -> Result<Option<VersionEntry>> {
        let Some((version, file)) = listing.entries().next_back() else { return Ok(None) };
        let last = self.read_entry_unless_deleted(version, file.clone()).await?;
        Ok(last.filter(|entry| entry.actions.drops_table()))
    }

    /// Whether the tombstone still ends the log. While it does, no table can begin or come back in the folder.
    pub(crate) async fn is_last(&self, tombstone: &VersionEntry) -> Result<bool> {
        let next = self.store.find(&self.entry_name(tombstone.version + 1)).await?;
        Ok(next.is_none() && self.exists(&LogAnchor::of(&tombstone.file)).await?)
    }

    /// Takes a step for each file, and checks the tombstone before each batch. Returns whether it took all.
    pub(crate) async fn while_last(
        &self,
        tombstone: &VersionEntry,
        files: &[StoredFile],
        at_once: usize,
        step: impl Fn(&StoredFile) -> BoxFuture<'static, Result<()>>,
    ) -> Result<bool> {
        for batch in files.chunks(CONCURRENT_CALLS) {
            if !self.is_last(tombstone).await? {
                return Ok(false);
            }
            let steps = stream::iter(0..batch.len()).map(|at| step(&batch[at]));
            steps.buffered(at_once).try_collect::<()>().await?;
        }
        Ok(true)
    }
}
