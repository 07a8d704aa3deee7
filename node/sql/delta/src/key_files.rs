//! The hidden files that a table keeps for its keys: links to related tables, and sequences.
//!
//! They are outside the log, so writing them conflicts with no commit, and no rollback undoes them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use shoal_ports::StoredFile;
use shoal_types::{Error, Result};

use crate::relative_path::{follow, path_between};
use crate::{DeltaLog, TableKey};

const KEYS_FOLDER: &str = "_shoal_keys";

impl DeltaLog {
    /// Records in both folders that a foreign key connects their tables.
    pub async fn link(&self, other: &Self, key: &TableKey) -> Result<()> {
        for (from, to) in [(other, self), (self, other)] {
            from.store.create(&from.link_name(to.folder(), key), Bytes::from_static(b"\n")).await?;
        }
        Ok(())
    }

    /// The folders of all tables that a foreign key may connect with this one.
    pub async fn linked_folders(&self) -> Result<Vec<String>> {
        self.link_targets(&self.name_of(&format!("{KEYS_FOLDER}/links"))).await
    }

    /// The folders that have both links of a foreign key with this one. A copy of a table has only its own.
    pub async fn folders_linked_by(&self, key: &TableKey) -> Result<Vec<String>> {
        let mut linked = Vec::new();
        for folder in self.link_targets(&self.links_of(key)).await? {
            let back = Self::new(Arc::clone(&self.store), &folder).link_name(self.folder(), key);
            linked.extend(self.store.find(&back).await?.map(|_| folder));
        }
        Ok(linked)
    }

    /// Lists the files of the sequences, and the links from and to some keys.
    pub async fn key_files(&self, keys: &[TableKey]) -> Result<Vec<StoredFile>> {
        let (all, links) = (self.name_of(KEYS_FOLDER), self.name_of(&format!("{KEYS_FOLDER}/links/")));
        let mut files = self.store.list(&all, None).await?;
        let is_of_keys = |link: &str| keys.iter().any(|key| link.contains(&key.id));
        files.retain(|stored| stored.file.name.strip_prefix(&links).is_none_or(is_of_keys));
        Ok(files)
    }

    fn links_of(&self, key: &TableKey) -> String {
        self.name_of(&format!("{KEYS_FOLDER}/links/{}_{}", key.id, key.referenced_id().unwrap_or_default()))
    }

    fn link_name(&self, other: &str, key: &TableKey) -> String {
        format!("{}/{}", self.links_of(key), utf8_percent_encode(&path_between(self.folder(), other), NON_ALPHANUMERIC))
    }

    async fn link_targets(&self, folder: &str) -> Result<Vec<String>> {
        let links = self.store.list(folder, None).await?;
        let target = |link| follow(self.folder(), &percent_decode_str(last_part(link)).decode_utf8_lossy());
        let targets: BTreeSet<_> = links.iter().filter(|link| !last_part(link).starts_with('.')).map(target).collect();
        Ok(targets.into_iter().collect())
    }

    /// Reserves `count` numbers of a sequence, and returns the first. It is at least `least`.
    ///
    /// Each reservation creates the file of the next generation, which holds the next free number.
    pub async fn reserve_numbers(&self, sequence: &str, least: i64, count: i64) -> Result<i64> {
        let folder = self.name_of(&format!("{KEYS_FOLDER}/sequences/{sequence}"));
        let generations = async || {
            let files = self.store.list(&folder, None).await?.into_iter();
            let numbered = files.filter_map(|file| Some((last_part(&file).parse::<u64>().ok()?, file)));
            Result::<Vec<_>>::Ok(numbered.collect())
        };
        // Each round that fails is another writer's success, so the rounds need no limit.
        loop {
            let (generation, first) = match generations().await?.last() {
                None => (0, least),
                Some((generation, file)) => match self.store.read(file).await {
                    Ok(text) => (generation + 1, serde_json::from_slice(&text).map_err(|error| self.damaged(error))?),
                    Err(_) if self.store.find(&file.file.name).await?.is_none() => continue,
                    Err(error) => return Err(error),
                },
            };
            let first = least.max(first);
            let exhausted = || Error::invalid("an identity column has no more numbers", "nothing was changed");
            let next = first.checked_add(count).ok_or_else(exhausted)?;
            if !self.store.create(&format!("{folder}/{generation:020}"), format!("{next}\n").into()).await? {
                continue;
            }
            // The name may have been free only because a later writer had deleted that generation.
            if let [earlier @ .., (last, _)] = &generations().await?[..]
                && *last == generation
            {
                // The one before stays, so that a listing under way cannot miss both.
                for (_, file) in earlier.iter().rev().skip(1) {
                    self.store.remove(file).await?;
                }
                return Ok(first);
            }
        }
    }
}

fn last_part(file: &StoredFile) -> &str {
    file.file.name.rsplit('/').next().unwrap_or_default()
}
