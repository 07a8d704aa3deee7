//! Sniffs the delimiter of a CSV file, on which its cutter and its reader must agree.

use shoal_types::Format;

use super::{RecordParser, Syntax};
use crate::encoding::{UTF_8_MARK, mark_bytes};

/// The delimiter is sniffed from this many bytes. The cutter and the reader sniff the same bytes, so they agree.
pub const HEAD_BYTES: usize = 64 << 10;

/// The sniffer reads at most this many records.
pub const RECORDS_MAX: usize = 100;

/// Sniffs the delimiter from the file's name and the first [`HEAD_BYTES`] of `head`. `is_whole` says that `head` is the
/// entire file.
pub fn separator(name: &str, head: &[u8], is_whole: bool) -> u8 {
    let mark = mark_bytes(head);
    // Leave room for a byte order mark, which a reader may have stripped.
    let end = head.len().min(HEAD_BYTES - UTF_8_MARK.len() + mark);
    let is_whole = is_whole && end == head.len();
    let head = &head[mark..end];
    let above = Preamble::of(head, 0, Some(b'#'), false);
    above.separator.unwrap_or_else(|| guess_delimiter(Format::delimiter_of_name(name), &head[above.bytes..], is_whole))
}

/// The bytes before the header: a byte order mark, skipped lines, blank lines, `sep=;` and comments.
#[derive(Debug, Default)]
pub struct Preamble {
    pub bytes: usize,
    pub separator: Option<u8>,
    /// The offset of the last comment, if it directly precedes the records.
    pub last_comment: Option<usize>,
}

impl Preamble {
    pub fn of(text: &[u8], skipped_lines: usize, comment: Option<u8>, is_verbatim: bool) -> Self {
        let mut above = Self { bytes: mark_bytes(text), ..Self::default() };
        for _ in 0..skipped_lines {
            above.bytes += line(&text[above.bytes..]).1;
        }
        loop {
            let (first, bytes) = line(&text[above.bytes..]);
            if bytes == 0 {
                return above;
            }
            if let [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', separator] = first {
                above.separator = Some(*separator);
            } else if !first.is_empty() && first.first().copied() == comment {
                above.last_comment = Some(above.bytes);
            } else if first.iter().all(|byte| !is_verbatim && matches!(byte, b' ' | b'\t' | b',' | b';' | b'|')) {
                // A blank line, or an empty spreadsheet row.
                above.last_comment = None;
            } else {
                return above;
            }
            above.bytes += bytes;
        }
    }
}

/// Returns the first line without its line ending, and its length with the ending.
pub fn line(text: &[u8]) -> (&[u8], usize) {
    let Some(end) = memchr::memchr2(b'\n', b'\r', text) else { return (text, text.len()) };
    let is_pair = text[end] == b'\r' && text.get(end + 1) == Some(&b'\n');
    (&text[..end], end + 1 + usize::from(is_pair))
}

/// Picks the delimiter that gives the most records the same number of fields.
pub fn guess_delimiter(by_name: u8, text: &[u8], is_whole: bool) -> u8 {
    let mut best = (0, by_name);
    for delimiter in [by_name, b';', b'\t', b'|', b','] {
        let records = first_records(Syntax::new(delimiter), text, is_whole);
        let width = common_width(&records);
        if width < 2 {
            continue;
        }
        let alike = (0..records.len()).filter(|record| records.width(*record) == width).count();
        let share = alike * 1000 / records.len();
        let beats = match delimiter {
            // Decimal commas make the comma look like a delimiter.
            b';' if share == best.0 => best.1 == b',' && has_only_decimal_commas(text),
            _ => share > best.0,
        };
        if beats {
            best = (share, delimiter);
        }
    }
    best.1
}

fn has_only_decimal_commas(text: &[u8]) -> bool {
    memchr::memchr_iter(b',', text).all(|at| {
        let is_digit = |at: Option<usize>| at.and_then(|at| text.get(at)).is_some_and(u8::is_ascii_digit);
        is_digit(at.checked_sub(1)) && is_digit(Some(at + 1))
    })
}

/// Parses the first records, leaving out a truncated one.
pub fn first_records(syntax: impl Into<Syntax>, head: &[u8], is_whole: bool) -> RecordParser {
    let mut records = RecordParser::new(syntax);
    records.push(head, RECORDS_MAX);
    if is_whole && records.len() < RECORDS_MAX {
        records.finish();
    }
    records
}

/// Returns the most common number of fields.
pub fn common_width(records: &RecordParser) -> usize {
    let mut widths: Vec<usize> = (0..records.len()).map(|record| records.width(record)).collect();
    widths.sort_unstable();
    widths.chunk_by(|one, other| one == other).max_by_key(|run| run.len()).map_or(0, |run| run[0])
}

/// Whether a space follows every delimiter outside quotes. Values that contain the delimiter are exempt: they are
/// quoted, often with no space before the quote.
pub fn is_spaced(records: &RecordParser, delimiter: u8) -> bool {
    let from = usize::from(records.len() > 1);
    let fields = || (from..records.len()).flat_map(|record| records.fields(record).skip(1));
    let is_spaced = |field: &[u8]| field.starts_with(b" ") && !field.starts_with(b" \"");
    fields().any(is_spaced) && fields().all(|field| is_spaced(field) || field.contains(&delimiter))
}
