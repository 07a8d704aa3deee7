//! Writes rows as an Excel workbook of one sheet.
//!
//! A text is always a text cell, never a formula. A value that a cell would change is written as
//! text too: a number of more than 15 digits, NaN, a date outside Excel's calendar.

use std::io::Write;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Schema};
use arrow::error::ArrowError;
use rust_xlsxwriter::{ExcelDateTime, Format, Workbook, Worksheet, XlsxError};
use shoal_formats::write::{CellFormatter, NestedFormat};
use unicode_width::UnicodeWidthStr;

use super::WriteOptions;

/// Excel's limits for a sheet and a cell.
const ROWS_MAX: usize = 1 << 20;
const COLUMNS_MAX: usize = 1 << 14;
const CELL_CHARS_MAX: usize = 32_767;
const DIGITS_MAX: usize = 15;

/// The first day that all spreadsheets count alike: Excel takes 1900 for a leap year.
const FIRST_DAY: &str = "1900-03-01";

/// The bounds of a column's width, in characters.
const WIDTH_MIN: usize = 9;
const WIDTH_MAX: usize = 60;

/// Keeps one row in memory. The others wait in a temporary file.
pub(super) struct XlsxWriter {
    workbook: Workbook,
    columns: Vec<Column>,
    rows: u32,
}

struct Column {
    kind: CellKind,
    format: Format,
    width: usize,
}

#[derive(Clone, Copy)]
enum CellKind {
    Text,
    Boolean,
    /// An integer or a decimal.
    Exact,
    Float,
    /// A date, with or without a time.
    Date,
    Time,
}

impl XlsxWriter {
    pub(super) fn begin(schema: &Schema, options: &WriteOptions) -> Result<Self, ArrowError> {
        let fields = schema.fields();
        if fields.len() > COLUMNS_MAX {
            return Err(too_large(format!("there are {} columns, and a sheet has {COLUMNS_MAX}", fields.len())));
        }
        let mut workbook = Workbook::new();
        let sheet = workbook.add_worksheet_with_constant_memory().map_err(from_xlsx)?;
        if let Some(name) = &options.sheet {
            sheet.set_name(name).map_err(from_xlsx)?;
        }
        if !options.omits_header {
            let bold = Format::new().set_bold();
            for (field, at) in fields.iter().zip(0..) {
                sheet.write_string_with_format(0, at, field.name(), &bold).map_err(from_xlsx)?;
            }
            sheet.set_freeze_panes(1, 0).map_err(from_xlsx)?;
        }
        let columns = fields.iter().map(|field| Column::of(field.data_type(), field.name().width())).collect();
        Ok(Self { workbook, columns, rows: (!options.omits_header).into() })
    }

    pub(super) fn rows(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        if self.rows as usize + batch.num_rows() > ROWS_MAX {
            return Err(too_large(format!("there are more rows than the {ROWS_MAX} of a sheet")));
        }
        let sheet = self.workbook.worksheet_from_index(0).map_err(from_xlsx)?;
        let nested = NestedFormat::as_json();
        let mut values = CellFormatter::for_columns(batch, &nested)?;
        let mut text = String::new();
        for row in 0..batch.num_rows() {
            for ((cells, column), at) in values.iter_mut().zip(&mut self.columns).zip(0..) {
                text.clear();
                if !cells.write(row, &mut text)? {
                    continue;
                }
                column.write(sheet, self.rows, at, &text).map_err(|error| match error {
                    XlsxError::MaxStringLengthExceeded => too_large(format!(
                        "a text in column '{}' is longer than the {CELL_CHARS_MAX} characters of a cell",
                        batch.schema_ref().field(at.into()).name()
                    )),
                    error => from_xlsx(error),
                })?;
            }
            self.rows += 1;
        }
        Ok(())
    }

    pub(super) fn finish(mut self, out: &mut (impl Write + Send)) -> Result<(), ArrowError> {
        let sheet = self.workbook.worksheet_from_index(0).map_err(from_xlsx)?;
        // A date in too narrow a column is shown as ###.
        for (column, at) in self.columns.iter().zip(0..) {
            sheet.set_column_width(at, (column.width + 2).clamp(WIDTH_MIN, WIDTH_MAX) as f64).map_err(from_xlsx)?;
        }
        self.workbook.save_to_writer(out).map_err(from_xlsx)
    }
}

