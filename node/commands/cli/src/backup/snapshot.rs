//! A snapshot: all that a mesh had at one time, but the chunks.
//!
//! Its file is a BLAKE3 hash of the rest, and a stored value that is compressed with Zstandard.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use chrono::{DateTime, NaiveDateTime};
use serde::{Deserialize, Serialize};
use shoal_runtime::{BackupRecord, LEFT_BEHIND_KEY, RecordClass, SystemRecord};
use shoal_stored::{Kind, Stored};
use shoal_types::{ChunkId, Key, KeyId, NameValue, RegisterKey};

use super::folder::{BackupFolder, SNAPSHOTS, WriteError};
use crate::failure::Failure;
use crate::units;

const TIME_FORMAT: &str = "%Y-%m-%dT%H-%M-%S%.3fZ";

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    pub(crate) repair_delay_s: u64,
    pub(crate) site_repair_bytes_per_second: u64,
    #[serde(default)]
    pub(crate) peer_repair_bytes_per_second: Option<u64>,
    pub(crate) auto_vacuum: bool,
    /// The prefixes of the actors that were paused.
    #[serde(default)]
    pub(crate) paused_actors: Vec<String>,
    #[serde(default)]
    pub(crate) keys: SavedKeys,
    /// What it lacks because the mesh had lost chunks of it.
    pub(crate) lost: Vec<String>,
    pub(crate) records: Vec<BackupRecord>,
}

impl Stored for Snapshot {
    const KIND: Kind = Kind::Snapshot;
}

/// The public ids of the keys that a mesh had. A snapshot of 0.6.0 does not list them.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SavedKeys(pub(crate) Option<BTreeSet<KeyId>>);

impl SavedKeys {
    /// Whether a key had not been revoked, if that is known. An earlier restore has left some keys behind.
    pub(crate) fn is_valid(&self, key: &Key) -> Option<bool> {
        self.0.as_ref().map(|ids| ids.contains(&key.id) || key.id == LEFT_BEHIND_KEY)
    }
}

/// What the name of a snapshot's file says.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct SnapshotName {
    pub(crate) made_ms: u64,
    /// The id of the mesh.
    pub(crate) mesh: String,
}

/// Counts of records.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Contents {
    pub(crate) objects: u64,
    pub(crate) versions: u64,
    pub(crate) streams: u64,
    pub(crate) bytes: u64,
    pub(crate) has_keys: bool,
}

impl SnapshotName {
    /// Those of a backup, oldest first.
    pub(crate) async fn all(folder: &BackupFolder) -> Result<Vec<Self>, Failure> {
        Ok(folder.list(SNAPSHOTS).await?.keys().filter_map(|file| Self::parse(file)).collect())
    }

    /// The latest, or the latest whose name begins with `wanted`.
    pub(crate) async fn choose(folder: &BackupFolder, wanted: Option<&str>) -> Result<Self, Failure> {
        let mut all = Self::all(folder).await?;
        let start = wanted.unwrap_or_default().replace(' ', "T").replace(':', "-");
        all.retain(|name| name.to_string().starts_with(&start));
        all.pop().ok_or_else(|| match wanted {
            Some(wanted) => Failure::request(
                format!("'{folder}' has no snapshot '{wanted}'"),
                format!("see them with: shoal restore {folder} --list"),
            ),
            None => Failure::request(format!("no backup to '{folder}' has come to its end"), "run shoal backup again"),
        })
    }

    pub(crate) fn file(&self) -> String {
        format!("{SNAPSHOTS}/{self}")
    }

    fn parse(file: &str) -> Option<Self> {
        let (time, mesh) = file.rsplit_once('-')?;
        let made_ms = NaiveDateTime::parse_from_str(time, TIME_FORMAT).ok()?.and_utc().timestamp_millis();
        let name = Self { made_ms: made_ms.try_into().ok()?, mesh: mesh.into() };
        (mesh.chars().all(|letter| letter.is_ascii_alphanumeric()) && name.to_string() == file).then_some(name)
    }
}

impl std::fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let time = DateTime::from_timestamp_millis(self.made_ms.cast_signed()).unwrap_or_default();
        write!(f, "{}-{}", time.format(TIME_FORMAT), self.mesh)
    }
}

impl Snapshot {
    /// `None` if its file is damaged, unreadable or gone. A snapshot of a later release is an error.
    pub(crate) async fn read(folder: &BackupFolder, name: &SnapshotName) -> Result<Option<Self>, Failure> {
        let file = folder.read_long_file(&name.file()).await?;
        file.map_or(Ok(None), |file| Self::decode(&file))
    }

