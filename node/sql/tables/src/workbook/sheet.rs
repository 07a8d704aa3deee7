//! Opens a workbook, and reads the rows of one of its sheets.

use std::io::Cursor;
use std::ops::ControlFlow;

use bytes::Bytes;
use calamine::{Data, Ods, Reader, SheetType, SheetVisible, Sheets, Xls, XlsOptions, Xlsb, Xlsx};
use shoal_types::{Error, Result};
use zip::ZipArchive;

use super::CellRange;
use super::cell::Cell;
use super::limits::{cells_max, check_file, check_parts, check_row};
use crate::snapshot::{FileSnapshot, SnapshotStore};

pub(super) const COMPOUND_FILE: &[u8] = b"\xd0\xcf\x11\xe0";

/// The members that mark a zip as a workbook.
pub(super) const XLSX_PART: &str = "xl/workbook.xml";
pub(super) const XLSB_PART: &str = "xl/workbook.bin";
pub(super) const ODS_PART: &str = "META-INF/manifest.xml";
pub(super) const ODS_CONTENT: &str = "content.xml";

const SAVE_AS_XLSX: &str = "open it, and save it as xlsx without a password";

/// The cells of a row that are not empty, each with its column.
pub(super) type Row = Vec<(u32, Cell)>;

/// The reason why a workbook cannot be read, and the remedy.
#[derive(Debug)]
pub(super) struct WorkbookFault {
    what: String,
    hint: String,
}

impl WorkbookFault {
    pub(super) fn new(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { what: what.into(), hint: hint.into() }
    }
}

impl<E: std::error::Error> From<E> for WorkbookFault {
    fn from(error: E) -> Self {
        Self::new(format!("it cannot be read as a workbook: {error}"), SAVE_AS_XLSX)
    }
}

/// Reads a workbook's bytes, and runs `work` on them in a thread that may block.
pub(super) async fn with_bytes<T: Send + 'static>(
    store: &SnapshotStore,
    snapshot: &FileSnapshot,
    work: impl FnOnce(Bytes) -> Result<T, WorkbookFault> + Send + 'static,
) -> Result<T> {
    let done = if let Err(fault) = check_file(snapshot.bytes) {
        Err(fault)
    } else {
        let bytes = store.read_once(snapshot, 0..snapshot.bytes).await?;
        let done = tokio::task::spawn_blocking(move || work(bytes)).await;
        done.unwrap_or_else(|_| {
            Err(WorkbookFault::new("the workbook contradicts itself", "open it, and save it again"))
        })
    };
    done.map_err(|WorkbookFault { what, hint }| Error::BadData { object: snapshot.name.clone(), what, hint })
}

pub(super) struct Workbook(Sheets<Cursor<Bytes>>);

impl Workbook {
    /// Opens a workbook in the format that its bytes show. If `is_measured`, it is known to be within the limits.
    pub(super) fn open(bytes: Bytes, is_measured: bool) -> Result<Self, WorkbookFault> {
        if !super::has_magic(&bytes) {
            return Err(WorkbookFault::new(
                "it is no workbook",
                "if it is text under a workbook's name: read_csv('…')",
            ));
        }
        let file = Cursor::new(bytes.clone());
        if bytes.starts_with(COMPOUND_FILE) {
            let mut options = XlsOptions::default();
            options.max_cells = cells_max() as usize;
            return match Xls::new_with_options(file, options) {
                Ok(workbook) => Ok(Self(Sheets::Xls(workbook))),
                Err(_) if is_encrypted_package(&bytes) => {
                    Err(WorkbookFault::new("it is encrypted with a password", SAVE_AS_XLSX))
                }
                Err(error) => Err(error.into()),
            };
        }
        let mut zip = ZipArchive::new(file.clone())?;
        if !is_measured {
            check_parts(&mut zip)?;
        }
        Ok(Self(match (zip.index_for_name(XLSB_PART), zip.index_for_name(ODS_CONTENT)) {
            (Some(_), _) => Sheets::Xlsb(Xlsb::new(file)?),
            (_, Some(_)) => Sheets::Ods(Ods::new(file)?),
            _ => Sheets::Xlsx(Xlsx::new(file)?),
        }))
    }

