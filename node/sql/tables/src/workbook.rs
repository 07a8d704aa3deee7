//! Reads a sheet of a workbook as a table: xlsx, xlsm, xlsb, xls and ods.
//!
//! ```text
//! plan:  cells ─▶ summary ─▶ SheetRegion (sheet, rows, columns) and types
//! run:   cells ─▶ rows of the region ─▶ batches
//! ```
//!
//! Both steps read the whole sheet, so types are never guessed from samples. `calamine` parses the formats.

mod cell;
mod limits;
mod range;
mod rows;
mod sheet;
mod summary;
mod title;

use serde::{Deserialize, Serialize};

pub(crate) use range::CellRange;
pub(crate) use rows::read_region;
pub(crate) use summary::{SheetSummary, summarize};

/// The place of a table in a workbook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SheetRegion {
    sheet: String,
    /// The cells below the header.
    cells: CellRange,
    /// The name and the index in the sheet of each column.
    columns: Vec<(String, u32)>,
    /// Texts that are NULL.
    nulls: Vec<String>,
    /// Error cells are read as text, such as `#N/A`, instead of NULL.
    shows_errors: bool,
}

/// Whether a file's name is that of a workbook.
pub(crate) fn is_named(name: &str) -> bool {
    let ending = name.rsplit_once('.').map(|(_, ending)| ending.to_ascii_lowercase());
    matches!(ending.as_deref(), Some("xlsx" | "xlsm" | "xlsb" | "xls" | "ods"))
}

/// Whether a file begins as a workbook does: as a zip, or as the compound file of an xls.
pub(crate) fn has_magic(start: &[u8]) -> bool {
    start.starts_with(b"PK\x03\x04") || start.starts_with(sheet::COMPOUND_FILE)
}

/// Whether a zip with a member of this name is a workbook.
pub(crate) fn is_main_part(name: &str) -> bool {
    [sheet::XLSX_PART, sheet::XLSB_PART, sheet::ODS_PART].contains(&name)
}
