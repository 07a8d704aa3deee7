//! Writes rows as CSV (RFC 4180) that reads back as the same rows.

use std::io::Write;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;

use super::WriteOptions;
use super::cells::{CellFormatter, NestedFormat};
use crate::terminal::escape_controls;

/// A spreadsheet takes a field that begins with one of these for a formula.
const FORMULA_STARTS: [char; 6] = ['=', '+', '-', '@', '\t', '\r'];

/// Writes CSV or TSV.
///
/// By default NULL is an empty field and an empty string is `""`, as in Postgres. In a table of one
/// column both are `""`, because most readers skip blank lines.
pub(crate) struct CsvWriter {
    separator: char,
    options: WriteOptions,
    /// Whether a terminal shows the rows, and must not get control characters.
    is_shown: bool,
    line: String,
}

impl CsvWriter {
    pub(crate) fn new(separator: char, options: &WriteOptions, is_shown: bool) -> Self {
        Self { separator, options: options.clone(), is_shown, line: String::new() }
    }

    pub(crate) fn header(&mut self, schema: &Schema, out: &mut impl Write) -> Result<(), ArrowError> {
        if !self.options.has_header {
            return Ok(());
        }
        for (at, field) in schema.fields().iter().enumerate() {
            if at > 0 {
                self.line.push(self.separator);
            }
            self.push_text(field.name());
        }
        self.end_line(out)
    }

    pub(crate) fn rows(&mut self, batch: &RecordBatch, out: &mut impl Write) -> Result<(), ArrowError> {
        let nested = NestedFormat::as_json();
        let mut columns = CellFormatter::for_columns(batch, &nested)?;
        let is_null_blank_line = columns.len() == 1 && self.options.null.is_empty();
        let mut cell = String::new();
        for row in 0..batch.num_rows() {
            for (at, (cells, field)) in columns.iter_mut().zip(batch.schema_ref().fields()).enumerate() {
                if at > 0 {
                    self.line.push(self.separator);
                }
                cell.clear();
                match cells.write(row, &mut cell)? || is_null_blank_line {
                    true if field.data_type().is_numeric() => self.push_field(&cell),
                    true => self.push_text(&cell),
                    false => self.line.push_str(&self.options.null),
                }
            }
            self.end_line(out)?;
        }
        Ok(())
    }

    fn end_line(&mut self, out: &mut impl Write) -> Result<(), ArrowError> {
        self.line.push('\n');
        let line = if self.is_shown { escape_controls(&self.line, &['\n', '\t']) } else { self.line.as_str().into() };
        out.write_all(line.as_bytes())?;
        self.line.clear();
        Ok(())
    }

    fn push_text(&mut self, text: &str) {
        match self.options.escapes_formulas && text.trim_start_matches([' ', '\n']).starts_with(FORMULA_STARTS) {
            true => self.push_field(&format!("'{text}")),
            false => self.push_field(text),
        }
    }

    /// Appends a value, quoted if a reader could misread it.
    fn push_field(&mut self, text: &str) {
        let quote = self.options.quote;
        let is_usual = matches!(self.separator, ',' | '\t') && quote == '"';
        if !(needs_quotes(text) || text == self.options.null || !is_usual && text.contains([self.separator, quote])) {
            return self.line.push_str(text);
        }
        self.line.push(quote);
        for (at, piece) in text.split(quote).enumerate() {
            if at > 0 {
                self.line.extend([quote, quote]);
            }
            self.line.push_str(piece);
        }
        self.line.push(quote);
    }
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
            let mut writer = CsvWriter::new(',', &WriteOptions::default(), false);
            writer.push_text(text);
            writer.line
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
