//! Rewrites the dates and numbers of a file, such as `15/01/2026` and `1.250,40`, as a query would read them.

use std::collections::HashMap;

use arrow::datatypes::{DataType, Field};
use shoal_formats::spelling::date::WrittenDate;
use shoal_formats::spelling::{Spelling, number};

use super::values::{RowFaults, ValueText, misfit};
use crate::csv::CsvOptions;
use crate::csv::values::{DecimalMark, float, may_be_thousands};
use crate::spelling::{Reading, TextEvidence};

const DOUBT: &str = "the file does not tell whether the point stands between thousands; write 1234, or 1.2340";

/// What a file has shown of its spellings so far.
pub(super) struct FileSpellings {
    decimal: Option<DecimalMark>,
    columns: HashMap<String, TextEvidence>,
}

impl FileSpellings {
    /// `decimal` is the file's mark, if that is known.
    pub(super) fn new(decimal: Option<DecimalMark>) -> Self {
        Self { decimal, columns: HashMap::new() }
    }

    /// Brings a column's texts into standard spelling, if exactly one spelling fits them. Others stay, and are refused.
    pub(super) fn standardize(&mut self, texts: &mut [ValueText<'_>], field: &Field, faults: &mut RowFaults) {
        let (to, has_points) = (field.data_type(), matches!(self.decimal, None | Some(DecimalMark::Point)));
        let is_doubtful = |text: &str| to.is_numeric() && may_be_thousands(text, '.');
        let is_standard = |text: &str| match to {
            DataType::Date32 | DataType::Timestamp(..) => is_iso_date(text) || is_plain_number(text),
            _ => !to.is_numeric() || is_plain_number(text) && (has_points || !is_doubtful(text)),
        };
        if texts.iter().flatten().all(|text| is_standard(text)) {
            return;
        }
        let new = || TextEvidence::new(&CsvOptions::default(), self.decimal);
        let evidence = self.columns.entry(field.name().clone()).or_insert_with(new);
        texts.iter().flatten().for_each(|text| evidence.see(text));
        let column = evidence.local_reading().filter(|reading| reading.data_type.is_numeric() == to.is_numeric());
        // One odd value must not make a thousand of the 1.250 that a program wrote.
        let is_changed = |column: &Reading, text: &str| {
            has_points && is_doubtful(text) && standard_text(column, text).is_some_and(|standard| standard != text)
        };
        let column = column.filter(|column| !texts.iter().flatten().any(|text| is_changed(column, text)));
        for (row, text) in texts.iter_mut().enumerate().filter_map(|(row, text)| Some((row, text.as_mut()?))) {
            if let Some(standard) = column.as_ref().and_then(|column| standard_text(column, text)) {
                *text = standard.into();
            } else if !has_points && is_doubtful(text) {
                faults.entry(row).or_insert_with(|| misfit(text, field, DOUBT));
            } else if !has_points && to.is_numeric() && float(text, DecimalMark::CommaUnlessThousands).is_some() {
                *text = text.replace(',', ".").into();
            }
        }
    }
}

fn standard_text(reading: &Reading, text: &str) -> Option<String> {
    if reading.data_type.is_numeric() {
        return number::standardize(text.trim(), reading.spelling.unwrap_or(Spelling::DecimalPoint));
    }
    let date = WrittenDate::parse(text).filter(|date| !date.has_more && date.offset.is_none())?;
    let time = date.read(reading.spelling.unwrap_or(Spelling::YearFirst))?;
    Some(if date.time.is_some() { time.to_string() } else { time.date().to_string() })
}

fn is_iso_date(text: &str) -> bool {
    let [_, _, _, _, b'-', _, _, b'-', _, _, time @ ..] = text.as_bytes() else { return false };
    matches!(time, [] | [_, _, _, b':', _, _, b':', ..]) && !text.ends_with(['M', 'm'])
}

fn is_plain_number(text: &str) -> bool {
    let mut marks = text.strip_prefix('-').unwrap_or(text).bytes().filter(|byte| !byte.is_ascii_digit());
    marks.next().is_none_or(|mark| mark == b'.') && marks.next().is_none()
}
