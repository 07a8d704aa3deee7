//! Finds the part of a log that one version needs, at a cost that does not grow with the log.

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future, stream};
use serde::Deserialize;
use shoal_ports::{StoredFile, TableSource};
use shoal_types::{ErrorClass, Result, is_web_url};

use crate::folder_walk::PAGE_FILES;
use crate::log::{CONCURRENT_CALLS, LOG_FOLDER, LogListing, VersionEntry};
use crate::{DeltaLog, Snapshot};

/// A log of fewer versions is about one page of a listing, which costs less than asking for names one by one.
const LONG_LOG_VERSIONS: u64 = 1_000;

/// How many versions are asked for by name before the log is listed instead.
pub(crate) const PROBED_VERSIONS_MAX: u64 = 1_000;

/// The endings of an entry, and of a checkpoint in one file.
pub(crate) const ENTRY: &str = "json";
pub(crate) const CHECKPOINT: &str = "checkpoint.parquet";

/// What `_last_checkpoint` says. It may be stale.
#[derive(Deserialize)]
pub(crate) struct CheckpointHint {
    pub version: u64,
    #[serde(skip)]
    is_local: bool,
}

impl Snapshot {
    pub(crate) fn has_long_log(&self) -> bool {
        self.version >= LONG_LOG_VERSIONS
    }
}

impl DeltaLog {
    /// Like [`DeltaLog::list_tail`], for a folder that may have no log. A short log or none costs the mesh one call.
    pub(crate) async fn list_short_or_tail(&self) -> Result<LogListing> {
        match self.store.list_page(&self.name_of(LOG_FOLDER), None, PAGE_FILES).await {
            Ok(Some((files, false))) => Ok(self.listing_of(files)),
            Ok(Some((_, true)) | None) => self.list_tail().await,
            Err(error) => self.or_by_names(Err(error), None).await,
        }
    }

    /// Lists the log from its last checkpoint on, or all of it if no hint leads to one.
    pub(crate) async fn list_tail(&self) -> Result<LogListing> {
        self.or_by_names(self.list_from_hint().await, None).await
    }

    async fn list_from_hint(&self) -> Result<LogListing> {
        let Some(CheckpointHint { version, is_local }) = self.checkpoint_hint().await? else {
            return self.list().await;
        };
        // A file system cannot begin a listing at a name.
        if is_local
            && version >= LONG_LOG_VERSIONS
            && let Some(tail) = self.probe_forward(version).await?
        {
            return Ok(tail);
        }
        let after = self.name_of(&format!("{LOG_FOLDER}/{version:020}"));
        let tail = self.listing_of(self.store.list(&self.name_of(LOG_FOLDER), Some(&after)).await?);
        let has_checkpoint = tail.checkpoints().next().is_some_and(|(at, _)| at == version);
        if has_checkpoint { Ok(tail) } else { self.list().await }
    }

    /// Lists at least the files from which `version` is replayed, if the log has them.
    pub(crate) async fn list_for(&self, version: u64) -> Result<LogListing> {
        self.or_by_names(self.list_back_to(version).await, Some(version)).await
    }

    async fn list_back_to(&self, version: u64) -> Result<LogListing> {
        let tail = self.list_from_hint().await?;
        if tail.entries().take(1).chain(tail.checkpoints().take(1)).any(|(at, _)| at <= version) {
            return Ok(tail);
        }
        if tail.latest_version() >= Some(LONG_LOG_VERSIONS)
            && let Some(listing) = self.probe_backward(version).await?
        {
            return Ok(listing);
        }
        self.list().await
    }

    /// Reads the entries of `tail` and then those before it, newest first, until one is gone.
    pub(crate) fn read_backward(&self, tail: &LogListing) -> BoxStream<'_, Result<VersionEntry>> {
        let listed: Vec<_> = tail.entries().rev().map(|(at, file)| (at, Some(file.clone()))).collect();
        let earlier = (0..listed.last().map_or(0, |(at, _)| *at)).rev().map(|at| (at, None));
        let read = move |(at, file): (u64, Option<StoredFile>)| async move {
            match file {
                Some(file) => self.read_entry_unless_deleted(at, file).await,
                None => self.find_entry(at).await,
            }
        };
        let entries = stream::iter(listed.into_iter().chain(earlier)).map(read).buffered(CONCURRENT_CALLS);
        entries.try_take_while(|entry| future::ok(entry.is_some())).try_filter_map(future::ok).boxed()
    }

    pub(crate) async fn checkpoint_hint(&self) -> Result<Option<CheckpointHint>> {
        if is_web_url(self.folder()) {
            return Ok(None);
        }
        let file = match self.store.find(&self.name_of(&format!("{LOG_FOLDER}/_last_checkpoint"))).await {
            // The listing that follows tells the cause better.
            Err(error) if error.class() == ErrorClass::User => None,
            found => found?,
        };
        let Some(file) = file else { return Ok(None) };
        // It may have been replaced meanwhile.
        let content = self.store.read(&file).await.unwrap_or_default();
        let is_local = matches!(file.file.source, TableSource::Local { .. });
        Ok(serde_json::from_slice::<CheckpointHint>(&content).ok().map(|hint| CheckpointHint { is_local, ..hint }))
    }

    /// Looks for the files with these versions and endings, several at a time, and gives them in order.
    pub(crate) fn probe(&self, wanted: Vec<(u64, &str)>) -> BoxStream<'static, Result<Option<StoredFile>>> {
        let name = |(version, ending): (u64, &str)| self.name_of(&format!("{LOG_FOLDER}/{version:020}.{ending}"));
        let (names, store): (Vec<String>, _) = (wanted.into_iter().map(name).collect(), self.store.clone());
        stream::iter(names).map(move |name| store.find(&name)).buffered(CONCURRENT_CALLS).boxed()
    }

    /// The checkpoint of `version`, and the entries from there to the end of the log.
    async fn probe_forward(&self, version: u64) -> Result<Option<LogListing>> {
        let mut wanted = vec![(version, CHECKPOINT)];
        wanted.extend((version..version.saturating_add(PROBED_VERSIONS_MAX)).map(|at| (at, ENTRY)));
        let (mut probes, mut files) = (self.probe(wanted), Vec::new());
        while let Some(found) = probes.try_next().await? {
            match found {
                Some(file) => files.push(file),
                None => return Ok((files.len() > 1).then(|| self.listing_of(files))),
            }
        }
        Ok(None)
    }

    /// The entries up to `version`, from the last checkpoint before it or from the first of all.
    async fn probe_backward(&self, version: u64) -> Result<Option<LogListing>> {
        let versions = (version.saturating_sub(PROBED_VERSIONS_MAX)..=version).rev();
        let mut probes = self.probe(versions.clone().flat_map(|at| [(at, ENTRY), (at, CHECKPOINT)]).collect());
        let mut files = Vec::new();
        for at in versions {
            let Some(entry) = probes.try_next().await?.flatten() else { break };
            let checkpoint = probes.try_next().await?.flatten();
            let is_start = at == 0 || checkpoint.is_some();
            files.push(entry);
            files.extend(checkpoint);
            if is_start {
                files.reverse();
                return Ok(Some(self.listing_of(files)));
            }
        }
        Ok(None)
    }
}
