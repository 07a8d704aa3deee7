//! Copies a frozen table to its new folder, or deletes those copies again.

use futures::FutureExt;
use serde_json::json;
use shoal_ports::StoredFile;
use shoal_types::{Error, Result};

use super::{Rename, conflict};
use crate::actions::Actions;
use crate::drop_table::Remains;
use crate::log::{CONCURRENT_CALLS, VersionEntry};
use crate::transaction::json_lines;

impl Rename {
    /// Makes the new folder whole. It stops early if another peer has decided the rename.
    pub(super) async fn copy(&self, frozen: &VersionEntry) -> Result<()> {
        let Self { from, to, marker } = self;
        let table = self.frozen_table().await?;
        if self.own_entry(to, self.next_version()).await?.is_none() {
            return Err(conflict(to, "took the name"));
        }
        // The entry of the rename is put only beside the claim alone. So it shows that the log is no other table's.
        if to.list().await?.entries().map(|(version, _)| version).eq([self.next_version()]) {
            let changes = marker.changes.as_bytes();
            let keeps_protocol =
                Actions::parse(changes).map_err(|error| from.damaged(error.to_string()))?.protocol.is_none();
            let protocol = keeps_protocol.then(|| json!({ "protocol": table.protocol.to_action() }));
            let entry = [&json_lines([marker.done()].into_iter().chain(protocol)), changes].concat().into();
            to.store.create(&to.entry_name(marker.version), entry).await?;
        }
        if self.own_entry(to, marker.version).await?.is_none() {
            return Err(conflict(to, "took the name"));
        }
        let copy = |file: &StoredFile| {
            let (store, file, name) = (to.store.clone(), file.clone(), to.name_of(from.path_of(file)));
            async move {
                match store.copy(&file, &name).await {
                    // A writer that has met the tombstone deletes its files.
                    Err(_) if store.find(&file.file.name).await?.is_none() => Ok(()),
                    copied => copied,
                }
            }
            .boxed()
        };
        let Remains { data, checkpoints, mut entries, .. } = self.remains(frozen).await?;
        // One by one and newest first, as `LogAnchor` requires.
        entries.reverse();
        for (files, at_once) in [(data, CONCURRENT_CALLS), (entries, 1), (checkpoints, 1)] {
            if !from.while_last(frozen, &files, at_once, copy).await? {
                return Ok(());
            }
        }
        let moved = to.replay(&to.list().await?, marker.version).await?.ok_or_else(|| conflict(to, "took the name"))?;
        for (_, path) in to.lost_files(&moved).await? {
            if from.store.find(&from.name_of(&path)).await?.is_some() {
                let what = format!("'{}' cannot be moved with its table", from.name_of(&path));
                return Err(Error::invalid(what, "copy the rows, by CREATE TABLE … AS SELECT"));
            }
        }
        Ok(())
    }

    /// Deletes all that [`Rename::copy`] has written, and last the entry that allows this.
    pub(super) async fn delete_copies(&self, called_off: &VersionEntry) -> Result<()> {
        let Self { from, to, marker } = self;
        let Some(claim) = self.own_entry(to, self.next_version()).await? else { return Ok(()) };
        let Some(own) = self.own_entry(to, marker.version).await? else { return Ok(()) };
        let mut copies = Vec::new();
        for file in self.remains(called_off).await?.data {
            copies.extend(to.store.find(&to.name_of(from.path_of(&file))).await?);
        }
        let is_copy = |it: &&StoredFile| ![&claim.file.file.name, &own.file.file.name].contains(&&it.file.name);
        copies.extend(to.list().await?.files.iter().filter(is_copy).cloned());
        copies.push(own.file);
        to.while_last(&claim, &copies, 1, |file| to.store.remove(file)).await.map(drop)
    }

    pub(super) async fn remains(&self, tombstone: &VersionEntry) -> Result<Remains> {
        self.from.remains(&self.from.list().await?, tombstone, self.marker.version - 1).await
    }
}
