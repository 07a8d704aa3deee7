//! Distinguishes the empty string, `""`, from NULL, an empty field.
//!
//! The parser returns both as an empty field, so the raw record is scanned again.

use super::CsvDialect;

/// The special characters needed to find quoted empty strings.
#[derive(Debug, Clone, Copy)]
pub(super) struct QuoteSyntax {
    pub quote: u8,
    /// Without a word for NULL, writers put `""` for it where the line would be blank.
    pub fields_min: usize,
    escape: Option<u8>,
    delimiter: u8,
    comment: Option<u8>,
}

impl QuoteSyntax {
    /// Returns `None` if quoting is off, or if `nullstr` includes the empty string.
    pub(super) fn of(dialect: &CsvDialect) -> Option<Self> {
        let CsvDialect { quote, escape, delimiter, comment, nulls, .. } = dialect;
        let quote = quote.filter(|_| !nulls.iter().any(String::is_empty))?;
        let fields_min = if nulls.is_empty() { 2 } else { 1 };
        Some(Self { quote, fields_min, escape: *escape, delimiter: *delimiter, comment: *comment })
    }
}

/// Calls `found` with the index of each field of the raw record that is a quoted empty string.
pub(super) fn empty_in_quotes(mut record: &[u8], signs: QuoteSyntax, found: &mut impl FnMut(usize)) {
    // Skip blank lines and comments before the record.
    while let Some(first) = record.first() {
        record = if matches!(first, b'\n' | b'\r') {
            &record[1..]
        } else if signs.comment == Some(*first) {
            &record[memchr::memchr(b'\n', record).unwrap_or(record.len())..]
        } else {
            break;
        };
    }
    for field in 0.. {
        if let Some(text) = record.strip_prefix(&[signs.quote]) {
            let length = quoted_bytes(text, signs);
            record = text.get(length + 1..).unwrap_or_default();
            let is_all = record.first().is_none_or(|next| *next == signs.delimiter || matches!(next, b'\n' | b'\r'));
            if length == 0 && is_all {
                found(field);
            }
        }
        match memchr::memchr3(signs.delimiter, b'\n', b'\r', record) {
            Some(end) if record[end] == signs.delimiter => record = &record[end + 1..],
            _ => return,
        }
    }
}

/// Returns the number of bytes before the closing quote.
fn quoted_bytes(text: &[u8], signs: QuoteSyntax) -> usize {
    let mut at = 0;
    while let Some(byte) = text.get(at) {
        let is_doubled = *byte == signs.quote && text.get(at + 1) == Some(&signs.quote);
        at += match byte {
            _ if is_doubled || signs.escape == Some(*byte) => 2,
            byte if *byte == signs.quote => return at,
            _ => 1,
        };
    }
    at
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(record: &str, expected: &[usize]) {
        let mut found = Vec::new();
        let dialect = CsvDialect { comment: Some(b'#'), escape: Some(b'\\'), ..CsvDialect::new(b',') };
        empty_in_quotes(record.as_bytes(), QuoteSyntax::of(&dialect).unwrap(), &mut |field| found.push(field));
        assert_eq!(found, expected, "{record}");
    }

    #[test]
    fn only_a_field_of_two_quotes_is_an_empty_text() {
        check("1,\"\",,\"\"\r\n", &[1, 3]);
        check("\"\",\"\"\"\",\"a\"\"\",\"\"x,\"\"", &[0, 4]);
        check("\n# \"\",\"\"\n\"\",\"a,\"\",\nb\",\"\"", &[0, 2]);
        check(r#""\"",""#, &[1]);
        check("5\",\"\"", &[1]);
    }
}
