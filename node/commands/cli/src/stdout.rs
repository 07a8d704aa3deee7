//! Writes data to stdout. A closed pipe (`| head`) ends the command quietly.

use std::io::{self, Write};

use serde::Serialize;

use crate::failure::Failure;
use crate::terminal::{escape_controls, printable};

/// Prints `text` and a newline, with its control characters escaped.
pub fn line(text: impl std::fmt::Display) -> Result<(), Failure> {
    check_write(writeln!(io::stdout().lock(), "{}", printable(&text.to_string())))
}

/// Prints a value as indented JSON.
pub fn json<T: Serialize>(value: &T) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(value)
        .map_err(|error| Failure::request(format!("cannot write JSON: {error}"), ""))?;
    line(text)
}

/// Prints a value as JSON on one line.
pub fn json_line<T: Serialize>(value: &T) -> Result<(), Failure> {
    let text =
        serde_json::to_string(value).map_err(|error| Failure::request(format!("cannot write JSON: {error}"), ""))?;
    line(text)
}

/// Prints `text` as it is.
pub fn text(text: &str) -> Result<(), Failure> {
    bytes(text.as_bytes())
}

/// Writes raw bytes and flushes.
pub fn bytes(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    check_write(out.write_all(bytes).and_then(|()| out.flush()))
}

/// Converts the result of a write to stdout.
pub fn check_write(outcome: io::Result<()>) -> Result<(), Failure> {
    outcome.map_err(failure)
}

/// Converts an error on stdout. A broken pipe becomes a silent exit with code 0.
pub fn failure(error: io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::Silent(0),
        _ => Failure::request(format!("cannot write to stdout: {error}"), ""),
    }
}

/// Prints rows in aligned columns. The last column is not padded.
pub fn table(header: &[&str], rows: &[Vec<String>]) -> Result<(), Failure> {
    line(columns(header, rows))
}

fn columns(header: &[&str], rows: &[Vec<String>]) -> String {
    let header: Vec<String> = header.iter().map(ToString::to_string).collect();
    let escaped = |row: &Vec<String>| row.iter().map(|cell| escape_controls(cell, &[]).into_owned()).collect();
    let rows: &Vec<Vec<String>> = &rows.iter().map(escaped).collect();
    let width = |column: usize| {
        let cells = std::iter::once(&header).chain(rows).filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..header.len()).map(width).collect();
    let lines = std::iter::once(&header).chain(rows).map(|row| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let text = columns(&["A", "LONG"], &[vec!["wider".into(), "x".into()], vec!["ü".into(), String::new()]]);
        assert_eq!(text, "A      LONG\nwider  x\nü");
    }

    #[test]
    fn a_reader_that_left_is_no_error() {
        assert_eq!(check_write(Err(io::ErrorKind::BrokenPipe.into())), Err(Failure::Silent(0)));
    }
}
