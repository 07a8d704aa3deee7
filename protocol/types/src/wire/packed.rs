//! `#[serde(with = "wire::packed")]` writes one field of a [named](super::named) message as postcard.
//!
//! That is for the bulk of frequent or long messages. Such a field is smaller and quicker, and its type cannot change.

use serde::de::{self, DeserializeOwned};
use serde::{Deserializer, Serialize, Serializer, ser};

pub fn serialize<T: Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(&super::encode(value).map_err(ser::Error::custom)?)
}

pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    super::decode(&serde_bytes::deserialize::<Vec<u8>, D>(deserializer)?).map_err(de::Error::custom)
}
