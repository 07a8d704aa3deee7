//! What a source has taken of each file that is still in its folder.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use shoal_ports::StoredFile;
use shoal_stored::{Kind, Stored};

type Key = [u8; 16];

/// The hash of each file's name, with that of its version. A file that can be read on has a second entry, under the
/// complement of that hash: its [`TakenPrefix`].
#[derive(Default, Serialize, Deserialize)]
pub(super) struct FileMemo {
    #[serde(with = "packed_entries")]
    entries: BTreeMap<Key, [u8; 8]>,
    /// The entries that the last listing had no file for.
    #[serde(skip)]
    missed: BTreeSet<Key>,
}

impl Stored for FileMemo {
    const KIND: Kind = Kind::FileMemo;
}

/// The length and the hash of the bytes that were taken of a file.
#[derive(Clone, Copy)]
pub(super) struct TakenPrefix(u64);

impl FileMemo {
    pub(super) fn has_version(&self, file: &StoredFile) -> bool {
        self.entries.get(&hash(&file.file.name)) == Some(&hash(&file.etag))
    }

    /// What has been taken of a file; `None` if it cannot be read on.
    pub(super) fn taken(&self, file: &StoredFile) -> Option<TakenPrefix> {
        let key = hash(&file.file.name);
        if !self.entries.contains_key(&key) {
            return Some(TakenPrefix::of(&[]));
        }
        self.entries.get(&complement(key)).map(|it| TakenPrefix(u64::from_le_bytes(*it)))
    }

    /// Returns whether the name is new.
    pub(super) fn insert(&mut self, file: &StoredFile, taken: Option<TakenPrefix>) -> bool {
        let key = hash(&file.file.name);
        self.entries.remove(&complement(key));
        self.entries.extend(taken.map(|it| (complement(key), it.0.to_le_bytes())));
        self.entries.insert(key, hash(&file.etag)).is_none()
    }

    /// Forgets the names that two listings in a row have lacked. Returns whether there were any.
    pub(super) fn forget_missing(&mut self, listed: &[StoredFile]) -> bool {
        let present: BTreeSet<Key> = listed.iter().map(|it| hash(&it.file.name)).collect();
        let (is_present, before) =
            (|key: &Key| present.contains(key) || present.contains(&complement(*key)), self.entries.len());
        self.entries.retain(|key, _| is_present(key) || !self.missed.contains(key));
        self.missed = self.entries.keys().copied().filter(|key| !is_present(key)).collect();
        self.entries.len() < before
    }

    pub(super) fn files(&self) -> usize {
        self.entries.len() - self.entries.keys().filter(|key| self.entries.contains_key(&complement(**key))).count() / 2
    }
}

impl TakenPrefix {
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self((bytes.len() as u64) << 32 | u64::from(u32::from_le_bytes(hash(bytes))))
    }

    /// Its length, if `bytes` begin with it.
    pub(super) fn length_in(self, bytes: &[u8]) -> Option<usize> {
        bytes.get(..(self.0 >> 32) as usize).filter(|taken| Self::of(taken).0 == self.0).map(<[u8]>::len)
    }
}

fn complement(key: Key) -> Key {
    key.map(|byte| !byte)
}

pub(super) fn hash<const BYTES: usize>(bytes: impl AsRef<[u8]>) -> [u8; BYTES] {
    let mut hash = [0; BYTES];
    blake3::Hasher::new().update(bytes.as_ref()).finalize_xof().fill(&mut hash);
    hash
}

/// Encodes the entries as one byte string.
mod packed_entries {
    use serde::de::Error as _;
    use serde::{Deserializer, Serializer};

    use super::*;

    const ENTRY_BYTES: usize = 24;

    pub(super) fn serialize<S: Serializer>(entries: &BTreeMap<Key, [u8; 8]>, serializer: S) -> Result<S::Ok, S::Error> {
        let packed: Vec<u8> = entries.iter().flat_map(|(key, value)| key.iter().chain(value)).copied().collect();
        serializer.serialize_bytes(&packed)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<Key, [u8; 8]>, D::Error> {
        let unpack = |entry: &[u8]| {
            let (key, value) = entry.split_first_chunk()?;
            Some((*key, value.try_into().ok()?))
        };
        let entries: Option<_> = bytes::Bytes::deserialize(deserializer)?.chunks(ENTRY_BYTES).map(unpack).collect();
        entries.ok_or_else(|| D::Error::custom("a list of files ends within an entry"))
    }
}
