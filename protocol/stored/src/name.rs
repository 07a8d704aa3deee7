//! Operations on the encoded value of a name.

use bytes::Bytes;
use shoal_types::{NameValue, Result};

/// Whether a value is a tombstone. An unreadable value is not.
pub fn is_tombstone(value: &[u8]) -> bool {
    matches!(crate::decode(value), Ok(NameValue::Tombstone { .. }))
}

/// Returns the value with a change applied, in the current version.
pub fn change(value: &[u8], change: fn(NameValue) -> NameValue) -> Result<Bytes> {
    crate::encode(&change(crate::decode(value)?))
}
