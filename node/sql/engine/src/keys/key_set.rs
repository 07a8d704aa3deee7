//! Holds the keys that some files have and others lack, and searches further files for them.
//!
//! Keys are compared by a hash of 128 bits. A large set is processed in passes, each of which takes a part of the hashes.

use std::sync::{Arc, OnceLock};

use futures::TryStreamExt;
use shoal_types::Result;

use super::reader::{KeyFiles, KeyRange, KeyReader};

/// The rows of one pass. Their hashes take 128 MiB.
const PASS_ROWS_MAX: u64 = 8 << 20;
/// Up to this many keys are each compared with the bounds of files. Further ones are merged by batch.
const EXACT_RANGES_MAX: usize = 1024;

/// The keys that are in `files` and not in `except`.
pub(super) struct KeySet {
    files: KeyFiles,
    except: Option<KeyFiles>,
    /// The only pass of a small set, which is read once.
    whole: OnceLock<Arc<Pass>>,
}

/// A property of a key that breaks a constraint.
#[derive(Clone, Copy)]
pub(super) enum Search<'a> {
    Any,
    /// It occurs twice in the set's own files, or also in these.
    Duplicate(&'a KeyFiles),
    In(&'a KeyFiles),
    NotIn(&'a KeyFiles),
    /// It is in the first files, and not in the second.
    OnlyIn(&'a KeyFiles, &'a KeyFiles),
}

struct Pass {
    /// Sorted.
    hashes: Vec<u128>,
    ranges: Vec<KeyRange>,
    /// A key that the files have several times, and more often than the excepted ones.
    repeated: Option<u128>,
}

impl KeySet {
    pub(super) fn new(files: KeyFiles, except: Option<KeyFiles>) -> Self {
        Self { files, except, whole: OnceLock::new() }
    }

    /// Returns one of the keys with a property, formatted for a message.
    pub(super) async fn find(&self, reader: &KeyReader, search: Search<'_>) -> Result<Option<String>> {
        if self.files.files.is_empty()
            || matches!(search, Search::In(it) | Search::OnlyIn(it, _) if it.files.is_empty())
        {
            return Ok(None);
        }
        let files = self.files.files.iter().chain(self.except.iter().flat_map(|it| &it.files));
        let passes = files.map(|file| file.live_rows.unwrap_or(file.bytes)).sum::<u64>().div_ceil(PASS_ROWS_MAX).max(1);
        for number in 0..passes {
            let pass = match self.whole.get() {
                Some(pass) => Arc::clone(pass),
                None => Arc::new(self.read_pass(reader, number, passes).await?),
            };
            if passes == 1 {
                self.whole.get_or_init(|| Arc::clone(&pass));
            }
            if let Some(hash) = pass.find(reader, search).await? {
                return self.show(reader, hash).await.map(Some);
            }
        }
        Ok(None)
    }

    async fn read_pass(&self, reader: &KeyReader, number: u64, passes: u64) -> Result<Pass> {
        let is_due = |hash: u128| hash as u64 % passes == number;
        let mut excepted = Vec::new();
        if let Some(except) = &self.except {
            let mut batches = reader.scan(except, None)?;
            while let Some(batch) = batches.try_next().await? {
                excepted.extend(batch.hashes.iter().map(|(_, hash)| *hash).filter(|hash| is_due(*hash)));
            }
        }
        excepted.sort_unstable();
        let is_new = |hash: &u128| excepted.binary_search(hash).is_err();
        let (mut hashes, mut ranges, mut batches) = (Vec::new(), Vec::new(), reader.scan(&self.files, None)?);
        while let Some(batch) = batches.try_next().await? {
            let due = batch.hashes.iter().filter(|(_, hash)| is_due(*hash));
            hashes.extend(due.clone().map(|(_, hash)| *hash));
            let new_rows: Vec<usize> = due.filter(|(_, hash)| is_new(hash)).map(|(row, _)| *row).collect();
            let rows_per_range = if ranges.len() + new_rows.len() <= EXACT_RANGES_MAX { 1 } else { usize::MAX };
            ranges.extend(new_rows.chunks(rows_per_range).map(|rows| batch.range_of(rows)));
        }
        hashes.sort_unstable();
        let times_excepted =
            |hash: u128| excepted.partition_point(|it| *it <= hash) - excepted.partition_point(|it| *it < hash);
        let mut runs = hashes.chunk_by(|one, other| one == other);
        let repeated = runs.find(|run| run.len() > 1 && run.len() > times_excepted(run[0])).map(|run| run[0]);
        hashes.dedup();
        hashes.retain(is_new);
        Ok(Pass { hashes, ranges, repeated })
    }

    async fn show(&self, reader: &KeyReader, wanted: u128) -> Result<String> {
        let mut batches = reader.scan(&self.files, None)?;
        while let Some(batch) = batches.try_next().await? {
            if let Some((row, _)) = batch.hashes.iter().find(|(_, hash)| *hash == wanted) {
                return Ok(batch.show(*row));
            }
        }
        Ok(String::new())
    }
}

impl Pass {
    async fn find(&self, reader: &KeyReader, search: Search<'_>) -> Result<Option<u128>> {
        let at = match search {
            Search::Any => return Ok(self.repeated.or(self.hashes.first().copied())),
            Search::Duplicate(_) if self.repeated.is_some() => return Ok(self.repeated),
            Search::Duplicate(files) | Search::In(files) => {
                self.found_in(reader, files).await?.iter().position(|it| *it)
            }
            Search::NotIn(files) => self.found_in(reader, files).await?.iter().position(|it| !it),
            Search::OnlyIn(files, others) => {
                let found = self.found_in(reader, files).await?;
                if !found.contains(&true) {
                    return Ok(None);
                }
                let in_others = self.found_in(reader, others).await?;
                found.into_iter().zip(in_others).position(|(is_found, is_in_others)| is_found && !is_in_others)
            }
        };
        Ok(at.map(|at| self.hashes[at]))
    }

    /// Returns for each key whether the files have it.
    async fn found_in(&self, reader: &KeyReader, files: &KeyFiles) -> Result<Vec<bool>> {
        let (mut found, mut missing) = (vec![false; self.hashes.len()], self.hashes.len());
        if missing == 0 {
            return Ok(found);
        }
        let mut batches = reader.scan(files, Some(&self.ranges))?;
        while missing > 0
            && let Some(batch) = batches.try_next().await?
        {
            for at in batch.hashes.iter().filter_map(|(_, hash)| self.hashes.binary_search(hash).ok()) {
                missing -= usize::from(!std::mem::replace(&mut found[at], true));
            }
        }
        Ok(found)
    }
}
