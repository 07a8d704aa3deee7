//! Detects compression by a file's first bytes, and decompresses it as a stream.

use std::io::{self, BufRead, Read};
use std::rc::Rc;

use bytes::Bytes;
use flate2::bufread::GzDecoder;
use shoal_types::{Error, Format, Result};

use super::InputFile;
use super::input_file::FileChunks;

/// The signatures of other files that hold no plain text. SQL reads them all.
const OTHER_SIGNATURES: [(&[u8], &str); 2] = [(b"\xfd7zXZ\0", "compressed with xz"), (b"PK\x03\x04", "a ZIP archive")];

const SQL_HINT: &str = "read its rows with Sources::sql, or its bytes with Sources::files";

pub(crate) fn is_compressed(format: Format) -> bool {
    matches!(format, Format::Gzip | Format::Zstd | Format::Bzip2)
}

/// Whether a file that begins with these bytes is text as it is stored.
pub(super) fn is_plain(head: &[u8]) -> bool {
    format_of(head) == Format::Bytes && other_kind(head).is_none()
}

/// Returns a reader of the file's text, over all members, frames or streams.
pub(super) fn decompress(mut file: InputFile) -> Result<Box<dyn Read>> {
    // The copy that reads the signature then shares this fetch.
    file.peek()?;
    let head = file.read_range(0..256)?;
    if let Some(kind) = other_kind(&head) {
        return Err(file.bad_data(format!("it is {kind}"), SQL_HINT));
    }
    match format_of(&head) {
        Format::Bytes | Format::Text | Format::Csv | Format::Json => Ok(Box::new(file)),
        Format::Gzip => Ok(Box::new(GzipMembers(Some(GzDecoder::new(file))))),
        Format::Bzip2 => Ok(Box::new(bzip2::bufread::MultiBzDecoder::new(file))),
        Format::Zstd => decompress_zstd(file),
        format @ (Format::Parquet | Format::Avro | Format::Arrow) => {
            Err(file.bad_data(format!("it is {}, not text", format.as_str()), SQL_HINT))
        }
    }
}

/// Returns up to `bytes_max` bytes of the text of an object that is in memory.
pub(crate) fn decompress_whole(name: &str, content: Bytes, bytes_max: u64) -> Result<Vec<u8>> {
    let file = FileChunks {
        name: name.into(),
        bytes: content.len() as u64,
        inline: content,
        chunks: Vec::new(),
        remote: None,
    };
    let file = InputFile::new(file, Rc::new(|_, _| Err(Error::bug("a file in memory has no chunks"))));
    let mut text = Vec::new();
    let read = decompress(file.clone())?.take(bytes_max).read_to_end(&mut text);
    read.map_err(|error| file.bad_data(format!("it cannot be decompressed: {error}"), "put the file again"))?;
    Ok(text)
}

/// Reads all members of a gzip file. Unlike `MultiGzDecoder`, it skips the zeros with which tapes and `tar` pad them.
struct GzipMembers<R>(Option<GzDecoder<R>>);

impl<R: BufRead> Read for GzipMembers<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let bytes = member.read(buffer)?;
            if bytes > 0 || buffer.is_empty() {
                return Ok(bytes);
            }
            let file = member.get_mut();
            while let zeros @ 1.. = file.fill_buf()?.iter().take_while(|byte| **byte == 0).count() {
                file.consume(zeros);
            }
            let has_more = !file.fill_buf()?.is_empty();
            self.0 = self.0.take().filter(|_| has_more).map(|member| GzDecoder::new(member.into_inner()));
        }
        Ok(0)
    }
}

fn format_of(head: &[u8]) -> Format {
    // With this ending, a skippable frame counts as Zstandard too. Any other signature overrides it.
    match Format::of(".zst", head) {
        _ if head.is_empty() => Format::Bytes,
        // A line may begin with `PAR1`.
        Format::Parquet if !head.iter().take(256).any(|byte| *byte == 0) => Format::Bytes,
        format => format,
    }
}

fn other_kind(head: &[u8]) -> Option<&'static str> {
    OTHER_SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature)).map(|(_, kind)| *kind)
}

#[cfg(feature = "zstd")]
fn decompress_zstd(file: InputFile) -> Result<Box<dyn Read>> {
    match zstd::Decoder::with_buffer(file) {
        Ok(decoder) => Ok(Box::new(decoder)),
        Err(error) => Err(Error::bug(format!("cannot create a Zstandard decoder: {error}"))),
    }
}

#[cfg(not(feature = "zstd"))]
fn decompress_zstd(file: InputFile) -> Result<Box<dyn Read>> {
    Err(file.bad_data(
        "it is compressed with Zstandard, and this program is built without that codec",
        "add features = [\"zstd\"] to the dependency shoal-mesh in Cargo.toml",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zeros_after_a_member_of_gzip_are_skipped_and_other_bytes_are_refused() {
        let mut member = Vec::new();
        flate2::read::GzEncoder::new(&b"line\n"[..], flate2::Compression::fast()).read_to_end(&mut member).unwrap();
        let read = |parts: &[&[u8]]| {
            let file = io::BufReader::with_capacity(7, io::Cursor::new(parts.concat()));
            io::read_to_string(GzipMembers(Some(GzDecoder::new(file)))).ok()
        };
        assert_eq!(read(&[&member, &member, &[0; 20], &member, &[0; 512]]), Some("line\n".repeat(3)));
        assert_eq!(read(&[&member, &[0; 20], b"more"]), None);
        assert_eq!(read(&[&member, &member[..15]]), None);
    }
}
