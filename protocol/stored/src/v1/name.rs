//! The values of names, and manifests.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use serde_bytes::ByteArray;

use super::Id;
use super::stream::Live;

/// Begins a request id that a peer has drawn. A number follows.
const DRAWN_ID_PREFIX: &[u8] = b"drawn-id";

#[derive(Deserialize)]
pub(super) enum NameValue {
    Object(Manifest),
    Tombstone {
        nonce: u64,
    },
    Appended {
        manifest: Manifest,
        appends: AppliedRequests,
    },
    Noncurrent {
        manifest: Manifest,
        replaced_ms: u64,
    },
    TombstoneWithRequests {
        nonce: u64,
        appends: AppliedRequests,
    },
    Told {
        manifest: Manifest,
        reading: String,
        appends: AppliedRequests,
        replaced_ms: u64,
    },
    Live {
        live: Box<Live>,
        appends: AppliedRequests,
    },
    Described {
        manifest: Manifest,
        reading: Option<String>,
        attributes: Box<Attributes>,
        appends: AppliedRequests,
        replaced_ms: u64,
    },
}

#[derive(Serialize)]
pub(super) enum UpgradedName {
    Object {
        manifest: Box<Manifest>,
        #[serde(skip_serializing_if = "Option::is_none")]
        attributes: Option<Box<Attributes>>,
        #[serde(skip_serializing_if = "AppliedRequests::is_empty")]
        requests: AppliedRequests,
        #[serde(skip_serializing_if = "Option::is_none")]
        replaced_ms: Option<u64>,
    },
    Tombstone {
        nonce: u64,
        #[serde(skip_serializing_if = "AppliedRequests::is_empty")]
        requests: AppliedRequests,
        #[serde(skip_serializing_if = "Option::is_none")]
        deleted_ms: Option<u64>,
    },
    Stream {
        live: Box<Live>,
        requests: AppliedRequests,
    },
}

#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    bytes: u64,
    etag: String,
    md5: String,
    format: Format,
    modified_ms: u64,
    #[serde(serialize_with = "pack_chunks")]
    chunks: Vec<(ByteArray<32>, u32)>,
    inline: Option<Bytes>,
    #[serde(skip_deserializing)]
    reading: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Parquet,
    Csv,
    Json,
    Text,
    Bytes,
    Avro,
    Arrow,
    Gzip,
    Zstd,
    Bzip2,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct AppliedRequests {
    count: u64,
    recent: Vec<Id>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Attributes {
    headers: BTreeMap<String, String>,
    user: BTreeMap<String, String>,
    tags: BTreeMap<String, String>,
    checksum: Option<Checksum>,
    s3_etag: Option<String>,
    part_bytes: Vec<u64>,
    is_folder: bool,
}

#[derive(Serialize, Deserialize)]
struct Checksum {
    algorithm: String,
    value: String,
}

impl NameValue {
    pub(super) fn upgrade(self) -> UpgradedName {
        // The register of a name has 0 as the time of its replacement.
        let object = |manifest, reading, attributes, requests, replaced_ms: u64| UpgradedName::Object {
            manifest: Box::new(Manifest { reading, ..manifest }),
            attributes,
            requests,
            replaced_ms: (replaced_ms > 0).then_some(replaced_ms),
        };
        let none = AppliedRequests::default();
        match self {
            Self::Object(manifest) => object(manifest, None, None, none, 0),
            Self::Appended { manifest, appends } => object(manifest, None, None, appends, 0),
            Self::Noncurrent { manifest, replaced_ms } => object(manifest, None, None, none, replaced_ms.max(1)),
            Self::Told { manifest, reading, appends, replaced_ms } => {
                object(manifest, Some(reading), None, appends, replaced_ms)
            }
            Self::Described { manifest, reading, attributes, appends, replaced_ms } => {
                object(manifest, reading, Some(attributes), appends, replaced_ms)
            }
            Self::Tombstone { nonce } => UpgradedName::Tombstone { nonce, requests: none, deleted_ms: None },
            Self::TombstoneWithRequests { nonce, appends } => {
                // The nonce is the time of the removal if a drawn id has the same number.
                let mark = [DRAWN_ID_PREFIX, &nonce.to_le_bytes()].concat();
                let deleted_ms = appends.recent.iter().any(|id| *id == mark).then_some(nonce);
                UpgradedName::Tombstone { nonce, requests: appends, deleted_ms }
            }
            Self::Live { mut live, appends } => {
                live.upgrade();
                UpgradedName::Stream { live, requests: appends }
            }
        }
    }
}

impl AppliedRequests {
    fn is_empty(&self) -> bool {
        self.count == 0 && self.recent.is_empty()
    }
}

fn pack_chunks<S: Serializer>(chunks: &[(ByteArray<32>, u32)], serializer: S) -> Result<S::Ok, S::Error> {
    let mut packed = Vec::new();
    for (id, bytes) in chunks {
        packed.extend_from_slice(id.as_slice());
        packed.extend_from_slice(&bytes.to_le_bytes());
    }
    serializer.serialize_bytes(&packed)
}
