//! Refuses workbooks that would take too much memory, before they are parsed.

use std::io::{self, Cursor, Read};

use bytes::Bytes;
use zip::ZipArchive;

use super::sheet::{ODS_CONTENT, WorkbookFault};

/// A workbook is held in memory, and may have this many bytes.
pub(super) const FILE_BYTES_MAX: u64 = 256 << 20;

/// The sheets of an xlsx or xlsb are streamed. Each may unpack to this many bytes.
const SHEET_BYTES_MAX: u64 = 2 << 30;

/// All other parts, such as the shared texts, are held in memory. Together they may unpack to this many bytes.
const PARTS_BYTES_MAX: u64 = 256 << 20;

/// The sheets of an xls or ods are held in memory. Together they may span this many cells.
pub(super) const CELLS_MAX: usize = 10_000_000;

const SAVE_AS: &str = "save the sheet as CSV, which has no limit";

pub(super) fn too_large(what: &str, bytes_max: u64) -> WorkbookFault {
    WorkbookFault::new(format!("{what} more than {} MiB", bytes_max >> 20), SAVE_AS)
}

/// Measures the parts of a zipped workbook, whose directory may understate them.
pub(super) fn check_parts(zip: &mut ZipArchive<Cursor<Bytes>>) -> Result<(), WorkbookFault> {
    let mut left = PARTS_BYTES_MAX;
    for at in 0..zip.len() {
        let name = zip.by_index_data(at)?.name()?.to_ascii_lowercase();
        if name.starts_with("xl/media/") || name.starts_with("pictures/") || name.starts_with("xl/pivotcache/") {
            continue;
        }
        let is_sheet = name.starts_with("xl/worksheets/");
        let limit = if is_sheet { SHEET_BYTES_MAX } else { left };
        let (part, mut content) = (zip.by_index(at)?, Vec::new());
        let bytes = match part.size() {
            declared if declared > limit => declared,
            _ if name == ODS_CONTENT => io::copy(&mut part.take(limit + 1), &mut content)?,
            _ => io::copy(&mut part.take(limit + 1), &mut io::sink())?,
        };
        match (bytes > limit, is_sheet) {
            (true, true) => return Err(too_large("a sheet unpacks to", SHEET_BYTES_MAX)),
            (true, false) => return Err(too_large("its texts and styles unpack to", PARTS_BYTES_MAX)),
            (false, true) => {}
            (false, false) => left -= bytes,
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
    if cells.saturating_add(height.saturating_mul(width)) > CELLS_MAX as u64 {
        return Err(WorkbookFault::new(format!("its sheets span more than {CELLS_MAX} cells"), SAVE_AS));
    }
    if text_bytes > PARTS_BYTES_MAX { Err(too_large("its repeated cells unpack to", PARTS_BYTES_MAX)) } else { Ok(()) }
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
