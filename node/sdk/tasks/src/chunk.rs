//! A piece of an object, as the function of a task gets it.

use std::fmt;
use std::sync::OnceLock;

use bytes::Bytes;
use memchr::memchr;
use shoal_types::{Error, Format, Result};

use crate::pipeline::files::{decompress_whole, is_compressed};

/// Where a chunk was not cut at a line's end, that end must come within so many bytes.
pub(crate) const LINE_BYTES_MAX: u32 = 256 << 10;

/// One task decompresses a whole object, if that and its text are within these bounds.
pub(crate) const COMPRESSED_BYTES_MAX: u64 = 128 << 20;
const TEXT_BYTES_MAX: u64 = 1 << 30;

/// A piece of an object: about 16 MiB of a large one, and all of a smaller one.
///
/// Text, CSV and JSON lines are cut where a record ends, and other bytes anywhere. [`Chunk::text`] has whole lines
/// either way.
pub struct Chunk {
    pub(crate) object: String,
    pub(crate) format: Format,
    pub(crate) offset: u64,
    pub(crate) object_bytes: u64,
    pub(crate) bytes: Bytes,
    /// The first bytes of the next chunk, unless that begins a record. Of a compressed object, all later bytes.
    pub(crate) next_bytes: Bytes,
    pub(crate) realigned: OnceLock<Vec<u8>>,
}

impl Chunk {
    /// A whole object as one chunk, for the tests of a function.
    pub fn new(object: impl Into<String>, bytes: impl Into<Bytes>) -> Self {
        let (object, bytes) = (object.into(), bytes.into());
        let (format, object_bytes) = (Format::of(&object, &bytes), bytes.len() as u64);
        Self { object, format, offset: 0, object_bytes, bytes, next_bytes: Bytes::new(), realigned: OnceLock::new() }
    }

    /// The name of its object, as in `texts/a.txt`.
    pub fn object(&self) -> &str {
        &self.object
    }

    /// Where it begins in its object, in bytes. Only the chunk at 0 has the header of a CSV file.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Whether it is all of its object, as an image must be to be decoded.
    pub fn is_whole(&self) -> bool {
        self.offset == 0 && self.end() == self.object_bytes
    }

    /// Its bytes as they are stored. Those of all chunks together are the object.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Its whole lines as text. Those of all chunks together are the object.
    ///
    /// # Errors
    /// If they are not UTF-8, and as [`Chunk::line_bytes`].
    pub fn text(&self) -> Result<&str> {
        std::str::from_utf8(self.line_bytes()?).map_err(|error| {
            let what = format!("it is not UTF-8 near byte {}", self.offset + error.valid_up_to() as u64);
            self.bad_data(what, "read Chunk::line_bytes, or leave the file out with a pattern such as texts/**/*.txt")
        })
    }

    /// Its whole lines in any encoding. Those of all chunks together are the object.
    ///
    /// A compressed object cannot be split, so its first chunk has all of its lines.
    ///
    /// # Errors
    /// If a line of more than 256 KiB lies across a cut, or a compressed object exceeds 128 MiB or its text 1 GiB.
    pub fn line_bytes(&self) -> Result<&[u8]> {
        if is_compressed(self.format) {
            return self.decompressed();
        }
        if self.format.is_text() || self.is_whole() {
            return Ok(&self.bytes);
        }
        // The line that lies across a cut, or begins at it, belongs to the chunk before.
        let start = if self.offset == 0 { 0 } else { self.first_line_end(&self.bytes, self.offset)? };
        let rest = &self.next_bytes[..self.first_line_end(&self.next_bytes, self.end())?];
        Ok(self.realigned.get_or_init(|| [&self.bytes[start..], rest].concat()))
    }

    fn decompressed(&self) -> Result<&[u8]> {
        let too_large = || {
            let what = format!("it is compressed with {}, and too large for one task's memory", self.format.as_str());
            self.bad_data(what, "read it as a stream with Sources::lines in a pipeline, or put it uncompressed")
        };
        if self.object_bytes > COMPRESSED_BYTES_MAX {
            return Err(too_large());
        }
        if self.offset == 0 && self.realigned.get().is_none() {
            let whole = [&self.bytes[..], &self.next_bytes].concat().into();
            let text = decompress_whole(&self.object, whole, TEXT_BYTES_MAX + 1)?;
            if text.len() as u64 > TEXT_BYTES_MAX {
                return Err(too_large());
            }
            self.realigned.get_or_init(|| text);
        }
        Ok(self.realigned.get().map_or(&[], Vec::as_slice))
    }

    /// The length of the first line of bytes that begin at `offset` in the object.
    fn first_line_end(&self, bytes: &[u8], offset: u64) -> Result<usize> {
        let head = &bytes[..bytes.len().min(LINE_BYTES_MAX as usize)];
        match memchr(b'\n', head) {
            Some(newline) => Ok(newline + 1),
            None if offset + head.len() as u64 == self.object_bytes => Ok(head.len()),
            None => Err(self.bad_data(
                format!("no line ends in the {} bytes after the cut at byte {offset}", head.len()),
                "read Chunk::bytes; or give a text the ending .txt, so that it is cut where lines end",
            )),
        }
    }

    fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }

    fn bad_data(&self, what: String, hint: &str) -> Error {
        // The error of a function reaches its user as a text, so that has the hint.
        Error::BadData { object: self.object.clone(), what: format!("{what}; {hint}"), hint: String::new() }
    }
}

impl fmt::Debug for Chunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "bytes {}..{} of '{}'", self.offset, self.end(), self.object)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn cut_anywhere(text: &str, size: usize) -> Vec<Chunk> {
        let pieces: Vec<Bytes> = text.as_bytes().chunks(size).map(Bytes::copy_from_slice).collect();
        let chunk = |(at, bytes): (usize, &Bytes)| Chunk {
            offset: (at * size) as u64,
            object_bytes: text.len() as u64,
            next_bytes: pieces.get(at + 1).cloned().unwrap_or_default(),
            ..Chunk::new("b/log", bytes.clone())
        };
        pieces.iter().enumerate().map(chunk).collect()
    }

    proptest! {
        #[test]
        fn the_lines_of_chunks_that_are_cut_anywhere_are_whole_and_all_there(text in "([aé ]{0,3}\n){0,12}[aé]{0,3}", size in 7usize..20) {
            let chunks = cut_anywhere(&text, size);
            let texts: Vec<&str> = chunks.iter().map(|chunk| chunk.text().unwrap()).collect();
            prop_assert_eq!(texts.concat(), text.clone());
            prop_assert_eq!(texts.iter().flat_map(|text| text.lines()).collect::<Vec<_>>(), text.lines().collect::<Vec<_>>());
        }
    }

    #[test]
    fn what_has_no_lines_says_why() {
        let error = |chunk: &Chunk| chunk.text().unwrap_err().to_string();
        assert!(error(&cut_anywhere("one long line", 4)[0]).contains("no line ends"));
        assert!(error(&Chunk::new("b/a.gz", &[0x1f, 0x8b, 8, 0][..])).contains("cannot be decompressed"));
        assert!(error(&Chunk::new("b/a.txt", &b"caf\xe9"[..])).contains("not UTF-8 near byte 3"));
    }
}
