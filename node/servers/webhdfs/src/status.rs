//! The status of files and folders, and the server's defaults.

use serde_json::{Value, json};

use crate::checksum::CRC_BYTES;
use crate::exception::Exception;
use crate::file_system::{FileSystem, PathEntry};
use crate::path::Path;

/// The block size that files report. Hadoop makes a task for each so many bytes.
pub(crate) const BLOCK_BYTES: u64 = 128 << 20;

const GROUP: &str = "shoal";

/// A file or folder, as a listing has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListingEntry {
    /// Its name in the listed folder; empty for the very path that was asked for.
    pub(crate) name: String,
    pub(crate) is_file: bool,
    pub(crate) bytes: u64,
    pub(crate) modified_ms: u64,
}

impl ListingEntry {
    /// A folder has no time of its own.
    pub(crate) fn folder(name: impl Into<String>) -> Self {
        Self { name: name.into(), is_file: false, bytes: 0, modified_ms: 0 }
    }

    pub(crate) fn of(found: &PathEntry) -> Self {
        let PathEntry::File(file) = found else { return Self::folder("") };
        Self { name: String::new(), is_file: true, bytes: file.manifest.bytes, modified_ms: file.manifest.modified_ms }
    }
}

impl FileSystem {
    pub(crate) async fn file_status(&self, path: &Path) -> Result<Value, Exception> {
        let entry = ListingEntry::of(&self.require(path).await?);
        Ok(json!({ "FileStatus": self.describe(&entry, self.replication(path).await?) }))
    }

    /// No file has an access control list.
    pub(crate) async fn acl_status(&self, path: &Path) -> Result<Value, Exception> {
        let permission = self.permission(self.require(path).await?.is_file());
        let status = json!({ "entries": [], "owner": self.user(), "group": GROUP, "permission": permission, "stickyBit": false });
        Ok(json!({ "AclStatus": status }))
    }

    /// A `FileStatus`. Every key sees itself as the owner, with its own rights as the mode.
    pub(crate) fn describe(&self, entry: &ListingEntry, replication: u32) -> Value {
        json!({
            "pathSuffix": entry.name,
            "type": if entry.is_file { "FILE" } else { "DIRECTORY" },
            "length": entry.bytes,
            "owner": self.user(),
            "group": GROUP,
            "permission": self.permission(entry.is_file),
            "accessTime": entry.modified_ms,
            "modificationTime": entry.modified_ms,
            "blockSize": if entry.is_file { BLOCK_BYTES } else { 0 },
            "replication": if entry.is_file { replication } else { 0 },
        })
    }

    fn permission(&self, is_file: bool) -> &'static str {
        match (is_file, self.peer.caller().key().is_some_and(|key| key.rights.is_read_only)) {
            (true, false) => "644",
            (true, true) => "444",
            (false, false) => "755",
            (false, true) => "555",
        }
    }
}

pub(crate) fn server_defaults(replication: u32) -> Value {
    /// Hadoop's number for CRC32C.
    const CHECKSUM_TYPE: u32 = 2;
    let defaults = json!({
        "blockSize": BLOCK_BYTES,
        "bytesPerChecksum": CRC_BYTES,
        "checksumType": CHECKSUM_TYPE,
        "writePacketSize": 65_536,
        "replication": replication,
        "fileBufferSize": 4_096,
        "encryptDataTransfer": false,
        "trashInterval": 0,
        "keyProviderUri": "",
        "defaultStoragePolicyId": 0,
    });
    json!({ "FsServerDefaults": defaults })
}