    /// Returns the sheet of this name or number, or else the first visible one.
    pub(super) fn sheet(&self, wanted: Option<&str>) -> Result<String, WorkbookFault> {
        let sheets = || self.0.sheets_metadata().iter().filter(|sheet| sheet.typ == SheetType::WorkSheet);
        let found = match wanted {
            Some(name) => sheets()
                .find(|sheet| sheet.name.to_lowercase() == name.to_lowercase())
                .or_else(|| sheets().nth(name.parse::<usize>().ok()?.checked_sub(1)?)),
            None => sheets().find(|sheet| sheet.visible == SheetVisible::Visible).or_else(|| sheets().next()),
        };
        let missing =
            || WorkbookFault::new(format!("it has no sheet '{}'", wanted.unwrap_or_default()), self.sheets_hint());
        found.map(|sheet| sheet.name.clone()).ok_or_else(missing)
    }

    pub(super) fn sheets_hint(&self) -> String {
        format!("read_xlsx('…', sheet => '…') takes one of '{}'", self.0.sheet_names().join("', '"))
    }

    /// Calls `take` with each row that has a value within `range`, from the top, until it breaks.
    pub(super) fn rows(
        &mut self,
        sheet: &str,
        range: &CellRange,
        mut take: impl FnMut(u32, Row) -> ControlFlow<()>,
    ) -> Result<(), WorkbookFault> {
        let (mut at, mut row, mut row_bytes, mut checked) = (0, Row::new(), 0, Ok(()));
        let stopped = self.cells(sheet, |(its_row, column), data| {
            let is_wanted = range.rows.contains(&its_row) && range.columns.contains(&column);
            let Some(cell) = Cell::of(data).filter(|_| is_wanted) else { return ControlFlow::Continue(()) };
            if row.last().is_some_and(|(last, _)| (its_row, column) <= (at, *last)) {
                checked = Err(WorkbookFault::new("its cells are out of order", "open it, and save it again"));
                return ControlFlow::Break(());
            }
            if its_row != at && !row.is_empty() {
                take(at, std::mem::take(&mut row))?;
                row_bytes = 0;
            }
            (at, row_bytes) = (its_row, row_bytes + cell.bytes());
            row.push((column, cell));
            checked = check_row(row_bytes, column);
            if checked.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        if stopped.is_continue() && !row.is_empty() {
            let _ = take(at, row);
        }
        checked
    }

    fn cells(
        &mut self,
        sheet: &str,
        mut take: impl FnMut((u32, u32), Data) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, WorkbookFault> {
        match &mut self.0 {
            Sheets::Xlsx(workbook) => {
                let mut cells = workbook.worksheet_cells_reader(sheet)?;
                while let Some(cell) = cells.next_cell()? {
                    if take(cell.get_position(), cell.get_value().clone().into()).is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                }
            }
            Sheets::Xlsb(workbook) => {
                let mut cells = workbook.worksheet_cells_reader(sheet)?;
                while let Some(cell) = cells.next_cell()? {
                    if take(cell.get_position(), cell.get_value().clone().into()).is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                }
            }
            in_memory => {
                let cells = in_memory.worksheet_range(sheet)?;
                let (top, left) = cells.start().unwrap_or_default();
                let place = |row: usize, column: usize| (top + row as u32, left + column as u32);
                return Ok(cells
                    .used_cells()
                    .try_for_each(|(row, column, data)| take(place(row, column), data.clone())));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// Whether a compound file names the stream in which Excel keeps an encrypted xlsx or xlsb.
fn is_encrypted_package(bytes: &[u8]) -> bool {
    let name: Vec<u8> = "EncryptedPackage".encode_utf16().flat_map(u16::to_le_bytes).collect();
    memchr::memmem::find(bytes, &name).is_some()
}
