//! A table as a stream of files: those of one snapshot, and then those that each later version adds.

use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use crate::{AsOf, DataFile, DeltaLog, SnapshotCache};

/// The next file to read.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeltaPosition {
    pub version: u64,
    pub index: usize,
    /// Whether `index` counts all files of the version, and not only those that it adds.
    pub is_snapshot: bool,
}

/// What a stream does with a version that removes rows.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RemovalPolicy {
    #[default]
    Fail,
    /// It passes over one that adds no file.
    IgnoreDeletes,
    /// It reads the rewritten files again.
    IgnoreChanges,
    SkipCommit,
}

/// The files between two positions.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeltaSlice {
    pub from: DeltaPosition,
    pub until: DeltaPosition,
    pub removals: RemovalPolicy,
}

/// The size of a micro-batch. It takes its first file whatever that weighs.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimit {
    pub files: u64,
    pub bytes: u64,
}

impl BatchLimit {
    pub const NONE: Self = Self { files: u64::MAX, bytes: u64::MAX };
}

impl DeltaPosition {
    /// The first file that a version adds.
    pub fn before(version: u64) -> Self {
        Self { version, index: 0, is_snapshot: false }
    }

    fn precedes(self, other: Self) -> bool {
        (self.version, self.index) < (other.version, other.index)
    }
}

impl DeltaLog {
    /// Returns the first files of a slice, and the position after them.
    pub async fn files_of_slice(
        &self,
        cache: &SnapshotCache,
        slice: DeltaSlice,
        limit: BatchLimit,
    ) -> Result<(Vec<DataFile>, DeltaPosition)> {
        let (mut taken, mut bytes, mut at) = (Vec::new(), 0_u64, slice.from);
        while at.precedes(slice.until) && (taken.len() as u64) < limit.files {
            let files = match at.is_snapshot {
                true => self.as_of(cache, AsOf::Version(at.version)).await?.map(|snapshot| snapshot.files.clone()),
                false => self.added_by(at.version, slice.removals).await?,
            };
            let files = files.ok_or_else(|| {
                let what = format!("the log of '{}' no longer has version {}", self.folder(), at.version);
                Error::invalid(what, "start the stream with a new checkpoint")
            })?;
            for file in files.into_iter().skip(at.index) {
                bytes = bytes.saturating_add(file.bytes);
                let is_full = taken.len() as u64 >= limit.files || (bytes > limit.bytes && !taken.is_empty());
                if is_full || !at.precedes(slice.until) {
                    return Ok((taken, at));
                }
                taken.push(file);
                at.index += 1;
            }
            at = DeltaPosition::before(at.version + 1);
        }
        Ok((taken, at))
    }

    async fn added_by(&self, version: u64, removals: RemovalPolicy) -> Result<Option<Vec<DataFile>>> {
        let Some(mut actions) = self.find_entry(version).await?.map(|entry| entry.actions) else { return Ok(None) };
        actions.added.retain(|file| file.data_change != Some(false));
        if actions.removed.iter().any(|file| file.data_change != Some(false)) {
            let refused = |class: &str, verb: &str| {
                let what = format!("[{class}] Version {version} of '{}' {verb} rows.", self.folder());
                Error::invalid(what, "pass over it with the option skipChangeCommits, or start with a new checkpoint")
            };
            match (removals, actions.added.is_empty()) {
                (RemovalPolicy::SkipCommit, _) => actions.added.clear(),
                (RemovalPolicy::IgnoreChanges, _) | (RemovalPolicy::IgnoreDeletes, true) => {}
                (RemovalPolicy::Fail, true) => return Err(refused("DELTA_SOURCE_IGNORE_DELETE", "deletes")),
                (_, false) => return Err(refused("DELTA_SOURCE_TABLE_IGNORE_CHANGES", "changes")),
            }
        }
        actions.added.into_iter().map(|file| self.data_file(file)).collect::<Result<_>>().map(Some)
    }
}
