//! Finds and deletes the files in a table's folder that no version needs any more.

use std::collections::{HashMap, HashSet};

use futures::future::try_join_all;
use shoal_ports::{StoredFile, TableFile};
use shoal_types::{Error, ErrorClass, Result};

use crate::contents::{CHANGE_DATA_FOLDER, foreign_table_of, is_change_data, is_named_like_data, is_staged};
use crate::folder_walk::without_content;
use crate::log::CONCURRENT_CALLS;
use crate::replay::open;
use crate::settings::DAY_MS;
use crate::{DeltaLog, Snapshot};

/// The files in a table's folder, and the paths that its log mentions with the time of their last removal.
type Survey = (Vec<StoredFile>, HashMap<String, Option<u64>>);

/// How long unused files stay.
#[derive(Clone, Copy)]
struct Retention {
    removed_ms: u64,
    /// For those that the log does not mention.
    unknown_ms: u64,
    /// Of those, only Parquet files whose names begin so are deleted.
    prefix: &'static str,
    /// What the log mentioned at this time counts as mentioned.
    earlier_ms: Option<u64>,
}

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
        self.unused_files(
            snapshot,
            Retention { removed_ms: retain_ms, unknown_ms: retain_ms, prefix: "", earlier_ms: None },
            now_ms,
        )
        .await
    }

    /// Like [`DeltaLog::unreferenced_files`], for a vacuum that nobody has asked for. A file that the log does not
    /// mention must be named like a writer's, and be a day old: its write may be under way.
    ///
    /// A checkpoint forgets a removal as it expires. So with a shorter retention, it also asks the version that was
    /// the latest at the last vacuum, at `last_ms`.
    pub async fn expired_files(
        &self,
        snapshot: &Snapshot,
        retain_ms: u64,
        last_ms: u64,
        now_ms: u64,
    ) -> Result<Vec<StoredFile>> {
        let (unknown_ms, earlier_ms) = (retain_ms.max(DAY_MS), (retain_ms < DAY_MS).then_some(last_ms));
        let retention = Retention { removed_ms: retain_ms, unknown_ms, prefix: "part-", earlier_ms };
        self.unused_files(snapshot, retention, now_ms).await
    }

    async fn unused_files(&self, snapshot: &Snapshot, retention: Retention, now_ms: u64) -> Result<Vec<StoredFile>> {
        if let Some(why) = snapshot.protocol.obstacle_to_vacuum() {
            return Err(self.cannot_vacuum(&why));
        }
        let owns_orphans = !self.may_be_partition().await?;
        let (stored, mut mentioned) = match self.survey_by_checkpoint(snapshot, retention, owns_orphans).await? {
            Some(survey) => survey,
            None => {
                let stored = self.store.list(self.folder(), None).await?;
                (stored, self.mentioned_files(&self.list().await?, snapshot.version).await?)
            }
        };
        if let Some(earlier_ms) = retention.earlier_ms {
            for path in self.mentioned_at(snapshot, earlier_ms).await? {
                mentioned.entry(path).or_default();
            }
        }
        let listed: HashSet<&str> = stored.iter().map(|file| self.path_of(file)).collect();
        if listed.iter().any(|path| foreign_table_of(path) == Some("")) {
            return Err(self.cannot_vacuum("it is an Iceberg or Hudi table too"));
        }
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
        let is_old = |since_ms: u64, retain_ms: u64| now_ms.saturating_sub(since_ms) >= retain_ms;
        let is_expired = |file: &&StoredFile| {
            let path = self.path_of(file);
            let (since_ms, retain_ms) = match mentioned.get(path) {
                _ if is_staged(path) || is_change_data(path) && path.ends_with(".parquet") => {
                    (file.modified_ms, retention.unknown_ms)
                }
                _ if path.split('/').any(TableFile::is_hidden) => return false,
                Some(removed_ms) => (removed_ms.unwrap_or(file.modified_ms), retention.removed_ms),
                None if owns_orphans && is_named_like_data(path, retention.prefix) => {
                    (file.modified_ms, retention.unknown_ms)
                }
                None => return false,
            };
            !used.contains(path) && is_old(since_ms, retain_ms)
        };
        let writes = self.local_writes(&stored).await?;
        let is_killed = |files: &&Vec<StoredFile>| files.iter().all(|it| is_old(it.modified_ms, retention.unknown_ms));
        let killed = writes.iter().filter(is_killed).flatten();
        Ok(self.without_nested(&stored).into_iter().filter(is_expired).chain(killed).cloned().collect())
    }

    /// The paths that the log mentioned at an earlier time; none if it no longer tells.
    async fn mentioned_at(&self, snapshot: &Snapshot, time_ms: u64) -> Result<Vec<String>> {
        let (Some(version), _) = self.search_by_time(snapshot.version, time_ms.cast_signed()).await? else {
            return Ok(Vec::new());
        };
        match self.mentioned_files(&self.list_for(version).await?, version).await {
            Err(error) if error.class() == ErrorClass::User => Ok(Vec::new()),
            mentioned => Ok(mentioned?.into_keys().collect()),
        }
    }

    /// Surveys a table with a long log without reading all of that. A checkpoint has the removals within the table's
    /// retention, so a file that it does not mention was removed earlier, or never committed.
    ///
    /// Returns `None` if only the whole log can tell.
    async fn survey_by_checkpoint(
        &self,
        snapshot: &Snapshot,
        retention: Retention,
        owns_orphans: bool,
    ) -> Result<Option<Survey>> {
        if !snapshot.has_long_log() || !owns_orphans {
            return Ok(None);
        }
        let (version, tail) = (snapshot.version, self.list_for(snapshot.version).await?);
        let remembered = self.with_kernel(tail.files.clone(), move |kernel| {
            Ok(open(kernel, version)?.table_properties().deleted_file_retention_duration)
        });
        let remembered_ms = remembered.await?.map_or(u128::from(7 * DAY_MS), |time| time.as_millis());
        if u128::from(retention.removed_ms) > remembered_ms {
            return Ok(None);
        }
        let mentioned = self.mentioned_files(&tail, version).await?;
        let (paths, mut stored) = (Vec::from_iter(mentioned.keys().map(String::as_str)), Vec::new());
        self.walk_data(&paths, &mut |file| stored.push(without_content(file))).await?;
        // These sort before the log, where the walk may not have been.
        for folder in [".hoodie", CHANGE_DATA_FOLDER] {
            if !stored.iter().any(|file| self.path_of(file).split('/').next() == Some(folder)) {
                stored.extend(self.store.list(&self.name_of(folder), None).await?);
            }
        }
        // Such as the files that Spark puts into folders with random names.
        let is_unexplained = |file: &StoredFile| {
            let path = self.path_of(file);
            let is_visible = path.ends_with(".parquet") && !path.split('/').any(TableFile::is_hidden);
            is_visible && !mentioned.contains_key(path) && !is_named_like_data(path, "")
        };
        let has_unexplained = self.without_nested(&stored).into_iter().any(is_unexplained);
        Ok((!has_unexplained).then_some((stored, mentioned)))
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
        let changed = || {
            Error::conflict(
                log.folder().to_owned(),
                "the table was dropped or its protocol changed during VACUUM, which has stopped",
            )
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
