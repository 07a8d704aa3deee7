//! Moves the records of earlier callers out of the head, so that a turn does not write them again.
//!
//! An archive is an immutable record that the head refers to. Losing one is safe: its callers count as forgotten.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_stored::{Kind, Stored};

use crate::head::{CallerRecord, REMEMBERED_MS, REMEMBERED_MS_MIN};
use crate::{Batch, CallerId, Head, Replies};

/// Records move once writing them again and again has cost as many bytes, which take about as long as one more sync.
const REWRITTEN_BYTES_MAX: u64 = 256 << 10;

/// The size of a caller's record without its replies.
const RECORD_BYTES: u64 = 80;

/// With more archives or bytes than these, archives are kept for the shorter time.
const ARCHIVES_FEW: usize = 16;
const ARCHIVED_BYTES_FEW: u64 = 32 << 20;

/// With so many archives, records stay in the head.
const ARCHIVES_MAX: usize = 256;

/// The last batch numbers and replies of some callers.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReplyArchive(BTreeMap<CallerId, CallerRecord>);

impl Stored for ReplyArchive {
    const KIND: Kind = Kind::ActorReplies;
}

/// The last batch number of each caller in an archive.
pub type ArchiveIndex = BTreeMap<CallerId, u64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRef {
    pub id: u64,
    pub bytes: u64,
    /// The highest version of the head at which one of its callers was recorded.
    last_version: u64,
    age_ms: u64,
}

impl ReplyArchive {
    pub fn index(&self) -> ArchiveIndex {
        self.0.iter().map(|(caller, record)| (*caller, record.number)).collect()
    }

    pub fn into_replies(mut self, caller: &CallerId) -> Replies {
        self.0.remove(caller).map(|record| record.replies).unwrap_or_default()
    }
}

impl Head {
    /// The archives that may record this batch or a later one of its caller, newest first.
    pub fn archives_to_search(&self, batch: &Batch) -> Vec<ArchiveRef> {
        if batch.messages.is_empty() || self.callers.contains_key(&batch.caller) {
            return Vec::new();
        }
        self.archives.iter().rev().filter(|archive| archive.last_version > batch.since).copied().collect()
    }

    /// Returns the records from before this version, if it is worth moving them.
    pub fn records_to_archive(&self) -> Option<ReplyArchive> {
        let older = || self.callers.iter().filter(|(_, record)| record.version < self.version);
        let rewritten = |record: &CallerRecord| {
            (record.bytes() as u64 + RECORD_BYTES).saturating_mul(self.version - record.version)
        };
        let rewritten_bytes = older().map(|(_, record)| rewritten(record)).fold(0, u64::saturating_add);
        (rewritten_bytes >= REWRITTEN_BYTES_MAX && self.archives.len() < ARCHIVES_MAX)
            .then(|| ReplyArchive(older().map(|(caller, record)| (*caller, record.clone())).collect()))
    }

    /// Replaces records by a reference to the archive that stores them.
    pub fn add_archive(&mut self, id: u64, ReplyArchive(records): &ReplyArchive) {
        self.callers.retain(|caller, _| !records.contains_key(caller));
        self.archives.push(ArchiveRef {
            id,
            bytes: records.values().map(|record| record.bytes() as u64).sum(),
            last_version: records.values().map(|record| record.version).max().unwrap_or(0),
            age_ms: records.values().map(|record| record.age_ms).min().unwrap_or(0),
        });
    }

    /// Drops the archives all of whose callers have a later record.
    pub fn drop_superseded_archives(&mut self, indexes: &BTreeMap<u64, ArchiveIndex>) {
        let known: Vec<_> = self.archives.iter().filter_map(|archive| indexes.get(&archive.id)).collect();
        let is_superseded = |(caller, number): (&CallerId, &u64)| {
            self.callers.contains_key(caller) || known.iter().any(|index| index.get(caller) > Some(number))
        };
        self.archives.retain(|it| indexes.get(&it.id).is_none_or(|index| !index.iter().all(is_superseded)));
    }

    pub(crate) fn forget_archive(&mut self, id: u64) {
        for archive in self.archives.extract_if(.., |archive| archive.id == id) {
            self.forgotten = self.forgotten.max(archive.last_version);
        }
    }

    pub(crate) fn age_archives(&mut self, passed_ms: u64) {
        let archives = &mut self.archives;
        let bytes = archives.iter().map(|archive| archive.bytes).fold(0, u64::saturating_add);
        let is_crowded = archives.len() > ARCHIVES_FEW || bytes > ARCHIVED_BYTES_FEW;
        let kept_ms = if is_crowded { REMEMBERED_MS_MIN } else { REMEMBERED_MS };
        archives.iter_mut().for_each(|archive| archive.age_ms = archive.age_ms.saturating_add(passed_ms));
        for archive in archives.extract_if(.., |archive| archive.age_ms >= kept_ms) {
            self.forgotten = self.forgotten.max(archive.last_version);
        }
    }
}
