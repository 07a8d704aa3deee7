//! Compact frames, whose types cannot change: messages between peers of one release, and the bulk of others. See
//! [`named`] for frames that can grow. Nothing is stored this way; `shoal-stored` does that.
//!
//! ```text
//!   0        1                    n
//!   +--------+--------------------+
//!   | version| postcard body      |
//!   +--------+--------------------+
//! ```
//!
//! The transport refuses frames that are too long. Postcard allocates no more than the input
//! can hold, and bytes left over are refused.

pub mod named;
pub mod packed;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::Error;

/// The first byte of a compact frame.
pub const VERSION: u8 = 1;

/// The longest frame of a call or of a flow, in bytes.
pub const FRAME_BYTES_MAX: usize = 1 << 20;

/// The longest gossip frame, in bytes.
pub const GOSSIP_BYTES_MAX: usize = 64 << 10;

/// `value` as a frame.
pub fn encode<T: Serialize>(value: &T) -> Result<Bytes, Error> {
    postcard::serialize_with_flavor(value, vec![VERSION])
        .map(Bytes::from)
        .map_err(|error| Error::bug(format!("cannot encode a {}: {error}", std::any::type_name::<T>())))
}

/// The value in a frame; [`Error::BadFrame`] when it is not one, whole.
pub fn decode<T: DeserializeOwned>(frame: &[u8]) -> Result<T, Error> {
    match decode_prefix(frame)? {
        (value, []) => Ok(value),
        (_, rest) => {
            Err(Error::BadFrame { what: format!("{} bytes after a {}", rest.len(), std::any::type_name::<T>()) })
        }
    }
}

/// The value with which a frame begins, and the bytes behind it.
pub fn decode_prefix<T: DeserializeOwned>(frame: &[u8]) -> Result<(T, &[u8]), Error> {
    let bad = |what: String| Error::BadFrame { what };
    let (version, body) = frame.split_first().ok_or_else(|| bad("an empty frame".into()))?;
    if *version != VERSION {
        return Err(bad(format!("frame version {version}, this build reads {VERSION}")));
    }
    postcard::take_from_bytes(body)
        .map_err(|error| bad(format!("not a {}: {}", std::any::type_name::<T>(), cause(&error))))
}

/// The error of decoding postcard from a slice.
pub type PostcardError = postcard::DeserializerError<postcard::UnexpectedEnd, std::convert::Infallible>;

/// Whether the type needs field names or type tags, which postcard does not have.
pub fn needs_self_description(error: &PostcardError) -> bool {
    matches!(
        error,
        PostcardError::UnsupportedDeserAny
            | PostcardError::UnsupportedDeserIdent
            | PostcardError::UnsupportedDeserIgnoredAny
    )
}

/// Describes a decoding error for a message. Postcard itself displays only the names of its variants.
pub fn cause(error: &PostcardError) -> &'static str {
    match error {
        PostcardError::Decode(postcard::DecodeError::Pop(_)) => "the data ends too early",
        PostcardError::TrailingBytes => "bytes are left over",
        _ if needs_self_description(error) => "it needs a format that describes itself",
        _ => "a field has an invalid value",
    }
}

#[cfg(test)]
mod tests;
