//! Reads JSON objects: one on each line, each on several lines, or all in one array.

use memchr::{memchr_iter, memmem};
use shoal_types::Result;

use super::RecordCollector;
use super::members::ColumnFinder;
use crate::json::{JsonParser, JsonReadError};

/// Reads all objects of a text. Their place is `message`, or else their line.
pub(super) fn read<'a>(rows: &mut RecordCollector<'a>, text: &'a [u8], message: Option<u64>) -> Result<()> {
    let names = ColumnFinder::new(rows.target.schema.fields(), rows.target.unknown_fields);
    let is_array = text.trim_ascii_start().starts_with(b"[") && text.trim_ascii_end().ends_with(b"]");
    let (mut at, end) = match is_array {
        true => (text.len() - text.trim_ascii_start().len() + 1, text.trim_ascii_end().len() - 1),
        false => (0, text.len()),
    };
    let valid = std::str::from_utf8(text).unwrap_or_default();
    let (mut line, mut counted, mut is_damaged) = (1, 0, false);
    while rows.wants_more() {
        at += text[at..end].iter().take_while(|byte| byte.is_ascii_whitespace() || is_array && **byte == b',').count();
        if at == end {
            break;
        }
        line += memchr_iter(b'\n', &text[counted..at]).count() as u64;
        counted = at;
        let rest = &text[at..end];
        // After damage, a record ends before the next line that begins an object. Else each of many unclosed
        // records would be parsed to the end of the text.
        let next_record = || memmem::find(rest, b"\n{").unwrap_or(rest.len());
        let candidate = if is_damaged { &rest[..next_record()] } else { rest };
        let mut parser = JsonParser::with_valid(candidate, valid.get(at..at + candidate.len()).unwrap_or_default());
        let (length, row) = match parser.raw_members() {
            Ok(members) => (parser.at(), names.spread(&members)),
            Err(JsonReadError::Syntax { what, .. } | JsonReadError::Misfit { value: what, .. }) => {
                is_damaged = true;
                let first_line = rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
                let is_object = rest.starts_with(b"{");
                let length = if is_object {
                    next_record()
                } else if message.is_some() {
                    rest.len()
                } else {
                    first_line
                };
                (length, Err(format!("it is no JSON object: {what}")))
            }
        };
        rows.push(message.unwrap_or(line), &rest[..length], row)?;
        at += length;
    }
    Ok(())
}
