//! A sliding window over a file's text, decoded to UTF-8.

use std::cell::OnceCell;
use std::fmt::Display;
use std::io::{ErrorKind, Read};
use std::ops::Range;
use std::rc::Rc;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use memchr::{memchr, memchr_iter};
use shoal_text::csv::delimiter::HEAD_BYTES;
use shoal_text::encoding;
use shoal_types::{Error, Result};

use super::input_file::ReadChunk;
use super::splits::Split;
use super::{InputFile, TextOptions, boundary, compression};
use crate::pipeline::diverted::BadRecord;

/// A longer line or record is an error, so that a stray quote does not take all memory.
pub(super) const RECORD_BYTES_MAX: usize = 64 << 20;

const TRUNCATED: &str = "the compressed file is truncated here";
const INVALID: &str = "it has bytes that are not valid in the file's encoding";

/// Takes a bad record, so that reading goes on.
pub(super) type Divert = Rc<dyn Fn(&BadRecord) -> Result<()>>;

/// What becomes of bytes that are not valid in the file's encoding.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum InvalidBytes {
    Replace,
    Refuse,
}

/// The text of a split. A parser consumes records from [`Text::rest`], and calls [`Text::fill`] for more.
pub(super) struct Text {
    file: InputFile,
    reader: Box<dyn Read>,
    decoder: Decoder,
    invalid: InvalidBytes,
    undecoded: Vec<u8>,
    window: String,
    consumed: usize,
    is_complete: bool,
    /// The offset in the file at which the text begins.
    start: u64,
    /// The lines between `start` and the window.
    dropped_lines: usize,
    /// The byte by which lines are counted.
    line_end: u8,
    /// The lines before `start`; `None` if the task lacks their chunks.
    earlier_lines: OnceCell<Option<usize>>,
    divert: Option<Divert>,
    /// While records are diverted: the offsets in the window at which U+FFFD stands for what could not be read.
    flaws: Vec<(usize, &'static str)>,
    is_truncated: bool,
}

impl Text {
    pub(super) fn open(split: &Split, read: &ReadChunk, options: &TextOptions, invalid: InvalidBytes) -> Result<Self> {
        let file = split.open(read);
        let (start, reader): (u64, Box<dyn Read>) = match &split.division {
            None => (0, compression::decompress(file.slice(0..file.len()))?),
            Some(division) => {
                let range = boundary::align(&file, &split.range, division)?;
                (range.start, Box::new(file.slice(range)))
            }
        };
        let mut text = Self {
            file,
            reader,
            decoder: UTF_8.new_decoder(),
            invalid,
            undecoded: Vec::new(),
            window: String::new(),
            consumed: 0,
            is_complete: false,
            start,
            dropped_lines: 0,
            line_end: b'\n',
            earlier_lines: OnceCell::new(),
            divert: split.divert.clone(),
            flaws: Vec::new(),
            is_truncated: false,
        };
        text.read(HEAD_BYTES)?;
        let encoding = match &split.division {
            Some(division) => encoding::find(&division.encoding)?,
            None => choose_encoding(options, &text.undecoded)?,
        };
        text.decoder = if start == 0 { encoding.new_decoder() } else { encoding.new_decoder_without_bom_handling() };
        if memchr(b'\n', &text.undecoded).is_none() && memchr(b'\r', &text.undecoded).is_some() {
            text.line_end = b'\r';
        }
        text.decode()?;
        Ok(text)
    }

    #[inline]
    pub(super) fn rest(&self) -> &str {
        &self.window[self.consumed..]
    }

    #[inline]
    pub(super) fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }

    /// Whether nothing follows [`Text::rest`].
    #[inline]
    pub(super) fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Extends the rest. It at least doubles, so parsing a long record again and again takes linear time.
    pub(super) fn fill(&mut self) -> Result<()> {
        if self.rest().len() >= RECORD_BYTES_MAX {
            let what = format!("a record is longer than {} MiB", RECORD_BYTES_MAX >> 20);
            return Err(self.error_at(0, what, "look for an unclosed quote, or read the file with Sources::files"));
        }
        self.dropped_lines += self.count_lines(self.consumed);
        self.window.drain(..self.consumed);
        self.flaws.retain_mut(|(at, _)| at.checked_sub(self.consumed).map(|moved| *at = moved).is_some());
        self.consumed = 0;
        self.read(self.window.len().min(RECORD_BYTES_MAX - self.window.len()).max(HEAD_BYTES))?;
        self.decode()
    }

    /// Builds an error that names the line of an offset in the rest.
    #[cold]
    pub(super) fn error_at(&self, offset: usize, what: impl Display, hint: &str) -> Error {
        let place = match self.line_of(offset) {
            (line, 0) => format!("line {line}"),
            (line, start) => format!("line {line} after byte {start}"),
        };
        self.file.bad_data(format!("{place}: {what}"), hint)
    }

    pub(super) fn diverts(&self) -> bool {
        self.divert.is_some()
    }

