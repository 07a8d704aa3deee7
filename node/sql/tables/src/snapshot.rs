//! Snapshots: the exact file versions that a job reads, and access to their bytes.

mod local_file;
mod member;
mod read_ahead;
mod source;
mod store;

use std::os::unix::fs::MetadataExt;

use serde::{Deserialize, Serialize};
use shoal_ports::{TableFile, TableSource};
use shoal_types::{ChunkId, Error, ErrorCode, Manifest, RemoteFile, Result};

pub use member::ZipMember;
pub use source::{ByteSource, ScanCounters};
pub use store::{STORE_URL, SnapshotStore};

/// One file of a table, as it was when the query was planned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSnapshot {
    /// The file's name in the plan. It is a hash of name and content, so cache entries under it never go stale.
    pub key: String,
    /// The name that the user knows.
    pub name: String,
    pub bytes: u64,
    pub source: SnapshotSource,
}

/// The location of a snapshot's bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotSource {
    Object(Manifest),
    Local {
        path: String,
        modified_ns: u128,
    },
    /// A file in a zip archive.
    Member(Box<ZipMember>),
    Remote(RemoteFile),
    /// A file that a table's log lists and the store lacks.
    Lost(Box<LostFile>),
}

/// What is known of a file that is lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostFile {
    /// Its rows by the log, deleted ones included.
    pub(crate) rows: Option<u64>,
    /// What a scan that needs it fails with.
    pub(crate) error: Error,
}

impl FileSnapshot {
    /// Stands in for a lost file. It has one byte, so that it is never split or left out.
    pub fn lost(name: String, rows: Option<u64>, error: Error) -> Self {
        let key = blake3::hash(format!("{name}\0lost").as_bytes()).to_hex()[..32].to_owned();
        Self { key, name, bytes: 1, source: SnapshotSource::Lost(Box::new(LostFile { rows, error })) }
    }

    pub(crate) fn as_lost(&self) -> Option<&LostFile> {
        if let SnapshotSource::Lost(lost) = &self.source { Some(lost) } else { None }
    }

    pub fn new(file: TableFile) -> Result<Self> {
        let mut hasher = blake3::Hasher::new();
        hasher.update(file.name.as_bytes());
        let (bytes, source) = match file.source {
            TableSource::Object(_, manifest) => {
                hasher.update(b"\0object\0");
                hasher.update(manifest.etag.0.as_bytes());
                // Other stored read options turn the same bytes into other values.
                if let Some(reading) = &manifest.reading {
                    hasher.update(b"\0read\0").update(reading.as_bytes());
                }
                (manifest.bytes, SnapshotSource::Object(manifest))
            }
            TableSource::Local { path, bytes } => {
                let modified_ns = modified_ns(&path)?;
                hash_local(&mut hasher, &path, bytes, modified_ns);
                // `cp -p` and archives give other content the same time of modification. Nobody can set these.
                let meta = std::fs::metadata(&path).map_err(|error| unreadable(&path, &error))?;
                hasher.update(&meta.ino().to_le_bytes());
                hasher.update(&meta.ctime().to_le_bytes()).update(&meta.ctime_nsec().to_le_bytes());
                (bytes, SnapshotSource::Local { path, modified_ns })
            }
            TableSource::Remote(remote) => {
                hasher.update(b"\0remote\0").update(remote.block_id(0).as_bytes());
                // A listing and a look-up give the time in different precision, and the plan's key holds it.
                (remote.bytes, SnapshotSource::Remote(RemoteFile { modified_ms: 0, ..remote }))
            }
        };
        let key = hasher.finalize().to_hex()[..32].to_owned();
        Ok(Self { key, name: file.name, bytes, source })
    }

    /// A key for names that are stored. That of a local file outlasts a `chmod`, a new link and a restored backup.
    pub fn stored_key(&self) -> String {
        let SnapshotSource::Local { path, modified_ns } = &self.source else { return self.key.clone() };
        let mut hasher = blake3::Hasher::new();
        hash_local(hasher.update(self.name.as_bytes()), path, self.bytes, *modified_ns);
        hasher.finalize().to_hex()[..32].to_owned()
    }

    /// Whether it lies in another store, where each request takes long.
    pub fn is_remote(&self) -> bool {
        matches!(self.source, SnapshotSource::Remote(_))
    }

    /// The bytes at the end of a remote file that the first request for its footer takes. Most footers fit.
    pub(crate) fn tail_bytes(&self) -> u64 {
        (self.bytes / 1024).clamp(32 << 10, 256 << 10).min(self.bytes)
    }

    /// Returns the chunks, or the blocks of a remote file, that hold the bytes from `start` to `end`.
    pub fn chunks(&self, start: u64, end: u64) -> Vec<ChunkId> {
        match &self.source {
            SnapshotSource::Local { .. } | SnapshotSource::Lost(_) => Vec::new(),
            SnapshotSource::Remote(file) => {
                RemoteFile::cut_at_blocks(start..end.min(file.bytes)).map(|part| file.block_id(part.start)).collect()
            }
            SnapshotSource::Member(member) => {
                member.archive.chunks(member.header_start, member.header_start.saturating_add(member.packed_bytes))
            }
            SnapshotSource::Object(manifest) => manifest
                .offsets()
                .filter(|(at, chunk)| *at < end && start < at + u64::from(chunk.bytes))
                .map(|(_, chunk)| chunk.id)
                .collect(),
        }
    }
}

fn hash_local(hasher: &mut blake3::Hasher, path: &str, bytes: u64, modified_ns: u128) {
    hasher.update(b"\0local\0").update(path.as_bytes());
    hasher.update(&bytes.to_le_bytes()).update(&modified_ns.to_le_bytes());
}

/// Returns a local file's modification time in ns since the epoch, which serves as its version.
pub(crate) fn modified_ns(path: &str) -> Result<u128> {
    let modified =
        std::fs::metadata(path).and_then(|meta| meta.modified()).map_err(|error| unreadable(path, &error))?;
    Ok(modified.duration_since(std::time::UNIX_EPOCH).map_or(0, |since| since.as_nanos()))
}

fn unreadable(path: &str, error: &std::io::Error) -> Error {
    Error::not_found(format!("cannot read {path}: {error}"), "check the path and its permissions")
        .with_code(ErrorCode::UndefinedFile)
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn other_content_of_the_same_size_and_time_has_another_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let key = || {
            let source = TableSource::Local { path: file.path().to_str().unwrap().into(), bytes: 3 };
            FileSnapshot::new(TableFile { name: "t.csv".into(), source }).unwrap().key
        };
        let write = |content: &str| {
            std::fs::write(file.path(), content).unwrap();
            file.as_file().set_modified(UNIX_EPOCH).unwrap();
            file.as_file().metadata().map(|meta| (meta.ctime(), meta.ctime_nsec())).unwrap()
        };
        let (written, before) = (write("one"), key());
        assert_eq!(key(), before);
        // The clock of a file system moves in steps.
        while write("two") == written {
            std::thread::yield_now();
        }
        assert_ne!(key(), before);
    }

    #[test]
    fn the_stored_key_of_a_local_file_is_that_of_earlier_releases() {
        let source = SnapshotSource::Local { path: "/t".into(), modified_ns: 7 };
        let snapshot = FileSnapshot { key: String::new(), name: "t".into(), bytes: 3, source };
        let hashed = [&b"t\0local\0/t"[..], &3_u64.to_le_bytes(), &7_u128.to_le_bytes()].concat();
        assert_eq!(snapshot.stored_key(), blake3::hash(&hashed).to_hex()[..32]);
    }
}
