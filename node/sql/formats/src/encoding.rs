//! Transcodes text to UTF-8.

use arrow::error::ArrowError;
use bytes::{Bytes, BytesMut};
use encoding_rs::{DecoderResult, UTF_8, UTF_16BE, UTF_16LE};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
pub use shoal_text::encoding::mark_bytes;
use shoal_text::encoding::{UTF_8_MARK, detect, find, suggest};
use shoal_types::Result;

/// The character encoding of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Encoding {
    #[default]
    Utf8,
    /// By its name in the [Encoding Standard](https://encoding.spec.whatwg.org/).
    Other(String),
}

impl From<&'static encoding_rs::Encoding> for Encoding {
    fn from(encoding: &'static encoding_rs::Encoding) -> Self {
        if encoding == UTF_8 { Self::Utf8 } else { Self::Other(encoding.name().to_owned()) }
    }
}

impl Encoding {
    /// Looks an encoding up by any of its common names.
    pub fn named(name: &str) -> Result<Self> {
        find(name).map(Self::from)
    }

    /// Detects the encoding from a file's first bytes.
    pub fn of_bytes(head: &[u8]) -> Self {
        detect(head).into()
    }

    /// Whether a part of the file that starts after a newline can be decoded alone.
    pub fn can_be_split(&self) -> bool {
        match self {
            Self::Utf8 => true,
            Self::Other(_) => self.known().is_some_and(|known| known.is_single_byte() && known.is_ascii_compatible()),
        }
    }

    pub fn is_utf_16(&self) -> bool {
        self.known().is_some_and(|known| known == UTF_16LE || known == UTF_16BE)
    }

    fn known(&self) -> Option<&'static encoding_rs::Encoding> {
        match self {
            Self::Utf8 => None,
            Self::Other(name) => encoding_rs::Encoding::for_label(name.as_bytes()),
        }
    }

    /// Transcodes a stream to UTF-8, and strips the byte order mark if `begins_file`. UTF-8 input is not validated.
    pub fn decoded<E: From<ArrowError> + Send + 'static>(
        &self,
        bytes: BoxStream<'static, Result<Bytes, E>>,
        begins_file: bool,
    ) -> BoxStream<'static, Result<Bytes, E>> {
        let Some(encoding) = self.known() else {
            return if begins_file { without_mark(bytes) } else { bytes };
        };
        let decoder = if begins_file {
            encoding.new_decoder_with_bom_removal()
        } else {
            encoding.new_decoder_without_bom_handling()
        };
        let state = (bytes, decoder, false);
        stream::try_unfold(state, move |(mut bytes, mut decoder, ended)| async move {
            if ended {
                return Ok(None);
            }
            let piece = bytes.try_next().await?;
            let ended = piece.is_none();
            let text = decode(&mut decoder, &piece.unwrap_or_default(), ended)
                .ok_or_else(|| ArrowError::CsvError(format!("it is not {}, as which it is read", encoding.name())))?;
            Ok(Some((text, (bytes, decoder, ended))))
        })
        .boxed()
    }

    /// Transcodes a whole text to UTF-8, without its byte order mark. Returns `None` if it is not of this encoding.
    /// UTF-8 input is not validated.
    pub fn decoded_whole(&self, text: &Bytes) -> Option<Bytes> {
        match self.known() {
            Some(encoding) => decode(&mut encoding.new_decoder_with_bom_removal(), text, true),
            None => Some(text.slice(mark_bytes(text)..)),
        }
    }

    /// Transcodes a prefix of a text to UTF-8, dropping a truncated last character.
    pub fn decoded_head(&self, mut head: Vec<u8>) -> Vec<u8> {
        match self.known() {
            Some(encoding) => {
                let mut decoder = encoding.new_decoder_with_bom_removal();
                let mut text = String::with_capacity(decoder.max_utf8_buffer_length(head.len()).unwrap_or(0));
                // The scan reports bytes that cannot be decoded.
                let _ = decoder.decode_to_string(&head, &mut text, false);
                text.into_bytes()
            }
            None => {
                head.drain(..mark_bytes(&head));
                head
            }
        }
    }
}

/// Builds a hint that shows how to give `function` the text's likely encoding.
pub fn encoding_hint(function: &str, text: &[u8]) -> String {
    let name = suggest(text);
    format!("say how its characters are written; it looks like {function}('…', encoding => '{name}')")
}

fn decode(decoder: &mut encoding_rs::Decoder, bytes: &[u8], last: bool) -> Option<Bytes> {
    let room = decoder.max_utf8_buffer_length_without_replacement(bytes.len())?;
    let mut text = BytesMut::zeroed(room);
    let (result, _, written) = decoder.decode_to_utf8_without_replacement(bytes, &mut text, last);
    text.truncate(written);
    matches!(result, DecoderResult::InputEmpty).then(|| text.freeze())
}

/// Strips a leading UTF-8 byte order mark from a stream.
fn without_mark<E: Send + 'static>(
    bytes: BoxStream<'static, Result<Bytes, E>>,
) -> BoxStream<'static, Result<Bytes, E>> {
    stream::try_unfold((bytes.fuse(), true), |(mut bytes, at_begin)| async move {
        let Some(mut piece) = bytes.try_next().await? else { return Ok(None) };
        if at_begin {
            // Pieces are long, except perhaps the first ones from a decompressor.
            while piece.len() < UTF_8_MARK.len() {
                let Some(next) = bytes.try_next().await? else { break };
                piece = [piece, next].concat().into();
            }
            piece = piece.slice(mark_bytes(&piece)..);
        }
        Ok(Some((piece, (bytes, false))))
    })
    .boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn check(encoding: Encoding, bytes: &[u8], wanted: &str) {
        for piece in 1..=bytes.len() {
            let pieces: Vec<_> =
                bytes.chunks(piece).map(|piece| Ok::<_, ArrowError>(Bytes::copy_from_slice(piece))).collect();
            let text: Vec<Bytes> = encoding.decoded(stream::iter(pieces).boxed(), true).try_collect().await.unwrap();
            assert_eq!(String::from_utf8(text.concat()).unwrap(), wanted, "in pieces of {piece}");
        }
        assert_eq!(encoding.decoded_head(bytes.to_vec()), wanted.as_bytes());
    }

    #[tokio::test]
    async fn a_text_is_the_same_in_every_encoding_and_however_it_is_cut() {
        const TEXT: &str = "Süd,30\n";
        let utf_16: Vec<u8> = TEXT.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let utf_16_be: Vec<u8> = TEXT.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [[b"\xff\xfe", &utf_16[..]].concat(), [b"\xfe\xff", &utf_16_be[..]].concat(), utf_16, utf_16_be] {
            check(Encoding::of_bytes(&bytes), &bytes, TEXT).await;
        }
        check(Encoding::of_bytes(TEXT.as_bytes()), TEXT.as_bytes(), TEXT).await;
        check(Encoding::Utf8, &[UTF_8_MARK, TEXT.as_bytes()].concat(), TEXT).await;
        check(Encoding::named("latin-1").unwrap(), b"S\xfcd,30\n", TEXT).await;
        check(Encoding::named("CP1250").unwrap(), b"\x9elu\x9d", "žluť").await;
    }
}
