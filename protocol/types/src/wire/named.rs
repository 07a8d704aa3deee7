//! Frames whose fields and variants have names, so that two releases understand what they have in common.
//!
//! ```text
//!   0         1          n
//!   +---------+----------+
//!   | VERSION | CBOR     |
//!   +---------+----------+
//! ```
//!
//! A reader skips the fields that it does not know, so a later field needs only `#[serde(default)]`. It also ignores
//! what follows the value: that is the content of a variant which it has read as `#[serde(other)]`.
//!
//! As `#[serde(with = "wire::named")]`, this module lets one field of a postcard message grow.

use bytes::Bytes;
use serde::de::{self, DeserializeOwned};
use serde::{Deserializer, Serialize, Serializer, ser};

use crate::Error;

/// The first byte. A postcard frame begins with [`super::VERSION`].
pub const VERSION: u8 = 2;

/// Most messages fit without reallocation.
const INITIAL_CAPACITY: usize = 256;

pub fn encode<T: Serialize>(value: &T) -> Result<Bytes, Error> {
    let mut frame = Vec::with_capacity(INITIAL_CAPACITY);
    frame.push(VERSION);
    let written = ciborium::into_writer(value, &mut frame);
    written.map_err(|error| Error::bug(format!("cannot encode a {}: {error}", std::any::type_name::<T>())))?;
    Ok(frame.into())
}

/// # Errors
/// [`Error::BadFrame`] if the frame does not begin with such a value.
pub fn decode<T: DeserializeOwned>(frame: &[u8]) -> Result<T, Error> {
    // A decoder may quote its input.
    let bad = |cause: String| Error::BadFrame { what: format!("not a {}: {cause:.200}", std::any::type_name::<T>()) };
    let body = frame.strip_prefix(&[VERSION]).ok_or_else(|| bad("it has another frame version".into()))?;
    ciborium::from_reader(body).map_err(|error| bad(error.to_string()))
}

pub fn serialize<T: Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(&encode(value).map_err(ser::Error::custom)?)
}

pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    decode(&serde_bytes::deserialize::<Vec<u8>, D>(deserializer)?).map_err(de::Error::custom)
}
