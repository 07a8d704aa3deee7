//! Finds and deletes the files in a table's folder that no version needs any more.

use std::collections::HashSet;

use futures::future::try_join_all;
use shoal_ports::{StoredFile, TableFile};
use shoal_types::{Error, Result};

use crate::contents::{foreign_table_of, is_change_data, is_named_like_data, is_staged};
use crate::log::CONCURRENT_CALLS;
use crate::{DeltaLog, Snapshot};

/// The files that the versions after a snapshot have added and removed, as far as they were read.
struct LaterVersions<'a> {
    snapshot: &'a Snapshot,
    read: u64,
    added: HashSet<String>,
    removed: HashSet<String>,
}

impl DeltaLog {
    /// The files that neither `snapshot` nor a later version uses, and that were removed at least `retain_ms` ago.
    /// Change data, and a file that was never committed, count from when they were written. Other hidden files, and
    /// nested tables and streams, are never among them.
    ///
    /// # Errors
    /// If it cannot show which files are unused: the table has an unknown feature or a second format, or a file
    /// that it uses is not in the listing.
    pub async fn unreferenced_files(
        &self,
        snapshot: &Snapshot,
        retain_ms: u64,
        now_ms: u64,
    ) -> Result<Vec<StoredFile>> {
        let stored = self.store.list(self.folder(), None).await?;
        let listed: HashSet<&str> = stored.iter().map(|file| self.path_of(file)).collect();
        let has_second_format = listed.iter().any(|path| foreign_table_of(path) == Some(""));
        let second_format = has_second_format.then(|| "it is an Iceberg or Hudi table too".to_owned());
        if let Some(why) = snapshot.protocol.obstacle_to_vacuum().or(second_format) {
            return Err(self.cannot_vacuum(&why));
        }
        let mentioned = self.mentioned_files(&self.list().await?, snapshot.version).await?;
        let mut later = LaterVersions::after(snapshot);
        later.catch_up(self).await?;
        let mut used = later.added;
        for file in &snapshot.files {
            for path in self.paths(&file.uri, file.deletion_vector.as_ref())? {
                // It may be listed under another spelling, and would then look unused.
                if !listed.contains(path.as_str()) && !later.removed.contains(&path) {
                    return Err(match self.store.find(&self.name_of(&path)).await? {
                        Some(_) => self.cannot_vacuum(&format!("its file '{path}' is not listed by that name")),
                        None => self.lost_file(snapshot, &path),
                    });
                }
                used.insert(path);
            }
        }
        let owns_orphans = !self.may_be_partition().await?;
        let is_old = |since_ms: u64| now_ms.saturating_sub(since_ms) >= retain_ms;
        let is_expired = |file: &&StoredFile| {
            let path = self.path_of(file);
            let since_ms = match mentioned.get(path) {
                _ if is_staged(path) || is_change_data(path) && path.ends_with(".parquet") => file.modified_ms,
                _ if path.split('/').any(TableFile::is_hidden) => return false,
                Some(removed_ms) => removed_ms.unwrap_or(file.modified_ms),
                None if owns_orphans && is_named_like_data(path, "") => file.modified_ms,
                None => return false,
            };
            !used.contains(path) && is_old(since_ms)
        };
        let writes = self.local_writes(&stored).await?;
        let killed = writes.iter().filter(|files| files.iter().all(|file| is_old(file.modified_ms))).flatten();
        Ok(self.without_nested(&stored).into_iter().filter(is_expired).chain(killed).cloned().collect())
    }

    /// Deletes [unreferenced files](DeltaLog::unreferenced_files), and returns them. It spares those that a version
    /// adds meanwhile, as `RESTORE` does.
    pub async fn vacuum(&self, snapshot: &Snapshot, files: &[StoredFile]) -> Result<Vec<StoredFile>> {
        let (mut later, mut deleted) = (LaterVersions::after(snapshot), Vec::new());
        for batch in files.chunks(CONCURRENT_CALLS) {
            later.catch_up(self).await?;
            let unused: Vec<_> = batch.iter().filter(|it| !later.added.contains(self.path_of(it))).cloned().collect();
            try_join_all(unused.iter().map(|file| self.store.remove(file)).collect::<Vec<_>>()).await?;
            deleted.extend(unused);
        }
        Ok(deleted)
    }

    fn cannot_vacuum(&self, why: &str) -> Error {
        Error::invalid(
            format!("Shoal cannot tell which files of the Delta table '{}' are unused: {why}", self.folder()),
            "nothing was deleted; vacuum it with the engine that wrote it",
        )
    }
}

impl<'a> LaterVersions<'a> {
    fn after(snapshot: &'a Snapshot) -> Self {
        Self { snapshot, read: snapshot.version, added: HashSet::new(), removed: HashSet::new() }
    }

    /// Reads on to the end of the log. Fails if the table was dropped, or has got new features.
    async fn catch_up(&mut self, log: &DeltaLog) -> Result<()> {
        let changed = || Error::Conflict {
            name: log.folder().to_owned(),
            found: "the table was dropped or its protocol changed during VACUUM, which has stopped".into(),
        };
        while let Some(entry) = log.find_entry(self.read + 1).await? {
            if entry.actions.protocol.as_ref().is_some_and(|protocol| protocol.obstacle_to_vacuum().is_some()) {
                return Err(changed());
            }
            for (paths, files) in [(&mut self.added, entry.actions.added), (&mut self.removed, entry.actions.removed)] {
                for file in files {
                    paths.extend(log.paths(&file.path, file.deletion_vector.as_ref())?);
                }
            }
            self.read += 1;
        }
        if log.exists(&self.snapshot.anchor).await? { Ok(()) } else { Err(changed()) }
    }
}
