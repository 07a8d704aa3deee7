//! JSON with binary values behind it: what clients and processes say of named actors.
//!
//! ```text
//!   length of the rest │ length, JSON │ length, value │ length, value │ …        four bytes each, little-endian
//! ```

use bytes::{Buf, BufMut, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_types::{Error, Result};

const LENGTH_BYTES: usize = 4;

pub fn encode_parts<'a>(head: &impl Serialize, values: impl IntoIterator<Item = &'a [u8]>) -> Result<Bytes> {
    let head = serde_json::to_vec(head).map_err(|error| Error::bug(format!("cannot write JSON: {error}")))?;
    let length = |bytes: usize| u32::try_from(bytes).map_err(|_| Error::invalid("a message has over 4 GiB", ""));
    let mut message = vec![0; LENGTH_BYTES];
    let mut put = |part: &[u8]| {
        message.put_u32_le(length(part.len())?);
        message.put_slice(part);
        Ok::<_, Error>(())
    };
    put(&head)?;
    values.into_iter().try_for_each(put)?;
    let rest = length(message.len() - LENGTH_BYTES)?;
    message[..LENGTH_BYTES].copy_from_slice(&rest.to_le_bytes());
    Ok(message.into())
}

/// The length of the message that begins so; `None` while that is not known.
pub fn parts_length(start: &[u8]) -> Option<usize> {
    Some(LENGTH_BYTES + u32::from_le_bytes(*start.first_chunk()?) as usize)
}

pub fn decode_parts<T: DeserializeOwned>(mut message: Bytes) -> Result<(T, Vec<Bytes>)> {
    let bad = |why: String| Error::invalid(format!("a message about an actor cannot be read: {why}"), "");
    let (mut rest, mut parts) = (take_part(&mut message).filter(|_| message.is_empty()), Vec::new());
    while let Some(unread) = rest.as_mut().filter(|unread| !unread.is_empty()) {
        parts.push(take_part(unread).ok_or_else(|| bad("it ends within a value".into()))?);
    }
    let (head, values) = parts.split_first().ok_or_else(|| bad("its length is wrong".into()))?;
    Ok((serde_json::from_slice(head).map_err(|error| bad(error.to_string()))?, values.to_vec()))
}

fn take_part(bytes: &mut Bytes) -> Option<Bytes> {
    let length = parts_length(bytes).filter(|length| *length <= bytes.len())?;
    let mut part = bytes.split_to(length);
    part.advance(LENGTH_BYTES);
    Some(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_reads_back_and_no_part_of_it_does() {
        let message = encode_parts(&[1, 2], [&b""[..], b"tea"]).unwrap();
        assert_eq!(parts_length(&message), Some(message.len()));
        assert_eq!(decode_parts(message.clone()), Ok(([1, 2], vec![Bytes::new(), "tea".into()])));
        assert!((0..message.len()).all(|end| decode_parts::<[u8; 2]>(message.slice(..end)).is_err()));
    }
}
