//! The rows of a log on the wire, for programs that read Arrow.
//!
//! Each part is the length of an Arrow IPC stream (u32, little endian) and then that stream. It
//! holds whole appends. A part of length 0 says only that the peer is there. The length
//! `u32::MAX` is followed by an error as JSON, up to the end of the body.

use bytes::{Buf, Bytes, BytesMut};
use shoal_types::{Error, Result};

use crate::view::ErrorView;

pub(crate) const CONTENT_TYPE: &str = "application/x-shoal-appends";

const ERROR_MARK: u32 = u32::MAX;

/// The pieces of one part. The rows are not copied.
pub(crate) fn part(rows: Bytes) -> Result<Vec<Bytes>> {
    let length = u32::try_from(rows.len()).ok().filter(|length| *length != ERROR_MARK);
    let length = length.ok_or_else(|| Error::bug(format!("appends of {} bytes in one piece", rows.len())))?;
    Ok(vec![Bytes::copy_from_slice(&length.to_le_bytes()), rows])
}

/// What ends a body in the place of further parts.
pub(crate) fn error(error: &Error) -> Vec<Bytes> {
    let json = serde_json::to_vec(&ErrorView::from(error)).unwrap_or_default();
    vec![Bytes::copy_from_slice(&ERROR_MARK.to_le_bytes()), json.into()]
}

/// Finds the parts in bytes that come piece by piece.
#[derive(Debug, Default)]
pub(crate) struct PartDecoder {
    buffer: BytesMut,
}

impl PartDecoder {
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// The next whole part with rows; `None` until more bytes come.
    pub(crate) fn next_part(&mut self) -> Option<Bytes> {
        loop {
            let length = u32::from_le_bytes(*self.buffer.first_chunk()?);
            if length == ERROR_MARK || self.buffer.len() - 4 < length as usize {
                return None;
            }
            self.buffer.advance(4);
            if length > 0 {
                return Some(self.buffer.split_to(length as usize).freeze());
            }
        }
    }

    /// Checks what is left at the end of the body: nothing, or the peer's error.
    pub(crate) fn finish(&self) -> Result<()> {
        let broken = || Error::BadFrame { what: "the rows of a log end in the middle".into() };
        match self.buffer.strip_prefix(&ERROR_MARK.to_le_bytes()) {
            Some(json) => Err(serde_json::from_slice(json).map_or_else(|_| broken(), ErrorView::into_error)),
            None if self.buffer.is_empty() => Ok(()),
            None => Err(broken()),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn parts_and_the_error_come_back_however_they_are_cut(
            parts in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..40), 0..8),
            piece in 1usize..20,
        ) {
            let mut body: Vec<Bytes> = parts.iter().flat_map(|rows| part(rows.clone().into()).unwrap()).collect();
            body.extend(error(&Error::Cancelled));
            let (mut decoder, mut found) = (PartDecoder::default(), Vec::new());
            for piece in body.concat().chunks(piece) {
                decoder.push(piece);
                found.extend(std::iter::from_fn(|| decoder.next_part()));
            }
            prop_assert!(found.iter().eq(parts.iter().filter(|rows| !rows.is_empty())));
            prop_assert_eq!(decoder.finish(), Err(Error::Cancelled));
        }
    }

    #[test]
    fn half_a_part_is_no_end() {
        let mut decoder = PartDecoder::default();
        decoder.push(&[9, 0, 0, 0, 1]);
        assert_eq!(decoder.next_part(), None);
        assert!(matches!(decoder.finish(), Err(Error::BadFrame { .. })));
    }
}
