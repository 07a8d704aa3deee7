//! Finds the table in a sheet: its header, its columns and their types.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use arrow::datatypes::{DataType, Field, Schema};
use shoal_types::Result;

use super::cell::Cell;
use super::limits::check_top_rows;
use super::sheet::{Row, Workbook, WorkbookFault, with_bytes};
use super::title::{TOP_ROWS, reject_title};
use super::{CellRange, SheetRegion};
use crate::csv::values::DecimalMark;
use crate::csv::{CsvOptions, shorten_value, type_name};
use crate::snapshot::{FileSnapshot, SnapshotStore};
use crate::spelling::TextEvidence;
use crate::table::{ReadOptions, TextFallback, unique_names, widen};

/// What a pass over a sheet has found.
pub(crate) struct SheetSummary {
    pub region: SheetRegion,
    pub schema: Schema,
    pub rows: usize,
    pub texts: Vec<(String, TextEvidence)>,
    pub text_fallbacks: Vec<TextFallback>,
}

/// What the cells of one column have shown so far.
struct ColumnSummary {
    data_type: DataType,
    /// The row and the value of the first text.
    first_text: Option<(u32, String)>,
    /// The type of the first value that is no text.
    first_type: Option<DataType>,
    has_only_years: bool,
    spelling: TextEvidence,
}

pub(crate) async fn summarize(
    store: &SnapshotStore,
    snapshot: &FileSnapshot,
    told: &ReadOptions,
) -> Result<SheetSummary> {
    let (told, key) = (told.clone(), snapshot.key.clone());
    with_bytes(store, snapshot, move |bytes| summarize_sheet(Workbook::open(bytes, false)?, &told, &key)).await
}

fn summarize_sheet(mut workbook: Workbook, told: &ReadOptions, key: &str) -> Result<SheetSummary, WorkbookFault> {
    let (sheet, csv) = (workbook.sheet(told.sheet.as_deref())?, &told.csv);
    let mut cells = told.range.clone().unwrap_or(CellRange::ALL);
    let (mut columns, mut top, mut top_bytes, mut rows) = (BTreeMap::new(), Vec::new(), 0, 0);
    workbook.rows(&sheet, &cells, |at, row| {
        // The first row waits until the others tell whether it is the header.
        if rows > 0 {
            see(&mut columns, at, &row, csv);
        }
        if rows < TOP_ROWS {
            top_bytes += row.iter().map(|(_, cell)| cell.bytes()).sum::<u64>();
            top.push((at, row));
        }
        rows += 1;
        if check_top_rows(top_bytes).is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    check_top_rows(top_bytes)?;
    let Some((first_at, first)) = top.first() else {
        let what = if told.range.is_some() { "has no values in that range" } else { "is empty" };
        return Err(WorkbookFault::new(format!("sheet '{sheet}' {what}"), workbook.sheets_hint()));
    };
    if csv.header.is_none() && told.range.is_none() {
        reject_title(&top)?;
    }
    let has_header = csv.header.unwrap_or_else(|| !is_data(first, &columns));
    if has_header {
        cells.rows = first_at.saturating_add(1)..=*cells.rows.end();
        rows -= 1;
        for (column, _) in first {
            columns.entry(*column).or_insert_with(|| ColumnSummary::new(csv));
        }
    } else {
        see(&mut columns, *first_at, first, csv);
    }
    let header: BTreeMap<u32, &Cell> = first.iter().filter(|_| has_header).map(|(at, cell)| (*at, cell)).collect();
    let name = |at: &u32| header.get(at).map(|cell| cell.to_string().trim().to_owned()).unwrap_or_default();
    let names = unique_names(&columns.keys().map(name).collect::<Vec<_>>());
    let places = names.iter().cloned().zip(columns.keys().copied()).collect();
    let (mut fields, mut texts, mut text_fallbacks) = (Vec::new(), Vec::new(), Vec::new());
    for (name, column) in names.into_iter().zip(columns.into_values()) {
        fields.push(Field::new(&name, if csv.is_all_text { DataType::Utf8View } else { column.data_type }, true));
        texts.push((name.clone(), column.spelling));
        if let Some((row, value)) = column.first_text {
            let was = type_name(&column.first_type.unwrap_or(DataType::Float64));
            let line = row as usize + 1;
            text_fallbacks.push(TextFallback { file: key.to_owned(), column: name, value, was, from: 0, line });
        }
    }
    let region = SheetRegion { sheet, cells, columns: places, nulls: csv.nulls.clone(), shows_errors: csv.is_all_text };
    Ok(SheetSummary { region, schema: Schema::new(fields), rows, texts, text_fallbacks })
}

fn see(columns: &mut BTreeMap<u32, ColumnSummary>, at: u32, row: &Row, told: &CsvOptions) {
    for (column, cell) in row {
        let column = columns.entry(*column).or_insert_with(|| ColumnSummary::new(told));
        match cell {
            Cell::Text(text) if told.nulls.contains(text) => continue,
            Cell::Error(_) => continue,
            Cell::Text(text) => {
                column.first_text.get_or_insert_with(|| (at, shorten_value(text)));
                column.spelling.see(text);
            }
            other => {
                column.first_type.get_or_insert_with(|| other.data_type());
                // A cell's number becomes text with a decimal point.
                column.spelling.see_type(&other.data_type(), 1, Some(DecimalMark::Point));
            }
        }
        column.has_only_years &= cell.is_year();
        column.data_type = widen(&column.data_type, &cell.data_type(), true).unwrap_or(DataType::Utf8View);
    }
}

impl ColumnSummary {
    fn new(told: &CsvOptions) -> Self {
        let spelling = TextEvidence::new(told, told.decimal);
        Self { data_type: DataType::Null, first_text: None, first_type: None, has_only_years: true, spelling }
    }
}

/// Whether the first row is data: it has a value like those below it, and no text above values of another type.
fn is_data(first: &Row, columns: &BTreeMap<u32, ColumnSummary>) -> bool {
    let mut has_value = false;
    for (at, cell) in first {
        let Some(below) = columns.get(at).filter(|below| below.data_type != DataType::Null) else { continue };
        let fits = widen(&below.data_type, &cell.data_type(), false).is_some();
        match cell {
            Cell::Error(_) => {}
            _ if !fits && below.data_type != DataType::Utf8View => return false,
            Cell::Text(text) => has_value |= below.spelling.is_like_others(text),
            // `region, 2025, 2026` is a header.
            _ => has_value |= fits && (!cell.is_year() || below.has_only_years),
        }
    }
    has_value
}
