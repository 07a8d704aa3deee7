//! Finds the line of a record, for error messages.

use super::{CsvDialect, RecordParser};

/// The search holds this many records at once.
const HELD_RECORDS_MAX: usize = 8192;

/// Returns the line on which a record starts. `record` counts from 0. A record spans several lines if a quoted value
/// contains newlines.
pub fn line_of(dialect: &CsvDialect, text: &[u8], begins_file: bool, record: u64) -> Option<usize> {
    let mut at = if begins_file { usize::try_from(dialect.skipped_bytes).ok()? } else { 0 };
    let (mut records, mut left) = (RecordParser::new(dialect), record);
    while left > 0 {
        at += records.push(text.get(at..)?, usize::try_from(left).unwrap_or(usize::MAX).min(HELD_RECORDS_MAX));
        if records.is_empty() {
            return None;
        }
        left -= records.len() as u64;
        records.clear();
    }
    // Skip blank lines, and the rest of the previous line ending.
    let is_end = |byte: &u8| matches!(byte, b'\n' | b'\r');
    at += text.get(at..)?.iter().take_while(|byte| is_end(byte)).count();
    let above = &text[..at];
    let newlines = memchr::memchr_iter(b'\n', above).count();
    Some(1 + if newlines == 0 { memchr::memchr_iter(b'\r', above).count() } else { newlines })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_records_line_counts_the_newlines_within_quotes() {
        let text = b"a,b\n1,\"two\nlines\"\r\n\r\n3\n";
        let dialect = CsvDialect { skipped_bytes: 4, ..CsvDialect::new(b',') };
        assert_eq!(line_of(&dialect, text, true, 0), Some(2));
        assert_eq!(line_of(&dialect, text, true, 1), Some(5));
        assert_eq!(line_of(&dialect, text, false, 2), Some(5));
        assert_eq!(line_of(&dialect, b"a,b\r1,2\r3\r", true, 1), Some(3));
    }
}
