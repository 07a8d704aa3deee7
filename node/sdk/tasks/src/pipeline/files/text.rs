//! A sliding window over a file's text, decoded to UTF-8.

use std::fmt::Display;
use std::io::Read;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use memchr::{memchr, memchr_iter};
use shoal_chunker::delimiter::HEAD_BYTES;
use shoal_types::{Error, Result};

use super::input_file::ReadChunk;
use super::splits::Split;
use super::{InputFile, TextOptions, boundary, compression};

/// A longer line or record is an error, so that a stray quote does not take all memory.
pub(super) const RECORD_BYTES_MAX: usize = 64 << 20;

/// UTF-16 without a byte order mark is detected from this many bytes.
const UTF_16_SAMPLE_BYTES: usize = 1 << 10;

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
        };
        text.read(HEAD_BYTES)?;
        let encoding = match &split.division {
            Some(division) => find_encoding(&division.encoding)?,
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
        self.consumed = 0;
        self.read(self.window.len().min(RECORD_BYTES_MAX - self.window.len()).max(HEAD_BYTES))?;
        self.decode()
    }

    /// Builds an error that names the line of an offset in the rest.
    #[cold]
    pub(super) fn error_at(&self, offset: usize, what: impl Display, hint: &str) -> Error {
        let line = 1 + self.dropped_lines + self.count_lines(self.consumed + offset);
        let mut earlier = 0;
        // A task far into a large file does not have the chunks before its own.
        let place = match self.file.scan(0..self.start, |block| earlier += memchr_iter(b'\n', block).count()) {
            Ok(()) => format!("line {}", earlier + line),
            Err(_) => format!("line {line} after byte {}", self.start),
        };
        self.file.bad_data(format!("{place}: {what}"), hint)
    }

    fn count_lines(&self, end: usize) -> usize {
        memchr_iter(self.line_end, &self.window.as_bytes()[..end]).count()
    }

    fn read(&mut self, bytes: usize) -> Result<()> {
        self.undecoded.clear();
        if let Err(error) = self.reader.by_ref().take(bytes as u64).read_to_end(&mut self.undecoded) {
            return Err(error.downcast::<Error>().unwrap_or_else(|error| {
                let what = format!("the data from here on cannot be decompressed: {error}");
                self.error_at(self.rest().len(), what, "the file is damaged or truncated: put it again")
            }));
        }
        self.is_complete = self.undecoded.len() < bytes;
        Ok(())
    }

    fn decode(&mut self) -> Result<()> {
        let Self { decoder, undecoded, window, is_complete, .. } = self;
        let room = decoder.max_utf8_buffer_length(undecoded.len());
        window.reserve(room.ok_or_else(|| Error::bug("a block of text is too long to decode"))?);
        if self.invalid == InvalidBytes::Replace {
            // With that much room, all input is decoded.
            let _ = decoder.decode_to_string(undecoded, window, *is_complete);
            return Ok(());
        }
        if decoder.decode_to_string_without_replacement(undecoded, window, *is_complete).0 == DecoderResult::InputEmpty
        {
            return Ok(());
        }
        let likely = guess_legacy_encoding(undecoded).unwrap_or(WINDOWS_1252).name().to_ascii_lowercase();
        let hint = format!("name its encoding in the options of csv_with or json_with, such as encoding(\"{likely}\")");
        let what = format!("it is not valid {}", decoder.encoding().name());
        Err(self.error_at(self.rest().len(), what, &hint))
    }
}

/// Chooses by the byte order mark, else by the options, else by the first bytes as SQL does.
pub(super) fn choose_encoding(options: &TextOptions, head: &[u8]) -> Result<&'static Encoding> {
    let named = options.encoding.as_deref().map(find_encoding).transpose()?;
    if let Some(encoding) = Encoding::for_bom(head).map(|(marked, _)| marked).or(named) {
        return Ok(encoding);
    }
    let sample = &head[..head.len().min(UTF_16_SAMPLE_BYTES) & !1];
    let zeros = |first: usize| sample.iter().skip(first).step_by(2).filter(|byte| **byte == 0).count();
    Ok(match (zeros(0), zeros(1)) {
        (0, odd) if sample.len() >= 4 && odd * 4 > sample.len() => UTF_16LE,
        (even, 0) if sample.len() >= 4 && even * 4 > sample.len() => UTF_16BE,
        // Detection confuses the other encodings too often.
        _ => guess_legacy_encoding(head).filter(|guess| *guess == WINDOWS_1252).unwrap_or(UTF_8),
    })
}

fn find_encoding(name: &str) -> Result<&'static Encoding> {
    let find = |label: &str| Encoding::for_label_no_replacement(label.as_bytes());
    find(name).or_else(|| find(&name.replace(['-', '_'], ""))).ok_or_else(|| {
        let hint = "for example utf-8, utf-16, latin-1, windows-1250, shift-jis or gb18030";
        Error::invalid(format!("there is no encoding '{name}'"), hint)
    })
}

/// Returns `None` for UTF-8, even with some broken characters or a truncated last one.
fn guess_legacy_encoding(text: &[u8]) -> Option<&'static Encoding> {
    std::str::from_utf8(text).err()?.error_len()?;
    text.utf8_chunks().all(|chunk| chunk.valid().is_ascii()).then(|| {
        let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
        detector.feed(text, false);
        detector.guess(None, Utf8Detection::Deny)
    })
}
