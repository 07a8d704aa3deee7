//! Writes rows as CSV (RFC 4180) that reads back as the same rows.

use std::io::Write;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;

use super::cells::{CellFormatter, NestedFormat};

/// Writes CSV or TSV.
///
/// NULL is an empty field and an empty string is `""`, as in Postgres. In a table of one column
/// both are `""`, because most readers skip blank lines.
pub(crate) struct CsvWriter {
    separator: char,
    line: String,
    cell: String,
}

impl CsvWriter {
    pub(crate) fn new(separator: char) -> Self {
        Self { separator, line: String::new(), cell: String::new() }
    }

    pub(crate) fn header(&mut self, schema: &Schema, out: &mut impl Write) -> Result<(), ArrowError> {
        self.line.clear();
        for (at, field) in schema.fields().iter().enumerate() {
            if at > 0 {
                self.line.push(self.separator);
            }
            push_text(&mut self.line, field.name());
        }
        self.line.push('\n');
        Ok(out.write_all(self.line.as_bytes())?)
    }

    pub(crate) fn rows(&mut self, batch: &RecordBatch, out: &mut impl Write) -> Result<(), ArrowError> {
        let nested = NestedFormat::as_json();
        let mut columns = CellFormatter::for_columns(batch, &nested)?;
        let is_single = columns.len() == 1;
        for row in 0..batch.num_rows() {
            self.line.clear();
            for (at, cells) in columns.iter_mut().enumerate() {
                if at > 0 {
                    self.line.push(self.separator);
                }
                self.cell.clear();
                if cells.write(row, &mut self.cell)? || is_single {
                    push_text(&mut self.line, &self.cell);
                }
            }
            self.line.push('\n');
            out.write_all(self.line.as_bytes())?;
        }
        Ok(())
    }
}

/// Appends a value, quoted if a reader could misread it.
fn push_text(line: &mut String, text: &str) {
    if !needs_quotes(text) {
        line.push_str(text);
        return;
    }
    line.push('"');
    let mut pieces = text.split('"');
    line.push_str(pieces.next().unwrap_or_default());
    for piece in pieces {
        line.push_str("\"\"");
        line.push_str(piece);
    }
    line.push('"');
}

/// Every common separator needs quotes, because readers guess the separator by counting.
fn needs_quotes(text: &str) -> bool {
    let is_special = |byte: u8| matches!(byte, b'"' | b'\n' | b'\r' | b',' | b';' | b'\t' | b'|');
    let at_an_end = |byte: Option<&u8>| byte.is_none_or(u8::is_ascii_whitespace);
    let bytes = text.as_bytes();
    at_an_end(bytes.first()) || at_an_end(bytes.last()) || bytes[0] == b'#' || bytes.iter().copied().any(is_special)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_reader_might_take_for_something_else_is_quoted() {
        let written = |text: &str| {
            let mut line = String::new();
            push_text(&mut line, text);
            line
        };
        for plain in ["a", "1.5", "two words", "it's", "ü", "a#b", "\u{feff}x"] {
            assert_eq!(written(plain), plain);
        }
        for (text, quoted) in [
            ("", r#""""#),
            ("a \"b\"", r#""a ""b""""#),
            ("\"", r#""""""#),
            ("a;b", "\"a;b\""),
            ("a\nb", "\"a\nb\""),
            (" a", "\" a\""),
            ("# no comment", "\"# no comment\""),
        ] {
            assert_eq!(written(text), quoted);
        }
    }
}
