//! Finds the files of a version by their names, when the log cannot be listed.
//!
//! A survey only suggests names. Each file that is used, and the absence of the next entry, is read from its quorum.
//! `docs/design/surveys.md` has the argument.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use futures::{FutureExt, TryStreamExt};
use shoal_ports::StoredFile;
use shoal_types::{Error, Result};

use crate::DeltaLog;
use crate::log::{LOG_FOLDER, LogAnchor, LogListing, VersionEntry};
use crate::log_tail::{ENTRY, PROBED_VERSIONS_MAX};

/// After so many entries, a survey skips ahead to the part of the log that is needed.
const ENTRIES_BEFORE_SKIP: usize = 256;

/// The files that a log may have.
#[derive(Default)]
struct LogCandidates {
    entries: BTreeSet<u64>,
    /// For each version, what follows it in the names of its checkpoints' files.
    checkpoints: BTreeMap<u64, Vec<String>>,
}

impl DeltaLog {
    /// Passes a listing on. If it had no quorum, finds the files from which `version`, or else the latest version, is
    /// replayed. The listing's error stands if single names do not prove what the log holds.
    pub(crate) async fn or_by_names(&self, listed: Result<LogListing>, version: Option<u64>) -> Result<LogListing> {
        match listed {
            Err(cause @ Error::NoQuorum { .. }) => {
                Ok(self.listing_of(self.files_by_name(version).await?.ok_or(cause)?))
            }
            listed => listed,
        }
    }

    fn files_by_name(&self, version: Option<u64>) -> BoxFuture<'_, Result<Option<Vec<StoredFile>>>> {
        async move {
            let Some(candidates) = self.survey_log(version).await? else { return Ok(None) };
            let last = match version {
                Some(version) => self.find_entry(version).await?,
                None => self.find_last_entry(&candidates).await?,
            };
            let Some(last) = last else {
                let may_have_log =
                    version.is_some() || !candidates.checkpoints.is_empty() || self.checkpoint_hint().await?.is_some();
                return Ok((!may_have_log).then(Vec::new));
            };
            // A checkpoint is a version even without its entry.
            if version.is_none() && candidates.checkpoints.keys().any(|at| *at > last.version) {
                return Ok(None);
            }
            let earlier = match last.actions.drops_table() {
                true => Some(Vec::new()),
                false => self.files_before_entry(last.version, &candidates).await?,
            };
            // While this entry exists, no later one has been deleted, and no other table has taken the folder.
            let is_same_log = self.exists(&LogAnchor::of(&last.file)).await?;
            Ok(earlier.filter(|_| is_same_log).map(|earlier| [earlier, vec![last.file]].concat()))
        }
        .boxed()
    }

    async fn survey_log(&self, version: Option<u64>) -> Result<Option<LogCandidates>> {
        let folder = self.name_of(LOG_FOLDER);
        let mut candidates = LogCandidates::default();
        let mut after = None;
        let mut has_skipped = false;
        loop {
            let Some(mut names) = self.store.survey(&folder, after.as_deref()).await? else { return Ok(None) };
            names.iter().filter_map(|name| name.get(folder.len() + 1..)).for_each(|path| candidates.add(path));
            after = names.pop();
            if after.is_none() || version.is_some() && candidates.entries.last() > version.as_ref() {
                return Ok(Some(candidates));
            }
            if !has_skipped && candidates.entries.len() >= ENTRIES_BEFORE_SKIP {
                has_skipped = true;
                let hinted = self.checkpoint_hint().await.ok().flatten().map_or(0, |hint| hint.version);
                let start = version.unwrap_or(hinted).min(hinted).saturating_sub(PROBED_VERSIONS_MAX);
                after = after.max(Some(format!("{folder}/{start:020}")));
            }
        }
    }

    /// Finds the newest candidate that exists, and reads on from there until an entry is absent.
    async fn find_last_entry(&self, candidates: &LogCandidates) -> Result<Option<VersionEntry>> {
        let mut last = None;
        for version in candidates.entries.iter().rev() {
            last = self.find_entry(*version).await?;
            if last.is_some() {
                break;
            }
        }
        while let Some(next) = self.find_entry(last.as_ref().map_or(0, |it| it.version + 1)).await? {
            last = Some(next);
        }
        Ok(last)
    }

    /// Finds the newest readable checkpoint up to `version`, and the entries between the two. `None` if one is absent.
    async fn files_before_entry(&self, version: u64, candidates: &LogCandidates) -> Result<Option<Vec<StoredFile>>> {
        let mut files = Vec::new();
        let mut first = 0;
        for (at, endings) in candidates.checkpoints.range(..=version).rev() {
            let wanted = endings.iter().map(|ending| (*at, ending.as_str())).collect();
            let found: Vec<_> = match self.probe(wanted).try_collect::<Vec<_>>().await {
                Err(Error::NoQuorum { .. }) => continue,
                found => found?.into_iter().flatten().collect(),
            };
            if has_whole_checkpoint(&found) {
                files = found;
                first = at + 1;
                break;
            }
        }
        // In batches, since a stray file may have any version in its name.
        for start in (first..version).step_by(PROBED_VERSIONS_MAX as usize) {
            let wanted = (start..version).take(PROBED_VERSIONS_MAX as usize).map(|at| (at, ENTRY)).collect();
            let mut probes = self.probe(wanted);
            while let Some(found) = probes.try_next().await? {
                let Some(entry) = found else { return Ok(None) };
                files.push(entry);
            }
        }
        Ok(Some(files))
    }
}

impl LogCandidates {
    fn add(&mut self, path: &str) {
        let Some((digits, ending)) = path.split_once('.').filter(|(digits, _)| digits.len() == 20) else { return };
        let Some(version) = digits.parse().ok().filter(|version| *version < u64::MAX) else { return };
        if ending == ENTRY {
            self.entries.insert(version);
        } else if ending.starts_with("checkpoint.") && (ending.ends_with(".parquet") || ending.ends_with(".json")) {
            self.checkpoints.entry(version).or_default().push(ending.to_owned());
        }
    }
}

/// Whether the checkpoint files of one version include a single file, or all of `….checkpoint.PART.PARTS.parquet`.
fn has_whole_checkpoint(files: &[StoredFile]) -> bool {
    let parts_of = |file: &StoredFile| {
        let (_, ending) = file.file.name.rsplit_once(".checkpoint.")?;
        ending.split('.').nth(1)?.parse::<usize>().ok()
    };
    let is_whole = |parts| files.iter().filter(|file| parts_of(file) == Some(parts)).count() == parts;
    files.iter().any(|file| parts_of(file).is_none_or(is_whole))
}
