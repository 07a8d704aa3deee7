//! Small records whose shape is the same in version 2.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Id;
use super::name::Manifest;

#[derive(Serialize, Deserialize)]
pub(super) struct BucketSettings {
    history_s: u64,
    replicas: Option<u8>,
    write_copies: Option<u8>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredLimits {
    /// The index of the only variant of an enum.
    #[serde(skip_serializing)]
    _variant: u8,
    quota_bytes: Option<u64>,
    expiry: Vec<ExpiryRule>,
}

#[derive(Serialize, Deserialize)]
struct ExpiryRule {
    id: Option<String>,
    prefix: String,
    disabled: bool,
    objects_s: Option<u64>,
    versions_s: Option<u64>,
    uploads_s: Option<u64>,
    expires_markers: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Publication {
    job: Id,
    overwrites: bool,
    objects: BTreeMap<String, Manifest>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ProgramSummary {
    counters: BTreeMap<(String, String), i64>,
    statuses: BTreeMap<String, u64>,
    warnings: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct LastScrub {
    ended_ms: u64,
    copies: u64,
    bytes: u64,
    bad: u64,
    mended: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ScrubCheckpoint {
    after: Option<Id>,
    pass: LastScrub,
}

/// The values of its records have versions of their own.
#[derive(Serialize, Deserialize)]
pub(super) struct Snapshot {
    repair_delay_s: u64,
    site_repair_bytes_per_second: u64,
    auto_vacuum: bool,
    lost: Vec<String>,
    records: Vec<BackupRecord>,
}

#[derive(Serialize, Deserialize)]
struct BackupRecord {
    key: RegisterKey,
    value: Bytes,
}

#[derive(Serialize, Deserialize)]
enum RegisterKey {
    Layout(Id, u64),
    Object(String),
    Version(String, u64),
    Bucket(String),
}
