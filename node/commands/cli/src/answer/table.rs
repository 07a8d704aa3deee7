//! Draws rows as a boxed table for people.

use std::io::Write;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use shoal_formats::write::{CellFormatter, NestedFormat};
use unicode_width::UnicodeWidthStr;

use super::column_widths::{ColumnWidths, fit_columns};
use crate::terminal::escape_controls;

/// The most rows shown on stdout. For more, the user chooses --format csv.
const SHOWN_ROWS_MAX: usize = 10_000;

/// The most memory for a table that goes to a file. All of its rows are buffered.
const FILE_BYTES_MAX: usize = 1 << 30;

/// Buffers rows until all have arrived, because the column widths depend on all of them.
pub(crate) struct Table {
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    shown: usize,
    all: usize,
    bytes: usize,
    /// Whether the table goes to a file, which gets every row.
    is_whole: bool,
    /// The terminal's width, if the table is shown on one.
    terminal: Option<usize>,
}

impl Table {
    pub(crate) fn new(schema: SchemaRef, is_whole: bool, terminal: Option<usize>) -> Self {
        Self { schema, batches: Vec::new(), shown: 0, all: 0, bytes: 0, is_whole, terminal }
    }

    pub(crate) fn push(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        self.all += batch.num_rows();
        let most = if self.is_whole { usize::MAX } else { SHOWN_ROWS_MAX };
        let room = (most - self.shown).min(batch.num_rows());
        if room > 0 {
            self.shown += room;
            self.bytes += batch.get_array_memory_size();
            self.batches.push(batch.slice(0, room));
        }
        if self.is_whole && self.bytes > FILE_BYTES_MAX {
            return Err(ArrowError::MemoryError("there are too many rows to be drawn as one table".into()));
        }
        Ok(())
    }

    /// Draws the table. Returns a note for the user if rows, columns or text were omitted.
    pub(crate) fn print(&self, out: &mut impl Write) -> Result<Option<String>, ArrowError> {
        let header: Vec<String> = self.schema.fields().iter().map(|field| escape_cell(field.name())).collect();
        let mut widths: Vec<usize> = header.iter().map(|name| width(name)).collect();
        self.each_row(|row| {
            row.iter().zip(&mut widths).for_each(|(cell, widest)| *widest = width(cell).max(*widest));
            Ok(())
        })?;
        let fitted = match self.terminal {
            Some(terminal) => fit_columns(&widths, terminal),
            None => ColumnWidths::all(&widths),
        };
        let border: String = fitted.widths().map(|width| format!("+{}", "-".repeat(width + 2))).collect();
        writeln!(out, "{border}+")?;
        write_row(&fitted.cells(&header), out)?;
        writeln!(out, "{border}+")?;
        if self.shown > 0 {
            self.each_row(|row| write_row(&fitted.cells(row), out))?;
            writeln!(out, "{border}+")?;
        }
        Ok(self.note(&fitted))
    }

    fn note(&self, fitted: &ColumnWidths) -> Option<String> {
        let rows = (self.all > self.shown).then(|| format!("the first {} of {} rows", self.shown, self.all));
        let parts: Vec<String> = rows.into_iter().chain(fitted.note()).collect();
        (!parts.is_empty()).then(|| format!("{}; --format csv, json, arrow or parquet gives all", parts.join(", ")))
    }

    fn each_row(&self, mut take: impl FnMut(&[String]) -> Result<(), ArrowError>) -> Result<(), ArrowError> {
        let nested = NestedFormat::for_people();
        let mut row = vec![String::new(); self.schema.fields().len()];
        let mut raw = String::new();
        for batch in &self.batches {
            let mut columns = CellFormatter::for_columns(batch, &nested)?;
            for at in 0..batch.num_rows() {
                for (cells, text) in columns.iter_mut().zip(&mut row) {
                    raw.clear();
                    *text = if cells.write(at, &mut raw)? { escape_cell(&raw) } else { "NULL".into() };
                }
                take(&row)?;
            }
        }
        Ok(())
    }
}

/// Escapes control characters, which would break the box. Line breaks stay.
fn escape_cell(text: &str) -> String {
    escape_controls(text, &['\n']).into_owned()
}