    pub(crate) async fn require(folder: &BackupFolder, name: &SnapshotName) -> Result<Self, Failure> {
        Self::read(folder, name).await?.ok_or_else(|| {
            let what = format!("the snapshot '{folder}/{}' is damaged or unreadable", name.file());
            Failure::request(
                what,
                format!("choose another with --snapshot; see them with: shoal restore {folder} --list"),
            )
        })
    }

    pub(crate) async fn write(&self, folder: &BackupFolder, name: &SnapshotName) -> Result<(), WriteError> {
        folder.write(&name.file(), self.encode()?).await
    }

    fn encode(&self) -> Result<Bytes, Failure> {
        let packed = zstd::encode_all(&shoal_stored::encode(self)?[..], 0)
            .map_err(|error| Failure::request(format!("cannot compress the snapshot: {error}"), ""))?;
        Ok([blake3::hash(&packed).as_bytes(), &packed[..]].concat().into())
    }

    fn decode(file: &[u8]) -> Result<Option<Self>, Failure> {
        let packed = file.split_first_chunk().filter(|(hash, packed)| blake3::hash(packed) == **hash);
        let Some(value) = packed.and_then(|(_, packed)| zstd::decode_all(packed).ok()) else { return Ok(None) };
        shoal_stored::check_version(Self::KIND, &value)?;
        Ok(shoal_stored::decode(&value).ok())
    }
}

/// The chunks of records, with their lengths.
pub(crate) fn chunks_of(records: &[BackupRecord]) -> Result<BTreeMap<ChunkId, u64>, Failure> {
    let mut chunks = BTreeMap::new();
    for record in records {
        chunks.extend(record.chunks()?.into_iter().map(|chunk| (chunk.id, u64::from(chunk.bytes))));
    }
    Ok(chunks)
}

impl Contents {
    pub(crate) fn of<'a>(records: impl IntoIterator<Item = &'a BackupRecord>) -> Result<Self, Failure> {
        let mut contents = Self::default();
        for record in records {
            let class = RecordClass::of(&record.key);
            contents.has_keys |= class == Some(RecordClass::Secret);
            // A restore does not write the saved markers, but new ones.
            let is_marker = matches!(SystemRecord::of_key(&record.key), Some((SystemRecord::ActorMarker, _)));
            let is_counted = class == Some(RecordClass::Data) && !is_marker;
            let Some(value) = record.name_value()?.filter(|_| is_counted) else { continue };
            let (count, bytes) = match (&value, &record.key) {
                (NameValue::Stream { live, .. }, _) => (&mut contents.streams, Some(live.stand_in().bytes)),
                (_, RegisterKey::Version(..)) => (&mut contents.versions, value.manifest().map(|it| it.bytes)),
                _ => (&mut contents.objects, value.manifest().map(|it| it.bytes)),
            };
            *count += 1;
            contents.bytes += bytes.unwrap_or(0);
        }
        Ok(contents)
    }
}

impl std::fmt::Display for Contents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts = [
            Some(units::counted(self.objects, "object", "objects")),
            (self.versions > 0).then(|| units::counted(self.versions, "old version", "old versions")),
            (self.streams > 0).then(|| units::counted(self.streams, "stream", "streams")),
            self.has_keys.then(|| "keys".into()),
            Some(units::bytes(self.bytes)),
        ];
        f.write_str(&parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_with_any_byte_changed_or_cut_off_is_damaged() {
        let snapshot = Snapshot { repair_delay_s: 7, lost: vec!["b/x".into()], ..Snapshot::default() };
        let file = snapshot.encode().unwrap();
        assert_eq!(Snapshot::decode(&file).unwrap(), Some(snapshot));
        for at in 0..file.len() {
            let mut changed = file.to_vec();
            changed[at] ^= 1;
            assert_eq!((Snapshot::decode(&changed).unwrap(), Snapshot::decode(&file[..at]).unwrap()), (None, None));
        }
    }

    #[test]
    fn names_sort_by_time_and_other_files_are_no_snapshots() {
        let [early, late] = [999, 1_798_761_600_000].map(|made_ms| SnapshotName { made_ms, mesh: "ab12".into() });
        assert!(early.to_string() < late.to_string());
        assert_eq!(SnapshotName::parse("2027-01-01T00-00-00.000Z-ab12"), Some(late));
        for other in [".shoal-x1", "2027-01-01T00-00-00.000Z-ab12.bak", "2027-01-01T00-00-00Z-ab12"] {
            assert_eq!(SnapshotName::parse(other), None);
        }
    }
}
