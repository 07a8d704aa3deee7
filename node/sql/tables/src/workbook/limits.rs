//! Refuses workbooks that would take too much memory, before they are parsed.

use std::io::{self, Cursor, Read, Write};

use bytes::Bytes;
use shoal_arrow::allowance;
use zip::ZipArchive;

use super::sheet::{ODS_CONTENT, WorkbookFault};

/// A workbook is held in memory, and may have this many bytes.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The sheets of an xlsx or xlsb are streamed. Each may unpack to this many bytes.
const SHEET_BYTES_MAX: u64 = 2 << 30;

/// All other parts, such as the shared texts, are held in memory. Together they may unpack to this many bytes.
const PARTS_BYTES_MAX: u64 = 256 << 20;

/// The sheets of an xls or ods are held in memory. Together they may span this many cells.
const CELLS_MAX: u64 = 10_000_000;

/// The memory of such a cell.
const CELL_BYTES: u64 = 32;

/// The parser holds the XML of a cell, and its text, up to so many times.
const CELL_COPIES: u64 = 4;

/// The cells of a row may take this many bytes, with a copy of a shared text for each.
const ROW_BYTES_MAX: u64 = 16 << 20;

/// No spreadsheet program has more columns.
const COLUMNS_MAX: u32 = 1 << 14;

const SAVE_AS: &str = "save the sheet as CSV, which has no limit";

fn too_large(what: &str, bytes_max: u64) -> WorkbookFault {
    WorkbookFault::new(format!("{what} more than {} MiB", bytes_max >> 20), SAVE_AS)
}

/// Fails if `bytes` in memory are more than this peer allows of `bytes_max`.
fn check_held(what: &str, bytes: u64, bytes_max: u64) -> Result<(), WorkbookFault> {
    let allowed = allowance::file_bytes(bytes_max);
    if bytes <= allowed {
        return Ok(());
    }
    Err(WorkbookFault::new(format!("{what} more than {} MiB", allowed >> 20), allowance::hint(SAVE_AS, bytes_max)))
}

pub(super) fn check_file(bytes: u64) -> Result<(), WorkbookFault> {
    check_held("the workbook has", bytes, FILE_BYTES_MAX)
}

pub(super) fn cells_max() -> u64 {
    allowance::file_bytes(CELLS_MAX * CELL_BYTES) / CELL_BYTES
}

/// Checks a row whose cells take `bytes` up to the one in `column`.
pub(super) fn check_row(bytes: u64, column: u32) -> Result<(), WorkbookFault> {
    if column >= COLUMNS_MAX {
        return Err(WorkbookFault::new(format!("a sheet has more than {COLUMNS_MAX} columns"), SAVE_AS));
    }
    if bytes > ROW_BYTES_MAX { Err(too_large("a row has", ROW_BYTES_MAX)) } else { Ok(()) }
}

/// Checks the first rows of a sheet, which are held until its header is found.
pub(super) fn check_top_rows(bytes: u64) -> Result<(), WorkbookFault> {
    check_held("the first rows of a sheet have", bytes, PARTS_BYTES_MAX)
}

/// Measures the cells in the XML that is written to it.
#[derive(Default)]
struct CellMeter {
    /// The bytes since the last row or cell began, to within one write, and the most so far.
    cell_bytes: u64,
    largest_cell_bytes: u64,
}

