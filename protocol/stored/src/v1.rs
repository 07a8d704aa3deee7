//! Version 1, which releases 0.1.0 to 0.6.0 have stored: the byte 1, and a postcard body.
//!
//! Postcard has no field names, so the types here are frozen copies of those that wrote the values. Each is
//! deserialized from postcard, and serialized under the field names of version 2. **Never add, remove or reorder a
//! field or a variant of a type that is deserialized here.**

mod actor;
mod cluster;
mod error;
mod job;
mod job_ending;
mod key;
mod name;
mod records;
mod rust_job;
mod stream;

use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_types::Result;

use crate::{Kind, damaged, to_current};

/// Any identifier of fixed length.
type Id = bytes::Bytes;

/// Converts a value to version 2.
pub(crate) fn upgrade(kind: Kind, bytes: &[u8]) -> Result<Vec<u8>> {
    match kind {
        Kind::Name => to_current(kind, &whole::<name::NameValue>(kind, bytes)?.upgrade()),
        Kind::BucketSettings => transcode::<records::BucketSettings>(kind, bytes),
        Kind::Layout => transcode::<cluster::Layout>(kind, bytes),
        Kind::BucketLimits => transcode::<records::StoredLimits>(kind, bytes),
        Kind::Keys => transcode::<key::Keys>(kind, bytes),
        Kind::Credentials => transcode::<key::Credentials>(kind, bytes),
        Kind::JobRecord => upgrade_job_record(bytes, ""),
        Kind::Publication => transcode::<records::Publication>(kind, bytes),
        Kind::ProgramSummary => transcode::<records::ProgramSummary>(kind, bytes),
        Kind::ActorHead => to_current(kind, &actor::upgrade_head(bytes)?),
        Kind::ActorMarker => transcode::<actor::MarkerRecord>(kind, bytes),
        Kind::ActorReplies => transcode::<actor::ReplyArchive>(kind, bytes),
        Kind::ActorHolds => transcode::<actor::Holds>(kind, bytes),
        Kind::FeedState => transcode::<stream::FeedState>(kind, bytes),
        Kind::FileMemo => transcode::<stream::FileMemo>(kind, bytes),
        Kind::SlotMembers => transcode::<stream::SlotMembers>(kind, bytes),
        Kind::Addresses => transcode::<cluster::Addresses>(kind, bytes),
        Kind::Incarnation => transcode::<cluster::Incarnation>(kind, bytes),
        Kind::Joined => transcode::<cluster::Joined>(kind, bytes),
        Kind::Role => transcode::<cluster::Role>(kind, bytes),
        Kind::Secrets => transcode::<cluster::StoredSecrets>(kind, bytes),
        Kind::MeshSettings => transcode::<cluster::MeshSettings>(kind, bytes),
        Kind::Recovery => transcode::<cluster::RecoveryRecord>(kind, bytes),
        Kind::Witnesses => transcode::<cluster::WitnessNote>(kind, bytes),
        Kind::HistoryVerdict => transcode::<cluster::HistoryVerdict>(kind, bytes),
        Kind::LastScrub => transcode::<records::LastScrub>(kind, bytes),
        Kind::ScrubCheckpoint => transcode::<records::ScrubCheckpoint>(kind, bytes),
        Kind::Snapshot => transcode::<records::Snapshot>(kind, bytes),
    }
}

pub(crate) fn upgrade_job_record(bytes: &[u8], etag: &str) -> Result<Vec<u8>> {
    to_current(Kind::JobRecord, &job::upgrade_record(bytes, etag)?)
}

fn transcode<T: Serialize + DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<Vec<u8>> {
    to_current(kind, &whole::<T>(kind, bytes)?)
}

/// Decodes a value that fills its bytes.
fn whole<T: DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<T> {
    match prefix(kind, bytes)? {
        (value, []) => Ok(value),
        (_, rest) => Err(damaged(kind, format_args!("{} bytes follow it", rest.len()))),
    }
}

/// Decodes a value, and returns the bytes that follow it.
fn prefix<T: DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<(T, &[u8])> {
    let [1, body @ ..] = bytes else { return Err(damaged(kind, "it has no version")) };
    postcard::take_from_bytes(body).map_err(|error| damaged(kind, shoal_types::wire::cause(&error)))
}
