//! Writes rows as CSV (RFC 4180) that reads back as the same rows.

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use serde::{Deserialize, Serialize};

use super::cells::{CellFormatter, NestedFormat};

/// A spreadsheet takes a field that begins with one of these for a formula.
const FORMULA_STARTS: [char; 6] = ['=', '+', '-', '@', '\t', '\r'];

/// How CSV or TSV is written.
///
/// By default NULL is an empty field and an empty string is `""`, as in Postgres. In a table of one
/// column both are `""`, because most readers skip blank lines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CsvStyle {
    pub separator: char,
    pub quote: char,
    pub null: String,
    /// Whether each text that a spreadsheet would run gets an apostrophe before it.
    pub escapes_formulas: bool,
}

impl Default for CsvStyle {
    fn default() -> Self {
        Self { separator: ',', quote: '"', null: String::new(), escapes_formulas: false }
    }
}

impl CsvStyle {
    pub fn header(&self, schema: &Schema) -> String {
        let mut line = String::new();
        for (at, field) in schema.fields().iter().enumerate() {
            line.extend((at > 0).then_some(self.separator));
            self.push_text(&mut line, field.name());
        }
        line + "\n"
    }

    pub fn rows(&self, batch: &RecordBatch) -> Result<String, ArrowError> {
        let nested = NestedFormat::as_json();
        let mut columns = CellFormatter::for_columns(batch, &nested)?;
        let is_null_blank_line = columns.len() == 1 && self.null.is_empty();
        let (mut lines, mut cell) = (String::new(), String::new());
        for row in 0..batch.num_rows() {
            for (at, (cells, field)) in columns.iter_mut().zip(batch.schema_ref().fields()).enumerate() {
                lines.extend((at > 0).then_some(self.separator));
                cell.clear();
                match cells.write(row, &mut cell)? || is_null_blank_line {
                    true if field.data_type().is_numeric() => self.push_field(&mut lines, &cell),
                    true => self.push_text(&mut lines, &cell),
                    false => lines.push_str(&self.null),
                }
            }
            lines.push('\n');
        }
        Ok(lines)
    }

    fn push_text(&self, line: &mut String, text: &str) {
        match self.escapes_formulas && text.trim_start_matches([' ', '\n']).starts_with(FORMULA_STARTS) {
            true => self.push_field(line, &format!("'{text}")),
            false => self.push_field(line, text),
        }
    }

    /// Appends a value, quoted if a reader could misread it.
    fn push_field(&self, line: &mut String, text: &str) {
        let quote = self.quote;
        let is_usual = matches!(self.separator, ',' | '\t') && quote == '"';
        if !(needs_quotes(text) || text == self.null || !is_usual && text.contains([self.separator, quote])) {
            return line.push_str(text);
        }
        line.push(quote);
        for (at, piece) in text.split(quote).enumerate() {
            if at > 0 {
                line.extend([quote, quote]);
            }
            line.push_str(piece);
        }
        line.push(quote);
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
            let mut line = String::new();
            CsvStyle::default().push_text(&mut line, text);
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
