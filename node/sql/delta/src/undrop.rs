//! Brings a dropped table back: holds its name by a tombstone, copies its files back, and commits a new version.
//!
//! `docs/design/delta.md` has the protocol.

use std::collections::HashSet;

use serde_json::json;
use shoal_ports::{StoredFile, TableFile};
use shoal_types::{Error, Result};

use crate::commit::now_ms;
use crate::contents::is_in_log;
use crate::log::{CONCURRENT_CALLS, VersionEntry};
use crate::protocol::DROPPED;
use crate::transaction::json_lines;
use crate::trash::{DropOutcome, Fate, TrashEntry};
use crate::{DeltaLog, DropEnd, DroppedTable, Isolation, Transaction};

/// The key of a tombstone's `commitInfo` that makes it hold the name for the undrop of this id.
const UNDROP_ID: &str = "undropTxnId";

impl VersionEntry {
    pub(crate) fn undrop_id(&self) -> Option<&str> {
        self.actions.info.0[UNDROP_ID].as_str()
    }
}

impl DeltaLog {
    /// Brings a table of this name back from the trash, with its history. It may be repeated.
    ///
    /// # Errors
    /// If the name is in use, or the table was purged. Then nothing has changed.
    pub async fn undrop(&self, dropped: &DroppedTable, id: &str) -> Result<()> {
        let kept = &dropped.entry;
        let under_way = self.tombstone_for(kept).await?;
        if under_way.as_ref().is_some_and(|tombstone| tombstone.undrop_id().is_none()) {
            // A drop that has deleted nothing is called off.
            kept.decide_outcome(DropOutcome::Undropped { id: id.to_owned() }).await?;
        }
        if self.finish_drop().await? == Some(DropEnd::Undropped) && under_way.is_some() {
            return Ok(());
        }
        let Some(DropOutcome::Kept { version, mut commit_info }) = kept.outcome().await? else {
            return Err(self.not_undropped());
        };
        self.check_vacant(dropped).await?;
        if let Some(info) = commit_info.as_object_mut() {
            info.insert(UNDROP_ID.into(), id.into());
        }
        self.create_tombstone(DROPPED, version, json!({ "commitInfo": commit_info })).await?;
        self.finish_drop().await?;
        // Another peer may have finished it. The table is back if its log goes on after this tombstone.
        let tombstone = self.find_entry(version).await?.and_then(|entry| self.trash_entry_of(&entry));
        if tombstone.is_some_and(|its| its.is(kept)) { Ok(()) } else { Err(self.not_undropped()) }
    }

    /// Refuses a folder that was written to since the drop. The table would hide those files, or replace them.
    async fn check_vacant(&self, dropped: &DroppedTable) -> Result<()> {
        let (stored, kept) = (self.store.list(self.folder(), None).await?, dropped.entry.files().await?);
        let coming: HashSet<&str> = kept.iter().map(|file| dropped.entry.path_of(file)).collect();
        let is_in_the_way = |file: &&StoredFile| {
            let path = self.path_of(file);
            let is_new = file.modified_ms > dropped.dropped_ms && !path.split('/').any(TableFile::is_hidden);
            is_new || coming.contains(path) || is_in_log(path) && path.ends_with(".json")
        };
        match self.without_nested(&stored).into_iter().find(is_in_the_way) {
            None => Ok(()),
            Some(file) => Err(Error::invalid(
                format!("'{}' was written after the table {} was dropped", file.file.name, self.quoted_folder()),
                "move away or remove what has the table's name now, and undrop it again",
            )),
        }
    }

    /// Returns `None` if the tombstone ceases to be the last entry meanwhile.
    pub(crate) async fn finish_undrop(
        &self,
        kept: &TrashEntry,
        tombstone: &VersionEntry,
        id: &str,
    ) -> Result<Option<DropEnd>> {
        let has_other_entries = self.list().await?.entries().any(|(version, _)| version != tombstone.version);
        let fate = match kept.fate().await? {
            // Nothing was copied back yet, so a new table was faster.
            None if has_other_entries => None,
            None => Some(kept.decide_fate(Fate::Undrop).await?),
            fate => fate,
        };
        if fate != Some(Fate::Undrop) || kept.outcome().await?.is_none() {
            let give_up = |file: &StoredFile| self.store.remove(file);
            return self.while_last(tombstone, std::slice::from_ref(&tombstone.file), 1, give_up).await.map(|_| None);
        }
        let (mut log, data): (Vec<_>, Vec<_>) =
            kept.files().await?.into_iter().partition(|file| is_in_log(kept.path_of(file)));
        // One by one and newest first, as `LogAnchor` requires.
        log.reverse();
        let copy = |file: &StoredFile| self.store.copy(file, &self.name_of(kept.path_of(file)));
        let is_back = self.while_last(tombstone, &data, CONCURRENT_CALLS, copy).await?
            && self.while_last(tombstone, &log, 1, copy).await?;
        if is_back { self.commit_undrop(kept, tombstone, id).await } else { Ok(None) }
    }

    /// Commits the protocol that the table had before its tombstone, and deletes the copy in the trash.
    pub(crate) async fn commit_undrop(
        &self,
        kept: &TrashEntry,
        tombstone: &VersionEntry,
        id: &str,
    ) -> Result<Option<DropEnd>> {
        let before = self.replay(&self.list().await?, tombstone.version.saturating_sub(1)).await?;
        let before = before.ok_or_else(|| self.damaged("it has two tombstones in a row"))?;
        let transaction = Transaction::new(id.to_owned(), "UNDROP TABLE", Some(&before), Isolation::Replaces);
        let info = transaction.commit_info(&[], now_ms().max(tombstone.timestamp_ms().saturating_add(1)));
        let entry = json_lines([info, json!({ "protocol": before.protocol.to_action() })]);
        if !self.is_last(tombstone).await? {
            return Ok(None);
        }
        self.store.create(&self.entry_name(tombstone.version + 1), entry).await?;
        if let Err(error) = kept.delete().await {
            tracing::warn!(table = self.folder(), %error, "the copy of an undropped table stays until it expires");
        }
        Ok(Some(DropEnd::Undropped))
    }

    fn not_undropped(&self) -> Error {
        let found = "a concurrent statement has purged the dropped table or taken its name; this one changed nothing";
        Error::conflict(self.folder(), found)
    }
}
