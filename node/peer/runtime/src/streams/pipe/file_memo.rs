//! What a source has taken of each file that is still in its folder.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_ports::StoredFile;
use shoal_stored::{Kind, Stored};

use super::text_file::{first_byte, is_line_break};

pub(super) type Key = [u8; 16];

/// How long a replaced file is awaited under another name, as when a rotated folder is uploaded name by name.
const RETIRED_FOR: Duration = Duration::from_mins(5);

/// Matches the version of no file.
const UNREAD_VERSION: [u8; 8] = [0; 8];

/// The hash of each file's name, with that of its version. A file that can be read on has a second entry, under the
/// complement of that hash: its [`TakenPrefix`].
#[derive(Default, Serialize, Deserialize)]
pub(super) struct FileMemo {
    #[serde(with = "packed_entries")]
    entries: BTreeMap<Key, [u8; 8]>,
    /// The [`TakenPrefix::lines`] of each file, under the hash of its name.
    #[serde(with = "packed_entries", default)]
    lines: BTreeMap<Key, [u8; 8]>,
    /// The entries that the last listing had no file for, and since when.
    #[serde(skip)]
    missed: BTreeMap<Key, Duration>,
    /// The former name of each entry whose file was replaced.
    #[serde(default)]
    retired: BTreeMap<Key, Key>,
}

impl Stored for FileMemo {
    const KIND: Kind = Kind::FileMemo;
}

/// The bytes that were taken of a text file.
#[derive(Clone, Copy)]
pub(super) struct TakenPrefix {
    /// Their length and their hash.
    digest: u64,
    /// The hashes of their first and their last record, if those are lines.
    lines: Option<[u8; 8]>,
}

/// The entries whose content is no longer under their name, and may be under another.
#[derive(Default)]
pub(super) struct DisplacedFiles {
    by_version: BTreeMap<[u8; 8], Vec<Key>>,
    by_prefix: BTreeMap<u64, Vec<Key>>,
    claimed: BTreeSet<Key>,
    retired: BTreeMap<Key, Key>,
}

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
        self.entries
            .get(&complement(key))
            .map(|it| TakenPrefix { digest: u64::from_le_bytes(*it), lines: self.lines.get(&key).copied() })
    }

    pub(super) fn has_name(&self, file: &StoredFile) -> bool {
        self.entries.contains_key(&hash(&file.file.name))
    }

    /// The versions of all files, among other values.
    pub(super) fn versions(&self) -> BTreeSet<[u8; 8]> {
        self.entries.values().copied().collect()
    }

    /// The entries of all names but those that still have their content.
    pub(super) fn displaced(&self, in_place: &BTreeSet<Key>) -> DisplacedFiles {
        let mut displaced = DisplacedFiles { retired: self.retired.clone(), ..DisplacedFiles::default() };
        let is_displaced = |key: Key| !in_place.contains(&key) && !in_place.contains(&complement(key));
        // Without its name, a version cannot be told from a prefix. Only the right reading ever matches.
        for (key, value) in self.entries.iter().filter(|(key, _)| is_displaced(**key)) {
            displaced.by_version.entry(*value).or_default().push(*key);
            displaced.by_prefix.entry(u64::from_le_bytes(*value)).or_default().push(complement(*key));
        }
        displaced
    }

    /// Moves entries from one name to another, all at once.
    pub(super) fn rename(&mut self, moves: &[(Key, Key)]) {
        let removed: Vec<_> = moves.iter().map(|(from, to)| (*to, self.remove(*from))).collect();
        for (to, entry) in removed {
            self.retire(to);
            self.put(to, entry);
        }
    }

    /// Frees a name. Its entry is kept as that of a missing file, since its content may yet appear elsewhere.
    pub(super) fn retire(&mut self, name: Key) {
        let entry = self.remove(name);
        let key = hash([&name[..], &entry[0].unwrap_or_default()].concat());
        self.put(key, entry);
        self.retired.insert(key, name);
    }

    fn remove(&mut self, name: Key) -> [Option<[u8; 8]>; 3] {
        [self.entries.remove(&name), self.entries.remove(&complement(name)), self.lines.remove(&name)]
    }

    fn put(&mut self, name: Key, [version, prefix, lines]: [Option<[u8; 8]>; 3]) {
        self.entries.extend(version.map(|it| (name, it)));
        self.entries.extend(prefix.map(|it| (complement(name), it)));
        self.lines.extend(lines.map(|it| (name, it)));
    }

    /// Has a file read on behind these bytes.
    pub(super) fn read_on_after(&mut self, file: &StoredFile, taken: &[u8]) {
        self.insert(file, Some(TakenPrefix::of(taken)));
        self.entries.insert(hash(&file.file.name), UNREAD_VERSION);
    }

    /// Whether a file has not been read since [`Self::read_on_after`].
    pub(super) fn is_unread(&self, file: &StoredFile) -> bool {
        self.entries.get(&hash(&file.file.name)) == Some(&UNREAD_VERSION)
    }

    /// Whether `bytes` have neither the first nor the last record that was taken, so that they are another file and
    /// not an edit. A first record that several files have, such as a banner, does not count.
    pub(super) fn is_unrelated(&self, taken: TakenPrefix, bytes: &[u8]) -> bool {
        let has = |record: &[u8]| lines_of(bytes).any(|line| hash::<4>(line) == record);
        let is_shared = |record: &[u8]| self.lines.values().filter(|it| it.starts_with(record)).nth(1).is_some();
        taken.lines.is_some_and(|ends| !has(&ends[4..]) && (!has(&ends[..4]) || is_shared(&ends[..4])))
    }

    /// Returns whether the name is new.
    pub(super) fn insert(&mut self, file: &StoredFile, taken: Option<TakenPrefix>) -> bool {
        let key = hash(&file.file.name);
        self.entries.remove(&complement(key));
        self.lines.remove(&key);
        self.entries.extend(taken.map(|it| (complement(key), it.digest.to_le_bytes())));
        self.lines.extend(taken.and_then(|it| Some((key, it.lines?))));
        self.entries.insert(key, hash(&file.etag)).is_none()
    }

    /// Forgets the names that two listings in a row have lacked. Returns whether there were any.
    pub(super) fn forget_missing(&mut self, listed: &[StoredFile], now: Duration) -> bool {
        let present: BTreeSet<Key> = listed.iter().map(|it| hash(&it.file.name)).collect();
        let (is_present, before) =
            (|key: &Key| present.contains(key) || present.contains(&complement(*key)), self.entries.len());
        let is_retired = |key: &Key| self.retired.contains_key(key) || self.retired.contains_key(&complement(*key));
        let is_awaited = |key: &Key| self.missed.get(key).is_none_or(|at| is_retired(key) && now < *at + RETIRED_FOR);
        self.entries.retain(|key, _| is_present(key) || is_awaited(key));
        self.lines.retain(|key, _| self.entries.contains_key(key));
        self.retired.retain(|key, _| self.entries.contains_key(key));
        let missing = self.entries.keys().filter(|key| !is_present(key));
        self.missed = missing.map(|key| (*key, self.missed.get(key).copied().unwrap_or(now))).collect();
        self.entries.len() < before
    }

    pub(super) fn files(&self) -> usize {
        self.entries.len() - self.entries.keys().filter(|key| self.entries.contains_key(&complement(**key))).count() / 2
    }
}

