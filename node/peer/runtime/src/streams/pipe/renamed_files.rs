//! Recognizes the files of a folder that were renamed, as logs are when they are rotated.
//!
//! A file is a renamed one if it has the content that was taken under a name which no longer has it. A copy beside its
//! original is another file, unless its name is derived from the original's.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use shoal_ports::{StoredFile, TableStore};
use shoal_types::{Error, Result};

use super::Pipe;
use super::file_memo::{FileMemo, hash};
use super::text_file::whole_lines;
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
        let (known, mut changed): (Vec<_>, Vec<_>) = listed.iter().partition(|file| memo.has_version(file));
        changed.sort_by_key(|file| &file.file.name);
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
                None => displaced.claim_prefix(file, &self.read_text(store, file).await?),
                unchanged => unchanged,
            };
            moves.extend(earlier.map(|earlier| (earlier, name)));
        }
        memo.rename(&moves);
        Ok(!moves.is_empty())
    }

    /// Divides the lines of a file and of its copy between the two, so that each is read once. Returns whether there
    /// were any copies.
    ///
    /// A copy has the name of its original with an addition, as `app.log.1.gz` or `app-1.log`, and begins alike. It gives
    /// the lines that have not been taken yet, since the original is about to be truncated or removed.
    pub(super) async fn follow_copies(
        &self,
        store: &dyn TableStore,
        listed: &[StoredFile],
        memo: &mut FileMemo,
    ) -> Result<bool> {
        let by_name: BTreeMap<&str, _> = listed.iter().map(|file| (file.file.name.as_str(), file)).collect();
        let mut has_copies = false;
        for (name, copy) in &by_name {
            if memo.has_version(copy) {
                continue;
            }
            let originals: Vec<_> = original_names(name).filter_map(|name| by_name.get(name.as_str())).collect();
            if originals.is_empty() {
                continue;
            }
            let text = self.read_text(store, copy).await?;
            let taken_of = |memo: &FileMemo, file, text: &[u8]| memo.taken(file)?.length_in(text);
            let own = taken_of(memo, copy, &text).filter(|_| memo.has_name(copy));
            if text.is_empty() || text.contains(&0) || own.is_some() && memo.is_unread(copy) {
                continue;
            }
            for original in originals {
                let whole = self.read_text(store, original).await?;
                let Some(taken) = taken_of(memo, original, &whole) else { continue };
                let is_copy = whole.starts_with(&text) || taken > 0 && text.starts_with(&whole);
                if !is_copy || own > Some(taken.min(text.len())) {
                    continue;
                }
                let common = if text == whole { text.len() } else { whole_lines(&text[..text.len().min(whole.len())]) };
                if own.is_none() {
                    memo.retire(hash(name));
                }
                memo.read_on_after(copy, &text[..taken.min(text.len())]);
                if common > taken {
                    memo.read_on_after(original, &whole[..common]);
                }
                has_copies = true;
                break;
            }
        }
        Ok(has_copies)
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

/// The names that a copy's original may have: its own name up to a separator, with or without a later extension.
///
/// With logrotate's `delaycompress`, `app.log.2.gz` is also a copy of `app.log.1`.
fn original_names(copy: &str) -> impl Iterator<Item = String> {
    let uncompressed = || {
        let (stem, number) = copy.rsplit_once('.')?.0.rsplit_once('.')?;
        Some(format!("{stem}.{}", number.parse::<u32>().ok()?.checked_sub(1)?))
    };
    let shortened = copy.rmatch_indices(['.', '-', '_']).flat_map(|(at, _)| {
        let (stem, rest) = (&copy[..at], &copy[at + 1..]);
        let extensions = rest.split('.').skip(1).map(move |extension| format!("{stem}.{extension}"));
        [stem.to_owned()].into_iter().chain(extensions)
    });
    shortened.chain(uncompressed())
}
