//! Sniffs how a CSV file is written, by the rules of SQL's reader. It needs no Rust type, so the planner can do it.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use shoal_text::csv::delimiter::{Preamble, first_records, guess_delimiter, is_spaced, line, separator};
use shoal_text::csv::{RecordParser, Syntax};
use shoal_types::{Error, Format, Result};

use super::CsvOptions;
use super::field::may_be_thousands;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Layout {
    pub(crate) syntax: Syntax,
    /// The place of the first record in the decoded text.
    pub(crate) first: Range<usize>,
    pub(super) first_line: usize,
    /// The fields of the first record; none if the file has no records.
    pub(super) fields: Vec<String>,
    /// The number of these fields, without unused ones that trailing delimiters make.
    pub(super) width: usize,
    /// The offset and the fields of the comment right above, if it has as many. It may be the header, or a row.
    pub(super) comment: Option<(usize, Vec<String>)>,
    /// The offset and the line number of the first comment that could be a record, such as `#fff,7`.
    pub(super) ambiguous_comment: Option<(usize, usize)>,
    /// `None` if the file leaves it open.
    pub(super) decimal_mark: Option<char>,
    /// Whether a space follows every delimiter.
    pub(super) is_spaced: bool,
}

impl Layout {
    /// Returns `None` if the first record does not end in `head`.
    pub(crate) fn sniff(name: &str, head: &str, is_whole: bool, options: &CsvOptions) -> Result<Option<Self>> {
        let bytes = head.as_bytes();
        let skipped_lines = options.skipped_lines.min(bytes.len());
        let preamble = Preamble::of(bytes, skipped_lines, (!options.is_verbatim).then_some(b'#'), options.is_verbatim);
        let start = preamble.bytes;
        let name = Format::of_name(name).has_magic().then(|| name.rsplit_once('.')).flatten().map_or(name, |it| it.0);
        let delimiter = options.delimiter.or(preamble.separator).unwrap_or_else(|| match options.skipped_lines {
            0 if !options.is_verbatim => separator(name, bytes, is_whole),
            _ => guess_delimiter(Format::delimiter_of_name(name), &bytes[start..], is_whole),
        });
        if !delimiter.is_ascii() || matches!(delimiter, b'"' | b'\n' | b'\r') {
            let what = format!("'{}' cannot be the delimiter of a CSV file", delimiter.escape_ascii());
            return Err(Error::invalid(what, "use an ASCII character other than a quote or a line break"));
        }
        let syntax = Syntax { quote: (!options.ignores_quotes).then_some(b'"'), ..Syntax::new(delimiter) };
        let parsed = first_records(syntax, &bytes[start..], is_whole);
        let records = closed_records(&parsed);
        if records.is_empty() && !(is_whole && start == head.len()) {
            return Ok(None);
        }
        let fields = records.first().cloned().unwrap_or_default();
        let is_used = |at: &usize| records.iter().filter_map(|it| it.get(*at)).any(|it| !it.trim_ascii().is_empty());
        let comment = preamble.last_comment.and_then(|at| Some((at, sample(&head[at..start], syntax).pop()?)));
        let given_mark = options.decimal_comma.map(|is_comma| if is_comma { ',' } else { '.' });
        Ok(Some(Self {
            syntax,
            first: start..start + RecordParser::new(syntax).push(&bytes[start..], 1),
            first_line: 1 + count_lines(&bytes[..start]),
            width: (0..fields.len()).rfind(is_used).map_or(fields.len(), |last| last + 1),
            comment: comment.filter(|(_, names)| names.len() == fields.len()),
            ambiguous_comment: find_ambiguous_comment(&head[..start], skipped_lines, syntax, fields.len()),
            fields,
            decimal_mark: given_mark.or_else(|| find_decimal_mark(&records, delimiter)),
            is_spaced: !options.is_verbatim && is_spaced(&parsed, delimiter),
        }))
    }
}

/// Returns the first records of a whole text.
fn sample(text: &str, syntax: Syntax) -> Vec<Vec<String>> {
    closed_records(&first_records(syntax, text.as_bytes(), true))
}

/// Returns the fields of the records, without a last one whose quote is never closed.
fn closed_records(records: &RecordParser) -> Vec<Vec<String>> {
    let count = records.len() - usize::from(records.is_open() && records.unfinished_bytes() == 0);
    let fields = |record| records.fields(record).map(|field| String::from_utf8_lossy(field).into_owned()).collect();
    (0..count).map(fields).collect()
}

/// Finds a comment that has no space after its `#`, and `width` fields. A file without records has a width of 0.
fn find_ambiguous_comment(text: &str, skipped_lines: usize, syntax: Syntax, width: usize) -> Option<(usize, usize)> {
    let mut offset = 0;
    let mut number = 1;
    while offset < text.len() {
        let (content, length) = line(&text.as_bytes()[offset..]);
        if number > skipped_lines && matches!(content, [b'#', next, ..] if *next != b' ') {
            let records = sample(&text[offset..offset + length], syntax);
            if width == 0 || records.iter().any(|fields| fields.len() == width) {
                return Some((offset, number));
            }
        }
        offset += length;
        number += 1;
    }
    None
}

fn count_lines(mut text: &[u8]) -> usize {
    let mut lines = 0;
    while !text.is_empty() {
        text = &text[line(text).1..];
        lines += 1;
    }
    lines
}

fn find_decimal_mark(records: &[Vec<String>], delimiter: u8) -> Option<char> {
    let is_shown = |mark: char| {
        let mut marked = records.iter().flatten().map(|field| field.trim_ascii()).filter(|field| field.contains(mark));
        marked.any(|field| !may_be_thousands(field, mark) && field.replace(mark, ".").parse::<f64>().is_ok())
    };
    if delimiter != b',' && is_shown(',') { Some(',') } else { (delimiter != b';' || is_shown('.')).then_some('.') }
}
