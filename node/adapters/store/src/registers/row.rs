//! The encoding of rows and of log records: the byte 1, and a postcard body.
//!
//! Postcard has no field names, so the types that are encoded here change only with the database's format. The values
//! of registers and notes are opaque bytes, with versions of their own.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_types::{Ballot, BucketName, Error, MeshId, ObjectName, PeerId, RegisterEntry, RegisterKey, Result};

const MARK: u8 = 1;

#[derive(Serialize, Deserialize)]
pub(super) struct EntryRow(KeyRow, BallotRow, BallotRow, Option<Bytes>);

#[derive(Serialize, Deserialize)]
pub(super) struct BallotRow(u64, PeerId);

#[derive(Serialize, Deserialize)]
enum KeyRow {
    Layout(MeshId, u64),
    Object(ObjectName),
    Version(ObjectName, u64),
    Bucket(BucketName),
}

pub(super) fn encode(row: &impl Serialize) -> Result<Bytes> {
    let bytes = postcard::serialize_with_flavor(row, vec![MARK]);
    bytes.map(Bytes::from).map_err(|error| Error::bug(format!("cannot encode a row: {error}")))
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, &'static str> {
    let [MARK, body @ ..] = bytes else { return Err("the first byte is not that of a row") };
    postcard::from_bytes_exact(body).map_err(|error| shoal_types::wire::cause(&error))
}

impl From<Ballot> for BallotRow {
    fn from(Ballot { counter, proposer }: Ballot) -> Self {
        Self(counter, proposer)
    }
}

impl From<BallotRow> for Ballot {
    fn from(BallotRow(counter, proposer): BallotRow) -> Self {
        Self { counter, proposer }
    }
}

impl From<RegisterEntry> for EntryRow {
    fn from(RegisterEntry { key, promised, accepted, value }: RegisterEntry) -> Self {
        let key = match key {
            RegisterKey::Layout(mesh, version) => KeyRow::Layout(mesh, version),
            RegisterKey::Object(name) => KeyRow::Object(name),
            RegisterKey::Version(name, number) => KeyRow::Version(name, number),
            RegisterKey::Bucket(bucket) => KeyRow::Bucket(bucket),
        };
        Self(key, promised.into(), accepted.into(), value)
    }
}

impl From<EntryRow> for RegisterEntry {
    fn from(EntryRow(key, promised, accepted, value): EntryRow) -> Self {
        let key = match key {
            KeyRow::Layout(mesh, version) => RegisterKey::Layout(mesh, version),
            KeyRow::Object(name) => RegisterKey::Object(name),
            KeyRow::Version(name, number) => RegisterKey::Version(name, number),
            KeyRow::Bucket(bucket) => RegisterKey::Bucket(bucket),
        };
        Self { key, promised: promised.into(), accepted: accepted.into(), value }
    }
}
