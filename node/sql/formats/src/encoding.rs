//! Detects text encodings and transcodes them to UTF-8.

use arrow::error::ArrowError;
use bytes::{Bytes, BytesMut};
use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{DecoderResult, UTF_16BE, UTF_16LE, WINDOWS_1252};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_chunker::delimiter::UTF_8_MARK;
pub use shoal_chunker::delimiter::mark_bytes;
use shoal_types::{Error, Result};

/// UTF-16 without a byte order mark is detected from this many bytes.
const LOOKED_AT_BYTES: usize = 1 << 10;

/// The character encoding of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Encoding {
    #[default]
    Utf8,
    /// By its name in the [Encoding Standard](https://encoding.spec.whatwg.org/).
    Other(String),
}

impl Encoding {
    /// Looks an encoding up by any of its common names.
    pub fn named(name: &str) -> Result<Self> {
        let label = match name.trim().to_ascii_lowercase().replace('_', "-").as_str() {
            "latin-1" | "latin 1" => "latin1".to_owned(),
            "latin-9" => "iso-8859-15".to_owned(),
            "ansi" => "windows-1252".to_owned(),
            "utf-8-sig" | "utf8-sig" => "utf-8".to_owned(),
            "utf16" | "utf-16le" | "utf16-le" => "utf-16le".to_owned(),
            "utf16-be" => "utf-16be".to_owned(),
            other => match other.strip_prefix("cp") {
                Some("932") => "shift_jis".to_owned(),
                Some("936") => "gbk".to_owned(),
                Some("949") => "euc-kr".to_owned(),
                Some("950") => "big5".to_owned(),
                Some(page) if page.starts_with("125") => format!("windows-{page}"),
                _ => other.to_owned(),
            },
        };
        let unhyphened = || encoding_rs::Encoding::for_label(label.replace('-', "").as_bytes());
        match encoding_rs::Encoding::for_label(label.as_bytes()).or_else(unhyphened) {
            Some(found) if found == encoding_rs::UTF_8 => Ok(Self::Utf8),
            Some(found) => Ok(Self::Other(found.name().to_owned())),
            None => Err(Error::invalid(
                format!("there is no encoding '{name}'"),
                "for example 'utf-8', 'utf-16', 'latin-1', 'windows-1252', 'windows-1250', 'shift-jis', 'gb18030'",
            )),
        }
    }
}

// The engine exports the type without these.
impl Encoding {
    /// Detects the encoding from a file's first bytes.
    ///
    /// UTF-16 is detected by its byte order mark, or by a zero in every other byte. Windows-1252, which includes
    /// Latin-1, is detected by the letters that it would produce.
    pub fn of_bytes(head: &[u8]) -> Self {
        let other = |encoding: &'static encoding_rs::Encoding| Self::Other(encoding.name().to_owned());
        if head.starts_with(b"\xff\xfe") {
            return other(UTF_16LE);
        }
        if head.starts_with(b"\xfe\xff") {
            return other(UTF_16BE);
        }
        let first_bytes = &head[..head.len().min(LOOKED_AT_BYTES) & !1];
        let zeros = |first: usize| first_bytes.iter().skip(first).step_by(2).filter(|byte| **byte == 0).count();
        let (even, odd) = (zeros(0), zeros(1));
        if first_bytes.len() >= 4 && odd * 4 > first_bytes.len() && even == 0 {
            other(UTF_16LE)
        } else if first_bytes.len() >= 4 && even * 4 > first_bytes.len() && odd == 0 {
            other(UTF_16BE)
        } else {
            // Detection confuses the other encodings too often.
            guess_encoding(head).filter(|seeming| *seeming == WINDOWS_1252).map_or(Self::Utf8, other)
        }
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

/// Guesses the encoding of a text that is not UTF-8. Returns `None` if it is UTF-8, perhaps with a few broken
/// characters.
fn guess_encoding(text: &[u8]) -> Option<&'static encoding_rs::Encoding> {
    let (mut is_other, mut at) = (false, 0);
    for chunk in text.utf8_chunks() {
        if !chunk.valid().is_ascii() {
            return None;
        }
        at += chunk.valid().len() + chunk.invalid().len();
        // The last character may have been cut off.
        let is_cut =
            at == text.len() && std::str::from_utf8(chunk.invalid()).is_err_and(|error| error.error_len().is_none());
        is_other |= !chunk.invalid().is_empty() && !is_cut;
    }
    let guess = || {
        let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
        detector.feed(text, false);
        detector.guess(None, Utf8Detection::Deny)
    };
    is_other.then(guess)
}

/// Builds a hint that shows how to give `function` the text's likely encoding.
pub fn encoding_hint(function: &str, text: &[u8]) -> String {
    let name = guess_encoding(text).unwrap_or(WINDOWS_1252).name().to_ascii_lowercase();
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

    #[test]
    fn texts_of_western_europe_are_recognised() {
        let written = |name: &str, text: &str| {
            encoding_rs::Encoding::for_label(name.as_bytes()).unwrap().encode(text).0.into_owned()
        };
        let western = Encoding::Other("windows-1252".into());
        for text in ["name,city\nMüller,Köln\n", "id,name\n1,José\n", "a\nx – 5 €\n", "a\n20°C\n"] {
            assert_eq!(Encoding::of_bytes(&written("windows-1252", text)), western, "{text}");
            assert_eq!(Encoding::of_bytes(text.as_bytes()), Encoding::Utf8, "{text}");
        }
        let polish = written("windows-1250", "nazwa\nŁódź\nKraków\nGdańsk\n");
        assert_eq!(Encoding::of_bytes(&polish), Encoding::Utf8);
        assert!(encoding_hint("read_csv", &polish).contains("'windows-1250'"));
        assert_eq!(Encoding::of_bytes("Grüße, \u{fffd}".as_bytes()), Encoding::Utf8);
        assert_eq!(Encoding::of_bytes(b"Gr\xc3\xbc\xc3\x9fe and one \xfc\n"), Encoding::Utf8);
        assert_eq!(Encoding::of_bytes(&"Süd".as_bytes()[..2]), Encoding::Utf8);
    }

    #[test]
    fn encodings_have_the_names_that_people_know() {
        for name in ["latin-1", "Latin1", "ISO-8859-1", "windows-1252", "cp1252", "ANSI"] {
            assert_eq!(Encoding::named(name).unwrap(), Encoding::Other("windows-1252".into()), "{name}");
        }
        assert_eq!(Encoding::named("UTF8").unwrap(), Encoding::Utf8);
        assert_eq!(Encoding::named("utf-16").unwrap(), Encoding::Other("UTF-16LE".into()));
        assert!(matches!(Encoding::named("klingon"), Err(Error::Invalid { .. })));
    }
}
