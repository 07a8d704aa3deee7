//! Recognizes the files of a folder that were renamed, as logs are when they are rotated.
//!
//! A file is a renamed one if it has the content that was taken under a name which no longer has it. A copy beside its
//! original is another file.

use std::collections::BTreeSet;

use bytes::Bytes;
use shoal_ports::{StoredFile, TableStore};
use shoal_types::{Error, Result};

use super::Pipe;
use super::file_memo::{FileMemo, hash};
use crate::streams::append::APPEND_BYTES_MAX;

impl Pipe {
    /// Moves the entries of renamed files to their new names. Returns whether there were any.
    ///
    /// It reads files only if a name has gone or has changed beside another.
    pub(super) async fn follow_renames(
        &self,
        store: &dyn TableStore,
        listed: &[StoredFile],
        memo: &mut FileMemo,
    ) -> Result<bool> {
        let (known, changed): (Vec<_>, Vec<_>) = listed.iter().partition(|file| memo.has_version(file));
        let names = |files: &[&StoredFile]| files.iter().map(|file| hash(&file.file.name)).collect::<BTreeSet<_>>();
        let has_missing = || !memo.displaced(&(&names(&known) | &names(&changed))).is_empty();
        let rewritten: Vec<_> = changed.iter().filter(|file| memo.has_name(file)).collect();
        if changed.is_empty() || (changed.len() == 1 || rewritten.is_empty()) && !has_missing() {
            return Ok(false);
        }
        let mut in_place = names(&known);
        for file in rewritten {
            if let Some(taken) = memo.taken(file)
                && !taken.is_empty()
                && taken.length_in(&self.read_text(store, file).await?).is_some()
            {
                in_place.insert(hash(&file.file.name));
            }
        }
        let (mut displaced, mut moves) = (memo.displaced(&in_place), Vec::new());
        if displaced.is_empty() {
            return Ok(false);
        }
        for file in changed {
            let name = hash(&file.file.name);
            if in_place.contains(&name) {
                continue;
            }
            let earlier = match displaced.claim_version(file) {
                None => displaced.claim_prefix(&self.read_text(store, file).await?),
                unchanged => unchanged,
            };
            moves.extend(earlier.map(|earlier| (earlier, name)));
        }
        memo.rename(&moves);
        Ok(!moves.is_empty())
    }

    /// Reads a file without its compression. One that is too long reads as empty, and a damaged one as it is.
    pub(super) async fn read_text(&self, store: &dyn TableStore, file: &StoredFile) -> Result<Bytes> {
        if file.bytes > APPEND_BYTES_MAX as u64 {
            return Ok(Bytes::new());
        }
        let bytes = store.read(file).await?;
        match self.streams.engine()?.decompress(&self.name, &self.live.definition, bytes.clone()).await {
            Err(Error::BadData { .. }) => Ok(bytes),
            text => text,
        }
    }
}
