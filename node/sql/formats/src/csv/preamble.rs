//! Finds the records among the lines that the preamble takes for comments or blank lines.

use shoal_text::csv::delimiter::{Preamble, common_width, line};
use shoal_text::encoding::mark_bytes;

use super::header::{FirstRecord, judge_first_record};
use super::sniffer::{read, str_of};
use super::{CsvDialect, CsvOptions, SniffError, shorten_value};

/// A header that begins with `#` is searched for in this many lines.
const HEADER_LINES_MAX: usize = 8;

/// Returns the offset of the first record, which may begin with `#`.
///
/// # Errors
/// If such a line has all fields, and nothing shows whether it is a comment.
pub(super) fn first_record_offset(
    text: &[u8],
    above: &Preamble,
    dialect: &CsvDialect,
    told: &CsvOptions,
) -> Result<usize, SniffError> {
    let Some(last_comment) = above.last_comment.filter(|_| told.comment.is_none()) else { return Ok(above.bytes) };
    let records = read(dialect, &text[above.bytes..]);
    let width_of = |line: &[u8]| common_width(&read(dialect, line));
    let width = if records.is_empty() { width_of(line(&text[last_comment..]).0) } else { common_width(&records) };
    let may_be_record = |line: &[u8]| match line {
        [b'#'] | [b'#', b' ' | b'#', ..] => false,
        _ => line.starts_with(b"#") && (width > 1 || !line.contains(&b' ')) && width_of(line) == width,
    };
    let lines = last_lines(text, above.bytes, told, may_be_record);
    let judge = |at: usize| judge_first_record(&read(dialect, &text[at..]), &dialect.spelling);
    let below = (!records.is_empty()).then(|| judge(above.bytes));
    let Some(&first) = lines.first() else {
        // As in `# x,y` above rows of two fields.
        let is_header = below == Some(FirstRecord::Row) && width_of(line(&text[last_comment..]).0) == records.width(0);
        return Ok(if is_header && told.header != Some(false) { last_comment } else { above.bytes });
    };
    if below == Some(FirstRecord::Header) {
        return Ok(above.bytes);
    }
    if below.is_none() || told.header == Some(false) || judge(first) == FirstRecord::Row {
        return Ok(first);
    }
    let next_lines = lines.iter().skip(1).chain([&above.bytes]);
    match lines.iter().zip(next_lines).take(HEADER_LINES_MAX).find(|(_, next)| judge(**next) == FirstRecord::Row) {
        Some((header, _)) => Ok(*header),
        None => Err(SniffError {
            what: format!("'{}' may be a comment, a header or a row", shorten_value(str_of(line(&text[first..]).0))),
            hint: "say which: read_csv('…', comment => '#') for a comment, verbatim => true for a header, \
                   or header => false for a row"
                .into(),
        }),
    }
}

/// Returns the offset of the first row of a file without a header. Rows of NULLs may precede the record at `begin`.
pub(super) fn first_row_offset(text: &[u8], begin: usize, width: usize, delimiter: u8, told: &CsvOptions) -> usize {
    let is_nulls = |line: &[u8]| {
        (width > 1 || told.is_verbatim) && line.len() + 1 == width && line.iter().all(|byte| *byte == delimiter)
    };
    last_lines(text, begin, told, is_nulls).first().copied().unwrap_or(begin)
}

/// Returns the offsets of the consecutive lines before `end` that pass the test, other than skipped lines.
fn last_lines(text: &[u8], end: usize, told: &CsvOptions, is_such: impl Fn(&[u8]) -> bool) -> Vec<usize> {
    let (mut offsets, mut at, mut lines) = (Vec::new(), mark_bytes(text), 0);
    while at < end {
        let (content, bytes) = line(&text[at..]);
        if lines >= told.skipped_lines && is_such(content) {
            offsets.push(at);
        } else {
            offsets.clear();
        }
        (at, lines) = (at + bytes, lines + 1);
    }
    offsets
}
