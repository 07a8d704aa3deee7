//! Writes rows as a Markdown table.

use std::io::Write;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;

use super::cells::{CellFormatter, NestedFormat};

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

/// Escapes the characters that would end a cell or a line.
fn escape_cell(text: &str) -> String {
    text.replace('\\', "\\\\").replace('|', "\\|").replace("\r\n", "<br>").replace(['\n', '\r'], "<br>")
}