impl Write for CellMeter {
    fn write(&mut self, piece: &[u8]) -> io::Result<usize> {
        let begins_cell = |at: usize| {
            let name = piece[at + 1..].split(|byte| matches!(byte, b' ' | b'>' | b'/')).next().unwrap_or_default();
            matches!(name.rsplit(|byte| *byte == b':').next(), Some(b"c" | b"row"))
        };
        let has_cell = memchr::memchr_iter(b'<', piece).any(begins_cell);
        self.cell_bytes = if has_cell { 0 } else { self.cell_bytes + piece.len() as u64 };
        self.largest_cell_bytes = self.largest_cell_bytes.max(self.cell_bytes);
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Measures the parts of a zipped workbook, whose directory may understate them.
pub(super) fn check_parts(zip: &mut ZipArchive<Cursor<Bytes>>) -> Result<(), WorkbookFault> {
    let mut held = 0_u64;
    for at in 0..zip.len() {
        let name = zip.by_index_data(at)?.name()?.to_ascii_lowercase();
        if name.starts_with("xl/media/") || name.starts_with("pictures/") || name.starts_with("xl/pivotcache/") {
            continue;
        }
        let is_sheet = name.starts_with("xl/worksheets/");
        let limit = if is_sheet { SHEET_BYTES_MAX } else { allowance::file_bytes(PARTS_BYTES_MAX) - held };
        let (part, mut content, mut meter) = (zip.by_index(at)?, Vec::new(), CellMeter::default());
        let bytes = match part.size() {
            declared if declared > limit => declared,
            _ if name == ODS_CONTENT => io::copy(&mut part.take(limit + 1), &mut content)?,
            _ => io::copy(&mut part.take(limit + 1), &mut meter)?,
        };
        if !is_sheet {
            held = held.saturating_add(bytes);
            check_held("its texts and styles unpack to", held, PARTS_BYTES_MAX)?;
        } else if bytes > limit {
            return Err(too_large("a sheet unpacks to", SHEET_BYTES_MAX));
        } else if name.ends_with(".xml") {
            check_held("a cell takes", meter.largest_cell_bytes * CELL_COPIES, u64::MAX)?;
        }
        check_repeats(&content)?;
    }
    Ok(())
}

/// Measures the sheets of an ods, in which a few bytes can repeat a cell a billion times.
fn check_repeats(content: &[u8]) -> Result<(), WorkbookFault> {
    // Cells of earlier sheets; the place in this sheet; the extent of its values.
    let (mut cells, mut row, mut column, mut height, mut width) = (0u64, 0u64, 0u64, 0u64, 0u64);
    let (mut rows, mut copies, mut text_bytes) = (1, 0u64, 0u64);
    for element in content.split(|byte| *byte == b'<') {
        let (tag, text) = element.split_at(memchr::memchr(b'>', element).unwrap_or(element.len()));
        match tag.split(|byte| byte.is_ascii_whitespace() || *byte == b'/').next().unwrap_or_default() {
            b"table:table" => {
                cells = cells.saturating_add(height.saturating_mul(width));
                (row, height, width) = (0, 0, 0);
            }
            b"table:table-row" => {
                rows = repeats(tag, b"number-rows-repeated");
                (row, column) = (row.saturating_add(rows), 0);
            }
            b"table:table-cell" | b"table:covered-table-cell" => {
                let columns = repeats(tag, b"number-columns-repeated");
                (column, copies) = (column.saturating_add(columns), 0);
                if [&b"value"[..], b"formula"].iter().any(|word| memchr::memmem::find(tag, word).is_some()) {
                    (height, width, copies) = (row, width.max(column), rows.saturating_mul(columns));
                    text_bytes = text_bytes.saturating_add((copies.max(1) - 1).saturating_mul(tag.len() as u64));
                }
            }
            b"text:s" => text_bytes = text_bytes.saturating_add(copies.saturating_mul(repeats(tag, b"text:c"))),
            _ => {}
        }
        text_bytes = text_bytes.saturating_add(copies.saturating_mul(text.len() as u64));
    }
    if cells.saturating_add(height.saturating_mul(width)) > cells_max() {
        return Err(WorkbookFault::new(format!("its sheets span more than {} cells", cells_max()), SAVE_AS));
    }
    check_held("its repeated cells unpack to", text_bytes, PARTS_BYTES_MAX)
}

/// Returns the count in an attribute, or 1.
fn repeats(tag: &[u8], attribute: &[u8]) -> u64 {
    let Some(at) = memchr::memmem::find(tag, attribute) else { return 1 };
    let digits = tag[at..].iter().skip_while(|byte| !byte.is_ascii_digit()).take_while(|byte| byte.is_ascii_digit());
    digits.fold(0, |count: u64, digit| count.saturating_mul(10).saturating_add(u64::from(digit - b'0')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_cells_count_only_if_they_have_values() {
        let sheet = |value: &str| {
            format!(
                "<table:table><table:table-row table:number-rows-repeated=\"1000000\">\
                 <table:table-cell table:number-columns-repeated=\"50\"{value}/></table:table-row></table:table>"
            )
        };
        assert!(check_repeats(sheet("").as_bytes()).is_ok());
        assert!(check_repeats(sheet(" office:value=\"1\"").as_bytes()).is_err());
    }
}