/// The display width of the longest line of `text`.
fn width(text: &str) -> usize {
    text.split('\n').map(UnicodeWidthStr::width).max().unwrap_or(0)
}

/// Writes one row, in as many lines as its tallest cell has.
fn write_row(row: &[(String, usize)], out: &mut impl Write) -> Result<(), ArrowError> {
    let mut cells: Vec<_> = row.iter().map(|(cell, width)| (cell.split('\n'), *width)).collect();
    let height = row.iter().map(|(cell, _)| cell.split('\n').count()).max().unwrap_or(1);
    for _ in 0..height {
        for (cell, width) in &mut cells {
            let text = cell.next().unwrap_or_default();
            let filling = width.saturating_sub(text.width());
            write!(out, "| {text}{:filling$} ", "")?;
        }
        writeln!(out, "|")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow::array::{ArrayRef, Int64Array, StringArray};
    use std::sync::Arc;

    /// The drawn table and its note.
    fn printed(table: &Table) -> (String, Option<String>) {
        let mut out = Vec::new();
        let note = table.print(&mut out).unwrap();
        (String::from_utf8(out).unwrap(), note)
    }

    fn of_texts(texts: Vec<Option<&str>>) -> Table {
        let text = Arc::new(StringArray::from(texts)) as ArrayRef;
        let batch = RecordBatch::try_from_iter(vec![("t", text)]).unwrap();
        let mut table = Table::new(batch.schema(), false, None);
        table.push(&batch).unwrap();
        table
    }

    #[test]
    fn null_is_told_from_an_empty_text() {
        let table = of_texts(vec![Some(""), None]);
        let expected = "+------+\n| t    |\n+------+\n|      |\n| NULL |\n+------+\n";
        assert_eq!(printed(&table), (expected.into(), None));
    }

    #[test]
    fn wide_letters_line_breaks_and_escape_codes_keep_the_box() {
        let table = of_texts(vec![Some("日本"), Some("a\nbcd"), Some("\u{1b}[2J")]);
        let expected = "+-----------+\n| t         |\n+-----------+\n| 日本      |\n| a         |\n| bcd       |\n\
                        | \\u{1b}[2J |\n+-----------+\n";
        assert_eq!(printed(&table).0, expected);
    }

    #[test]
    fn rows_beyond_the_most_are_counted_and_told_and_a_file_has_them_all() {
        let numbers = Arc::new(Int64Array::from_iter_values(0..8_000)) as ArrayRef;
        let batch = RecordBatch::try_from_iter(vec![("n", numbers)]).unwrap();
        for (is_whole, rows) in [(false, SHOWN_ROWS_MAX), (true, 24_000)] {
            let mut table = Table::new(batch.schema(), is_whole, None);
            for _ in 0..3 {
                table.push(&batch).unwrap();
            }
            let (text, note) = printed(&table);
            assert_eq!(text.lines().count(), rows + 4);
            assert_eq!(note.is_none(), is_whole);
        }
    }

    // Regression: the terminal wrapped the lines, and the table was unreadable.
    #[test]
    fn a_table_that_is_wider_than_the_terminal_is_cut_and_says_so() {
        let texts = Arc::new(StringArray::from(vec!["x".repeat(100)])) as ArrayRef;
        let batch = RecordBatch::try_from_iter(vec![("a", texts.clone()), ("b", texts)]).unwrap();
        let mut table = Table::new(batch.schema(), false, Some(60));
        table.push(&batch).unwrap();
        let (text, note) = printed(&table);
        assert!(text.lines().all(|line| width(line) <= 60), "{text}");
        assert!(text.contains("x… |") && note.unwrap().contains("--format csv"));
    }

    #[test]
    fn an_answer_without_rows_still_shows_its_columns() {
        let numbers = Arc::new(Int64Array::from_iter_values(0..0)) as ArrayRef;
        let batch = RecordBatch::try_from_iter(vec![("number", numbers)]).unwrap();
        assert!(printed(&Table::new(batch.schema(), false, None)).0.contains("| number |"));
    }
}
