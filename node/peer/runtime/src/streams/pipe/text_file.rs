//! Where the header and the records of a growing text file end.

use shoal_text::csv::delimiter::{Preamble, separator};
use shoal_text::csv::{RecordParser, Syntax};
use shoal_text::encoding::mark_bytes;

/// The first byte that is neither white space nor of a byte order mark.
pub(super) fn first_byte(text: &[u8]) -> Option<u8> {
    text[mark_bytes(text)..].trim_ascii_start().first().copied()
}

pub(super) const fn is_line_break(byte: &u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

/// The length of the lines that have their break.
pub(super) fn whole_lines(text: &[u8]) -> usize {
    text.iter().rposition(is_line_break).map_or(0, |at| at + 1)
}

/// The number of the last line.
pub(super) fn count_lines(text: &[u8]) -> u64 {
    text.split(|byte| *byte == b'\n').count() as u64
}

/// Whether a record of a CSV file ends inside quotes.
pub(super) fn has_open_quote(file: &[u8], record: &[u8]) -> bool {
    let mut records = parser_of(file);
    records.push(record, 1);
    records.is_open()
}

/// The lengths that the header of a CSV file may have, the likeliest first.
///
/// It is the first record behind comments, empty rows and `sep=;`, or else the last comment.
pub(super) fn header_lengths(text: &[u8]) -> [usize; 2] {
    let preamble = Preamble::of(text, 0, Some(b'#'), false).bytes;
    [preamble + parser_of(text).push(&text[preamble..], 1), preamble]
}

fn parser_of(file: &[u8]) -> RecordParser {
    RecordParser::new(Syntax::new(separator("", file, true)))
}
