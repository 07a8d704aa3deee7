//! An object as a seekable reader.

use std::fmt;
use std::io::{self, BufRead, Read, Seek, SeekFrom};
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{ChunkId, ChunkRef, Error, RemoteFile, Result};

/// A fetch after a seek has the least size. Sequential reading doubles it up to the greatest.
const FETCH_BYTES_MIN: u64 = 64 << 10;
const FETCH_BYTES_MAX: u64 = 32 << 20;

/// Reads a chunk, or a range of it.
pub(crate) type ReadChunk = Rc<dyn Fn(ChunkId, Option<(u32, u32)>) -> Result<Bytes>>;

/// One version of an object, with those of its chunks that a task may need.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct FileChunks {
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) inline: Bytes,
    /// Each chunk with its offset, in order.
    pub(super) chunks: Vec<(u64, ChunkRef)>,
    /// Set if it lies in another store. Its chunks then stand for its blocks.
    pub(super) remote: Option<RemoteFile>,
}

/// An object of any size, as [`Read`], [`BufRead`] and [`Seek`].
///
/// It has the stored bytes of the version that existed when the job was planned, and holds at most one chunk in memory.
/// A clone has its own position. If the mesh fails a read, the task is run again, whatever your code does with the error.
#[derive(Clone)]
pub struct InputFile {
    file: Rc<FileChunks>,
    read_chunk: ReadChunk,
    position: u64,
    end: u64,
    buffer: Bytes,
    buffer_start: u64,
    fetch_bytes: u64,
}

impl InputFile {
    /// The object's name, as in `images/a.png`.
    pub fn name(&self) -> &str {
        &self.file.name
    }

    /// The object's size in bytes.
    pub fn len(&self) -> u64 {
        self.file.bytes
    }

    /// Whether the object has no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Reads the whole object into memory, wherever the position is.
    pub fn to_vec(&self) -> Result<Vec<u8>> {
        self.read_range(0..self.len())
    }

    pub(super) fn new(file: FileChunks, read_chunk: ReadChunk) -> Self {
        Self {
            position: 0,
            end: file.bytes,
            buffer: file.inline.clone(),
            buffer_start: 0,
            fetch_bytes: FETCH_BYTES_MIN,
            file: Rc::new(file),
            read_chunk,
        }
    }

    /// Returns a reader of a range that is going to be read to its end.
    pub(super) fn slice(&self, range: Range<u64>) -> Self {
        Self { position: range.start, end: range.end.min(self.len()), fetch_bytes: FETCH_BYTES_MAX, ..self.clone() }
    }

    pub(super) fn read_range(&self, range: Range<u64>) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.scan(range, |block| bytes.extend_from_slice(block))?;
        Ok(bytes)
    }

    /// Shows the bytes of a range to `visit`, block by block.
    pub(super) fn scan(&self, range: Range<u64>, mut visit: impl FnMut(&[u8])) -> Result<()> {
        let mut rest = self.slice(range);
        while let block @ [_, ..] = rest.peek()? {
            visit(block);
            rest.position += block.len() as u64;
        }
        Ok(())
    }

    pub(super) fn move_to(&mut self, position: u64) {
        if position.abs_diff(self.position) > FETCH_BYTES_MIN {
            self.fetch_bytes = FETCH_BYTES_MIN;
        }
        self.position = position;
    }

    /// Returns some bytes at the position; none at the end.
    pub(super) fn peek(&mut self) -> Result<&[u8]> {
        if self.position >= self.end {
            return Ok(&[]);
        }
        if !(self.buffer_start..self.buffer_start + self.buffer.len() as u64).contains(&self.position) {
            self.fetch()?;
        }
        let end = (self.end - self.buffer_start).min(self.buffer.len() as u64);
        Ok(&self.buffer[(self.position - self.buffer_start) as usize..end as usize])
    }

    /// Returns the chunk that has this byte, with its offset.
    pub(super) fn chunk_at(&self, position: u64) -> Option<&(u64, ChunkRef)> {
        let chunks = &self.file.chunks;
        let before = &chunks[..chunks.partition_point(|(offset, _)| *offset <= position)];
        before.last().filter(|(offset, chunk)| position - offset < u64::from(chunk.bytes))
    }

    pub(super) fn bad_data(&self, what: impl Into<String>, hint: impl Into<String>) -> Error {
        Error::BadData { object: self.name().to_owned(), what: what.into(), hint: hint.into() }
    }

    fn fetch(&mut self) -> Result<()> {
        let Some((offset, chunk)) = self.chunk_at(self.position).cloned() else {
            return Err(super::boundary::indivisible(self, self.position));
        };
        let start = self.position - offset;
        let end = (start + self.fetch_bytes).min(self.end - offset).min(chunk.bytes.into());
        let range = Some((start as u32, end as u32)).filter(|range| *range != (0, chunk.bytes));
        self.buffer = Bytes::new();
        let bytes = (self.read_chunk)(chunk.id, range)?;
        if bytes.len() as u64 != end - start {
            return Err(Error::bug(format!("a chunk of '{}' is not as long as its manifest says", self.name())));
        }
        self.buffer = bytes;
        self.buffer_start = self.position;
        self.fetch_bytes = (self.fetch_bytes * 2).min(FETCH_BYTES_MAX);
        Ok(())
    }
}

impl Read for InputFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for InputFile {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.peek().map_err(io::Error::other)
    }

    fn consume(&mut self, count: usize) {
        self.position += count as u64;
    }
}

impl Seek for InputFile {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        let position = match target {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(distance) => self.len().checked_add_signed(distance),
            SeekFrom::Current(distance) => self.position.checked_add_signed(distance),
        };
        let invalid = || io::Error::new(io::ErrorKind::InvalidInput, "a seek to a negative or overflowing position");
        self.move_to(position.ok_or_else(invalid)?);
        Ok(self.position)
    }
}

impl fmt::Debug for InputFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InputFile").field("name", &self.name()).field("len", &self.len()).finish()
    }
}
