//! Writes rows as a Markdown table.

use std::io::Write;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use shoal_formats::write::{CellFormatter, NestedFormat};

use crate::terminal::escape_controls;

/// Writes the header and the delimiter row. Numeric columns are right-aligned.
pub(crate) fn header(schema: &Schema, out: &mut impl Write) -> Result<(), ArrowError> {
    for field in schema.fields() {
        write!(out, "| {} ", escape_cell(field.name()))?;
    }
    writeln!(out, "|")?;
    for field in schema.fields() {
        out.write_all(if field.data_type().is_numeric() { b"| ---: " } else { b"| --- " })?;
    }
    writeln!(out, "|")?;
    Ok(())
}

pub(crate) fn rows(batch: &RecordBatch, out: &mut impl Write) -> Result<(), ArrowError> {
    let nested = NestedFormat::for_people();
    let mut columns = CellFormatter::for_columns(batch, &nested)?;
    let mut text = String::new();
    for row in 0..batch.num_rows() {
        for cells in &mut columns {
            text.clear();
            match cells.write(row, &mut text)? {
                true => write!(out, "| {} ", escape_cell(&text))?,
                false => out.write_all(b"| NULL ")?,
            }
        }
        writeln!(out, "|")?;
    }
    Ok(())
}

/// Escapes what would end a cell or a line, or be rendered as markup. A sign that cannot be markup stays
/// readable, as in `count(*)` and `trip_id`.
fn escape_cell(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let text = escape_controls(&text, &['\n', '\t']);
    let paired: Vec<char> = "*_`~$".chars().filter(|mark| text.matches(*mark).nth(1).is_some()).collect();
    let has_link = ["](", "][", "[^"].iter().any(|sign| text.contains(sign));
    let has_entity = text.contains(';');
    let is_inside_word =
        |at: usize| text[..at].ends_with(char::is_alphanumeric) && text[at + 1..].starts_with(char::is_alphanumeric);
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            '\n' => escaped.push_str("<br>"),
            '<' => escaped.push_str("&lt;"),
            '&' if has_entity => escaped.push_str("&amp;"),
            '_' if is_inside_word(at) => escaped.push(c),
            '\\' | '|' => escaped.extend(['\\', c]),
            '[' | ']' if has_link => escaped.extend(['\\', c]),
            _ if paired.contains(&c) => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_stays_text() {
        for plain in ["count(*)", "a_b_c", "[1, 2]", "R&D", "-1.5", "$5"] {
            assert_eq!(escape_cell(plain), plain);
        }
        assert_eq!(escape_cell("<b>&lt; **x** _y_"), r"&lt;b>&amp;lt; \*\*x\*\* \_y\_");
        assert_eq!(escape_cell("![a](b) `c`\u{1b}"), r"!\[a\](b) \`c\`\\u{1b}");
    }
}