impl Column {
    fn of(data_type: &DataType, width: usize) -> Self {
        let (kind, pattern) = match data_type {
            DataType::Dictionary(_, values) => return Self::of(values, width),
            DataType::Boolean => (CellKind::Boolean, "General".into()),
            DataType::Date32 | DataType::Date64 => (CellKind::Date, "yyyy-mm-dd".into()),
            // A cell has no time zone: it gets the time that the other formats show.
            DataType::Timestamp(..) => (CellKind::Date, "yyyy-mm-dd hh:mm:ss".into()),
            DataType::Time32(_) | DataType::Time64(_) => (CellKind::Time, "hh:mm:ss".into()),
            DataType::Decimal32(_, scale @ 1..)
            | DataType::Decimal64(_, scale @ 1..)
            | DataType::Decimal128(_, scale @ 1..)
            | DataType::Decimal256(_, scale @ 1..) => {
                (CellKind::Exact, format!("0.{}", "0".repeat(DIGITS_MAX.min(scale.unsigned_abs().into()))))
            }
            _ if data_type.is_floating() => (CellKind::Float, "General".into()),
            _ if data_type.is_numeric() => (CellKind::Exact, "0".into()),
            _ => (CellKind::Text, "@".to_owned()),
        };
        Self { kind, format: Format::new().set_num_format(pattern), width }
    }

    /// Writes the value that the other formats write as `text`.
    fn write(&mut self, sheet: &mut Worksheet, row: u32, at: u16, text: &str) -> Result<(), XlsxError> {
        self.width = self.width.max(text.width());
        let number = match self.kind {
            CellKind::Text => return sheet.write_string_with_format(row, at, text, &self.format).map(drop),
            CellKind::Boolean => return sheet.write_boolean(row, at, text == "true").map(drop),
            CellKind::Exact => text.parse().ok().filter(|_| significant_digits(text) <= DIGITS_MAX),
            CellKind::Float => text.parse().ok().filter(|number: &f64| number.is_finite()),
            CellKind::Date => days(text),
            CellKind::Time => day_fraction(text),
        };
        match number {
            Some(number) => sheet.write_number_with_format(row, at, number, &self.format).map(drop),
            None => sheet.write_string(row, at, text).map(drop),
        }
    }
}

/// Counts the digits of a number, without zeros at its start and at the end of its fraction.
fn significant_digits(number: &str) -> usize {
    let number = if number.contains('.') { number.trim_end_matches('0') } else { number };
    number.bytes().filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0').count()
}

/// Converts `2026-01-31` or `2026-01-31T08:30:00` to Excel's count of days.
fn days(text: &str) -> Option<f64> {
    let (day, time) = text.split_once('T').unwrap_or((text, "00:00:00"));
    // A year beyond 9999 or before 0 begins with a sign, and so sorts first.
    if day < FIRST_DAY {
        return None;
    }
    let day =
        ExcelDateTime::from_ymd(day.get(..4)?.parse().ok()?, day.get(5..7)?.parse().ok()?, day.get(8..)?.parse().ok()?);
    Some(day.ok()?.to_excel() + day_fraction(time)?)
}

/// Converts `08:30:00.5` to a part of a day. A zone behind it is ignored.
fn day_fraction(time: &str) -> Option<f64> {
    let time = time.split(['Z', '+', '-']).next()?;
    let seconds = time.split(':').try_fold(0.0, |sum, part| Some(sum * 60.0 + part.parse::<f64>().ok()?))?;
    // Excel rounds to milliseconds, which must not make it the next day.
    Some(f64::min(seconds, 86_399.999) / 86_400.0)
}

fn too_large(what: String) -> ArrowError {
    ArrowError::MemoryError(what)
}

fn from_xlsx(error: XlsxError) -> ArrowError {
    match error {
        XlsxError::IoError(error) => error.into(),
        error => ArrowError::ExternalError(error.to_string().into()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, NullArray, StringArray};

    use super::*;

    #[test]
    fn dates_are_counted_as_in_excel_or_stay_text() {
        assert_eq!(days("1970-01-01"), Some(25_569.0));
        assert_eq!(days("1970-01-01T06:00:00+02:00"), Some(25_569.25));
        assert_eq!(days("9999-12-31T23:59:59.999999").map(f64::floor), Some(2_958_465.0));
        assert_eq!([days("1899-12-31"), days("+10000-01-01"), days("-0001-01-01")], [None; 3]);
    }

    #[test]
    fn zeros_count_where_they_are_digits_of_a_whole_number() {
        assert_eq!(["-0.00120", "1200", "12.000", "1000000000000000"].map(significant_digits), [2, 4, 2, 16]);
    }

    #[test]
    fn what_a_sheet_cannot_hold_is_refused() {
        let refusal = |column: ArrayRef| {
            let batch = RecordBatch::try_from_iter([("c", column)]).unwrap();
            let mut writer = XlsxWriter::begin(&batch.schema(), &WriteOptions::default()).unwrap();
            writer.rows(&batch).unwrap_err().to_string()
        };
        assert!(refusal(Arc::new(NullArray::new(ROWS_MAX))).contains("1048576"));
        assert!(refusal(Arc::new(StringArray::from(vec!["x".repeat(CELL_CHARS_MAX + 1)]))).contains("column 'c'"));
    }
}