    /// Whether the text ends with the mark of a truncated file.
    pub(super) fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    /// Diverts the record in a range of the rest, or else fails with the line of `offset`.
    #[cold]
    pub(super) fn reject(&self, record: Range<usize>, offset: usize, what: &str, hint: &str) -> Result<()> {
        let Some(divert) = &self.divert else { return Err(self.error_at(offset, what, hint)) };
        let (line, after_byte) = self.line_of(record.start);
        divert(&BadRecord {
            file: Some(self.file.name()),
            line: Some(line),
            after_byte: Some(after_byte),
            error: self.flaw_in(record.clone()).unwrap_or(what),
            record: self.rest().get(record).map(|record| record.trim_end_matches(['\n', '\r'])),
        })
    }

    /// Diverts a record if a part of it could not be read. Returns whether it did.
    #[inline]
    pub(super) fn reject_flawed(&self, record: impl FnOnce() -> Range<usize>) -> Result<bool> {
        let flawed = (!self.flaws.is_empty()).then(record).filter(|record| self.flaw_in(record.clone()).is_some());
        flawed.map_or(Ok(false), |record| self.reject(record, 0, "", "").map(|()| true))
    }

    fn flaw_in(&self, range: Range<usize>) -> Option<&'static str> {
        let before_end = &self.flaws[..self.flaws.partition_point(|(at, _)| *at < self.consumed + range.end)];
        before_end.last().filter(|(at, _)| *at >= self.consumed + range.start).map(|(_, what)| *what)
    }

    /// Like [`Text::line_of`], for the last byte that was consumed.
    pub(super) fn last_line(&self) -> (usize, u64) {
        let (line, start) = self.line_of(0);
        (line - usize::from(self.window.as_bytes()[..self.consumed].ends_with(&[self.line_end])), start)
    }

    /// Returns the line of an offset in the rest, and the byte from which it is counted.
    pub(super) fn line_of(&self, offset: usize) -> (usize, u64) {
        let line = 1 + self.dropped_lines + self.count_lines(self.consumed + offset);
        let earlier = self.earlier_lines.get_or_init(|| {
            let mut lines = 0;
            // A task far into a large file does not have the chunks before its own.
            self.file.scan(0..self.start, |block| lines += memchr_iter(b'\n', block).count()).ok().map(|()| lines)
        });
        earlier.map_or((line, self.start), |earlier| (earlier + line, 0))
    }

    fn count_lines(&self, end: usize) -> usize {
        memchr_iter(self.line_end, &self.window.as_bytes()[..end]).count()
    }

    fn read(&mut self, bytes: usize) -> Result<()> {
        self.undecoded.clear();
        let read = self.reader.by_ref().take(bytes as u64).read_to_end(&mut self.undecoded);
        // Other damage may have changed the text before it.
        self.is_truncated =
            self.diverts() && read.as_ref().is_err_and(|error| error.kind() == ErrorKind::UnexpectedEof);
        if let (Err(error), false) = (read, self.is_truncated) {
            return Err(error.downcast::<Error>().unwrap_or_else(|error| {
                let what = format!("the data from here on cannot be decompressed: {error}");
                self.error_at(self.rest().len(), what, "the file is damaged or truncated: put it again")
            }));
        }
        self.is_complete = self.undecoded.len() < bytes;
        Ok(())
    }

    fn decode(&mut self) -> Result<()> {
        let mut read = 0;
        loop {
            let Self { decoder, undecoded, window, is_complete, .. } = self;
            let room = decoder.max_utf8_buffer_length(undecoded.len() - read);
            window.reserve(room.ok_or_else(|| Error::bug("a block of text is too long to decode"))?);
            if self.invalid == InvalidBytes::Replace {
                // With that much room, all input is decoded.
                let _ = decoder.decode_to_string(undecoded, window, *is_complete);
                break;
            }
            match decoder.decode_to_string_without_replacement(&undecoded[read..], window, *is_complete) {
                (DecoderResult::InputEmpty, _) => break,
                (_, bytes) if self.diverts() => read += bytes,
                _ => return Err(self.invalid_bytes()),
            }
            self.push_flaw(INVALID);
        }
        if self.is_truncated {
            self.push_flaw(TRUNCATED);
        }
        Ok(())
    }

    fn push_flaw(&mut self, what: &'static str) {
        self.flaws.push((self.window.len(), what));
        self.window.push(char::REPLACEMENT_CHARACTER);
    }

    fn invalid_bytes(&self) -> Error {
        let likely = encoding::suggest(&self.undecoded);
        let hint = format!("name its encoding in the options of csv_with or json_with, such as encoding(\"{likely}\")");
        self.error_at(self.rest().len(), format!("it is not valid {}", self.decoder.encoding().name()), &hint)
    }
}

/// Chooses by the byte order mark, else by the options, else by the first bytes as SQL does.
pub(super) fn choose_encoding(options: &TextOptions, head: &[u8]) -> Result<&'static Encoding> {
    let named = options.encoding.as_deref().map(encoding::find).transpose()?;
    Ok(named.filter(|_| Encoding::for_bom(head).is_none()).unwrap_or_else(|| encoding::detect(head)))
}
