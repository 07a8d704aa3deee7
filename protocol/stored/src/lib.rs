//! The encoding of values that outlive a release: registers, the mesh's own records, a peer's notes and snapshots.
//!
//! ```text
//!   0         1                          n
//!   +---------+--------------------------+
//!   | version | CBOR, with named fields  |
//!   +---------+--------------------------+
//! ```
//!
//! A type opts in by implementing [`Stored`]. [`encode`] writes only the current [`VERSION`]. [`decode`] also upgrades
//! the earlier one, whose shapes are private to the module `v1`, and refuses later ones. Messages between peers use
//! [`shoal_types::wire`] instead. `docs/design/stored-values.md` explains how to change a stored type.

mod kind;
pub mod name;
mod v1;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_types::{Error, Etag, Result};

pub use kind::{Kind, Stored};

/// The version that this release writes, and the latest that it reads.
pub const VERSION: u8 = 2;

/// Most values are registers of small objects, which fit without reallocation.
const INITIAL_CAPACITY: usize = 256;

/// Encodes a value for storage.
pub fn encode<T: Stored>(value: &T) -> Result<Bytes> {
    to_current(T::KIND, value).map(Bytes::from)
}

/// Decodes a value that this release or an earlier one has stored.
///
/// # Errors
/// [`Error::Invalid`] if a later release has stored it, and [`Error::BadData`] if it is damaged.
pub fn decode<T: Stored>(bytes: &[u8]) -> Result<T> {
    check_version(T::KIND, bytes)?;
    match bytes {
        [VERSION, body @ ..] => from_cbor(T::KIND, body),
        _ => decode(&v1::upgrade(T::KIND, bytes)?),
    }
}

/// Decodes a job record. Version 1 keeps some of its fields in the ETag.
pub fn decode_job_record<T: Stored>(bytes: &[u8], etag: &Etag) -> Result<T> {
    match bytes {
        [..VERSION, ..] => decode(&v1::upgrade_job_record(bytes, &etag.0)?),
        _ => decode(bytes),
    }
}

/// Refuses a value that a later release has stored. Such a value must be neither replaced nor deleted.
pub fn check_version(kind: Kind, bytes: &[u8]) -> Result<()> {
    match bytes.first() {
        Some(version) if *version > VERSION => Err(Error::invalid(
            format!("a later release has stored {kind} in format {version}: upgrade this peer"),
            format!("nothing was changed; this release reads the formats up to {VERSION}"),
        )),
        _ => Ok(()),
    }
}

fn to_current(kind: Kind, value: &impl Serialize) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(INITIAL_CAPACITY);
    bytes.push(VERSION);
    ciborium::into_writer(value, &mut bytes).map_err(|error| Error::bug(format!("cannot encode {kind}: {error}")))?;
    Ok(bytes)
}

fn from_cbor<T: DeserializeOwned>(kind: Kind, mut body: &[u8]) -> Result<T> {
    let value = ciborium::from_reader(&mut body).map_err(|error| damaged(kind, error))?;
    if body.is_empty() { Ok(value) } else { Err(damaged(kind, format_args!("{} bytes follow it", body.len()))) }
}

fn damaged(kind: Kind, cause: impl std::fmt::Display) -> Error {
    /// A decoder may quote its input.
    const CAUSE_CHARS_MAX: usize = 200;
    let cause: String = cause.to_string().chars().take(CAUSE_CHARS_MAX).collect();
    Error::BadData { object: kind.to_string(), what: format!("it is damaged: {cause}"), hint: String::new() }
}

#[cfg(test)]
mod tests;
