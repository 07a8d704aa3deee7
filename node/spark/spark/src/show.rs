//! Draws the tables of `show`. Lengths count UTF-16 units, as in Spark.

use std::fmt::Write;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use shoal_spark_plan::StructField;
use shoal_types::{Error, Result};

/// The narrowest column.
const WIDTH_MIN: usize = 3;

#[derive(Clone, Copy)]
pub(crate) struct ShowFormat {
    pub rows: usize,
    /// Longer cells are cut to this length; 0 cuts none.
    pub truncate: usize,
    pub is_vertical: bool,
    pub is_html: bool,
}

impl ShowFormat {
    /// Draws an answer whose columns are text.
    pub(crate) fn draw_batches(&self, batches: &[RecordBatch], fields: &[StructField]) -> Result<String> {
        let mut columns = Vec::new();
        for batch in batches {
            let texts = batch.columns().iter().take(fields.len()).map(|column| cast(column, &DataType::Utf8View));
            let texts = texts.collect::<Result<Vec<_>, _>>().map_err(|error| Error::bug(error.to_string()))?;
            columns.push((batch.num_rows(), texts));
        }
        let cells = columns.iter().flat_map(|(rows, texts)| {
            (0..*rows).map(|row| texts.iter().map(|text| text.as_string_view().value(row)).collect())
        });
        let names: Vec<_> = fields.iter().map(|field| field.name.as_str()).collect();
        Ok(self.draw(&names, &cells.collect::<Vec<_>>()))
    }

    /// Draws the first rows. One more than are shown tells that there are more.
    pub(crate) fn draw(&self, names: &[&str], rows: &[Vec<&str>]) -> String {
        let names: Vec<_> = names.iter().map(|name| escape(name)).collect();
        let cells = |row: &Vec<&str>| row.iter().map(|cell| self.cut(escape(cell))).collect();
        let shown: Vec<Vec<_>> = rows.iter().take(self.rows).map(cells).collect();
        let mut text = match (self.is_html, self.is_vertical) {
            (true, _) => html(&names, &shown),
            (false, true) if shown.is_empty() => return "(0 rows)".into(),
            (false, true) => records(&names, &shown),
            (false, false) => self.grid(&names, &shown),
        };
        if rows.len() > self.rows {
            let (plural, end) = (if self.rows == 1 { "" } else { "s" }, if self.is_html { "\n" } else { "" });
            let _ = write!(text, "only showing top {} row{plural}{end}", self.rows);
        }
        text
    }

    fn cut(&self, cell: String) -> String {
        if self.truncate == 0 || cell.encode_utf16().nth(self.truncate).is_none() {
            return cell;
        }
        let dots = if self.truncate < 4 { "" } else { "..." };
        let kept: Vec<_> = cell.encode_utf16().take(self.truncate - dots.len()).collect();
        // Java writes half of a surrogate pair as a question mark.
        char::decode_utf16(kept).map(|unit| unit.unwrap_or('?')).chain(dots.chars()).collect()
    }

    fn grid(&self, names: &[String], rows: &[Vec<String>]) -> String {
        let column = |at: usize| widest(rows.iter().filter_map(|row| row.get(at)).chain(names.get(at)));
        let widths: Vec<_> = (0..names.len()).map(column).collect();
        let rule = format!("+{}+\n", widths.iter().map(|width| "-".repeat(*width)).collect::<Vec<_>>().join("+"));
        let line = |row: &[String]| {
            let align = |(cell, width): (&String, &usize)| match self.truncate {
                0 => format!("{cell}{}", padding(cell, *width)),
                _ => format!("{}{cell}", padding(cell, *width)),
            };
            format!("|{}|\n", row.iter().zip(&widths).map(align).collect::<Vec<_>>().join("|"))
        };
        format!("{rule}{}{rule}{}{rule}", line(names), rows.iter().map(|row| line(row)).collect::<String>())
    }
}

fn records(names: &[String], rows: &[Vec<String>]) -> String {
    let (left, right) = (widest(names.iter()), widest(rows.iter().flatten()));
    let mut text = String::new();
    for (at, row) in rows.iter().enumerate() {
        let head = format!("-RECORD {at}");
        let _ = writeln!(text, "{head}{}", "-".repeat((left + right + 5).saturating_sub(head.len())));
        for (name, cell) in names.iter().zip(row) {
            let _ = writeln!(text, " {name}{} | {cell}{} ", padding(name, left), padding(cell, right));
        }
    }
    text
}

fn html(names: &[String], rows: &[Vec<String>]) -> String {
    let line = |tag: &str, row: &[String]| {
        let escape =
            |cell: &String| cell.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;");
        let cells = row.iter().map(escape).collect::<Vec<_>>().join(&format!("</{tag}><{tag}>"));
        format!("<tr><{tag}>{cells}</{tag}></tr>\n")
    };
    let body: String = rows.iter().map(|row| line("td", row)).collect();
    format!("<table border='1'>\n{}{body}</table>\n", line("th", names))
}

fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\u{7}'..='\r' => escaped.extend(['\\', char::from(b"abtnvfr"[character as usize - 7])]),
            _ => escaped.push(character),
        }
    }
    escaped
}

fn widest<'a>(cells: impl Iterator<Item = &'a String>) -> usize {
    cells.map(|cell| width(cell)).fold(WIDTH_MIN, usize::max)
}

fn padding(cell: &str, to: usize) -> String {
    " ".repeat(to.saturating_sub(width(cell)))
}

/// The characters of East Asian scripts take two places.
fn width(text: &str) -> usize {
    let places = |unit| match unit {
        0x1100..=0x115F | 0x2E80..=0xA4CF | 0xAC00..=0xD7A3 | 0xF900..=0xFAFF => 2,
        0xFE10..=0xFE19 | 0xFE30..=0xFE6F | 0xFF00..=0xFF60 | 0xFFE0..=0xFFE6 => 2,
        _ => 1,
    };
    text.encode_utf16().map(places).sum()
}