impl TakenPrefix {
    pub(super) fn of(bytes: &[u8]) -> Self {
        let start = first_byte(bytes);
        // CSV begins with a header, and a line of a JSON array is no record.
        let records = || lines_of(bytes).filter(|_| start != Some(b'['));
        let ends =
            records().nth(usize::from(start != Some(b'{'))).and_then(|first| Some([first, records().next_back()?]));
        let lines = ends.and_then(|ends| ends.map(hash::<4>).as_flattened().try_into().ok());
        Self { digest: digest(bytes.len(), blake3::Hasher::new().update(bytes)), lines }
    }

    pub(super) fn is_empty(self) -> bool {
        length_of(self.digest) == 0
    }

    /// Its length, if `bytes` begin with it.
    pub(super) fn length_in(self, bytes: &[u8]) -> Option<usize> {
        let taken = bytes.get(..length_of(self.digest))?;
        (digest(taken.len(), blake3::Hasher::new().update(taken)) == self.digest).then_some(taken.len())
    }
}

impl DisplacedFiles {
    pub(super) fn is_empty(&self) -> bool {
        self.by_version.is_empty()
    }

    /// Returns the earlier name of a file that has not changed since it was taken. Each is returned once.
    pub(super) fn claim_version(&mut self, file: &StoredFile) -> Option<Key> {
        let (version, mut name) = (hash(&file.etag), None);
        while name.is_none_or(|name| !self.claim(name, file)) {
            name = Some(self.by_version.get_mut(&version)?.pop()?);
        }
        name
    }

    /// The same for a text that begins with what was taken of a file. The longest match wins.
    pub(super) fn claim_prefix(&mut self, file: &StoredFile, text: &[u8]) -> Option<Key> {
        let (mut hasher, mut length, mut matches) = (blake3::Hasher::new(), 0, Vec::new());
        while let Some((next, _)) = self.by_prefix.range((length as u64 + 1) << 32..).next()
            && let Some(more) = text.get(length..length_of(*next))
        {
            length += more.len();
            matches.extend(self.by_prefix.get(&digest(length, hasher.update(more))).into_iter().flatten().copied());
        }
        matches.into_iter().rev().find(|name| self.claim(*name, file))
    }

    /// Content that returns to its own name has been written again.
    fn claim(&mut self, name: Key, file: &StoredFile) -> bool {
        self.retired.get(&name) != Some(&hash(&file.file.name)) && self.claimed.insert(name)
    }
}

fn digest(length: usize, hasher: &blake3::Hasher) -> u64 {
    let [a, b, c, d, ..] = *hasher.finalize().as_bytes();
    (length as u64) << 32 | u64::from(u32::from_le_bytes([a, b, c, d]))
}

fn length_of(digest: u64) -> usize {
    (digest >> 32) as usize
}

fn lines_of(text: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    text.split(is_line_break).map(<[u8]>::trim_ascii).filter(|line| !line.is_empty())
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
