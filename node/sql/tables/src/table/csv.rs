//! Infers the schema of CSV files: names from headers, types from samples.

use arrow::datatypes::{DataType, Field, Schema};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_types::{Error, Result};

use super::TextFallback;
use super::column_names::unique_names;
use super::csv_parts::FileHeader;
use super::records::{SampledFile, bad};
use super::text_fallback::TEXT_FALLBACKS_MAX;
use super::types::merge;
use crate::csv::values::{float, holds, integer, widen_to_hold};
use crate::csv::{
    ColumnRef, CsvDialect, CsvOptions, RecordParser, SniffedHeader, ValueFormats, line_of, shorten_value, sql_type,
    type_name,
};
use crate::scan::encoding_hint;
use crate::snapshot::FileSnapshot;
use crate::spelling::TextEvidence;

/// Sniffs a file's dialect and column names from its first records.
pub(super) fn begin(
    opened: &mut SampledFile,
    snapshot: &FileSnapshot,
    text: &[u8],
    separator: u8,
    told: &CsvOptions,
) -> Result<()> {
    let head =
        SniffedHeader::of(text, separator, told).map_err(|complaint| bad(snapshot, complaint.what, &complaint.hint))?;
    if let Some(name) = head.names.iter().find(|name| name.contains('\u{fffd}'))
        && std::str::from_utf8(text).is_err()
    {
        return Err(bad(snapshot, format!("the name '{name}' is not UTF-8"), &encoding_hint("read_csv", text)));
    }
    opened.doubt = head.doubt.map(|doubt| bad(snapshot, doubt.what, &doubt.hint));
    opened.header = head.has_header.then(|| FileHeader { names: head.names.clone(), is_presumed: head.is_presumed });
    let mut names = head.names;
    if !names.is_empty() {
        if told.names.len() > names.len() {
            return Err(bad(
                snapshot,
                format!("{} names were given for its {} columns", told.names.len(), names.len()),
                "leave some out; the separator may also be another: read_csv('…', delim => ';')",
            ));
        }
        names.iter_mut().zip(&told.names).for_each(|(name, told)| name.clone_from(told));
    }
    opened.has_header = head.has_header || !told.names.is_empty();
    opened.columns = unique_names(&names);
    opened.dialect = head.dialect;
    let keeps_empty = |at: &usize| told.empty_text_columns.contains(&opened.columns[*at]);
    opened.dialect.empty_text_columns = (0..opened.columns.len()).filter(keeps_empty).collect();
    Ok(())
}

/// Widens a file's column types to hold a sample. The sample has no header, and starts `lines` lines after byte `from`.
pub(super) fn sample(
    opened: &mut SampledFile,
    snapshot: &FileSnapshot,
    text: &[u8],
    (from, lines): (u64, usize),
    told: &CsvOptions,
) -> Result<()> {
    let guessed = if told.is_all_text { DataType::Utf8View } else { DataType::Null };
    let dialect = &opened.dialect;
    let column = |_| ColumnGuess { data_type: guessed.clone(), text_at: None, evidence: None };
    let mut columns: Vec<ColumnGuess> = opened.columns.iter().map(column).collect();
    let (mut records, mut rest, mut before) = (RecordParser::new(dialect), text, 0);
    while !rest.is_empty() {
        let taken = records.push(rest, BATCH_ROWS);
        rest = &rest[taken..];
        if rest.is_empty() {
            records.finish();
        }
        opened.sampled_rows += records.len();
        let earlier_types: Vec<DataType> = columns.iter().map(|column| column.data_type.clone()).collect();
        for record in 0..records.len() {
            for (at, ((column, field), name)) in
                columns.iter_mut().zip(records.fields(record)).zip(&opened.columns).enumerate()
            {
                // The scan reports invalid UTF-8, with its line.
                let Ok(field) = std::str::from_utf8(field) else { continue };
                let field = dialect.value(at, field);
                if dialect.is_null(field) {
                    continue;
                }
                let fallback = column.take(before + record as u64, field, &dialect.spelling);
                let Some((first, value, was)) = fallback else { continue };
                if opened.text_fallbacks.len() < TEXT_FALLBACKS_MAX {
                    let line = lines + line_of(dialect, text, false, first).unwrap_or(1);
                    let (file, column) = (snapshot.key.clone(), name.clone());
                    opened.text_fallbacks.push(TextFallback { file, column, value, was, from, line });
                }
            }
        }
        // A column may have become text at any record, so its values are looked at again.
        for (at, column) in
            columns.iter_mut().enumerate().filter(|(_, it)| it.data_type.is_string() && !told.is_all_text)
        {
            let evidence = column.evidence.get_or_insert_with(|| {
                let mut evidence = new_evidence(dialect, told);
                evidence.see_type(&earlier_types[at], before as usize, None);
                evidence
            });
            for record in 0..records.len() {
                if evidence.has_given_up() {
                    break;
                }
                let field =
                    (at < records.width(record)).then(|| std::str::from_utf8(records.field(record, at)).ok()).flatten();
                let value = field.map(|field| dialect.value(at, field)).filter(|value| !dialect.is_null(value));
                value.into_iter().for_each(|value| evidence.see(value));
            }
        }
        before += records.len() as u64;
        records.clear();
    }
    // In a column of text only, the first value explains why it cannot be summed.
    for (name, column) in opened.columns.iter().zip(&mut columns) {
        if let Some((first, value)) = column.text_at.take()
            && opened.text_fallbacks.len() < TEXT_FALLBACKS_MAX
        {
            let line = lines + line_of(dialect, text, false, first).unwrap_or(1);
            let (file, column) = (snapshot.key.clone(), name.clone());
            opened.text_fallbacks.push(TextFallback { file, column, value, was: "DOUBLE".into(), from, line });
        }
    }
    let field = |(name, column): (&String, &ColumnGuess)| Field::new(name, column.data_type.clone(), true);
    let schema = Schema::new(opened.columns.iter().zip(&columns).map(field).collect::<Vec<_>>());
    for (name, column) in opened.columns.iter().zip(columns) {
        let Some(found) = column.evidence else { continue };
        opened.texts.entry(vec![name.clone()]).or_insert_with(|| new_evidence(dialect, told)).merge(found);
    }
    opened.schema = merge([(snapshot.name.as_str(), &opened.schema), (snapshot.name.as_str(), &schema)], true)?;
    Ok(())
}

/// Begins the evidence for a text column of a file.
pub(super) fn new_evidence(dialect: &CsvDialect, told: &CsvOptions) -> TextEvidence {
    let mut evidence = TextEvidence::new(told, told.decimal.or(dialect.evident_decimal()));
    evidence.delimiter = dialect.delimiter;
    evidence
}

/// The type inferred for a column so far.
struct ColumnGuess {
    data_type: DataType,
    /// The first value and its record, if that value was text. Numbers may follow it.
    text_at: Option<(u64, String)>,
    /// Set once the column is text.
    evidence: Option<TextEvidence>,
}

impl ColumnGuess {
    /// Widens the type to hold a value. Once the column is known to mix text with numbers or times, returns the first
    /// text's record, that text, and the type of the other values.
    fn take(&mut self, record: u64, text: &str, spelling: &ValueFormats) -> Option<(u64, String, String)> {
        if self.data_type == DataType::Utf8View {
            let is_number = integer(text).is_some() || float(text, spelling.decimal).is_some();
            let (at, value) = if is_number { self.text_at.take()? } else { return None };
            return Some((at, value, type_name(&widen_to_hold(&DataType::Null, text, spelling))));
        }
        if holds(&self.data_type, text, spelling) {
            return None;
        }
        let wider = widen_to_hold(&self.data_type, text, spelling);
        let was = std::mem::replace(&mut self.data_type, wider);
        match (&self.data_type, was) {
            (DataType::Utf8View, DataType::Null) => {
                self.text_at = Some((record, shorten_value(text)));
                None
            }
            (DataType::Utf8View, was) => Some((record, shorten_value(text), type_name(&was))),
            _ => None,
        }
    }
}

/// Gives files without a header the column names of a file that has one. This suits the parts of a split file.
pub(super) fn share_header(opened: &mut [SampledFile]) {
    let Some(named) = opened.iter().find(|file| file.has_header && !file.columns.is_empty()) else { return };
    let names = named.columns.clone();
    for file in opened.iter_mut().filter(|file| !file.has_header && file.columns.len() == names.len()) {
        let fields = file.schema.fields().iter().zip(&names);
        file.schema = Schema::new(
            fields.map(|(field, name)| Field::new(name, field.data_type().clone(), true)).collect::<Vec<_>>(),
        );
        let mut texts = std::mem::take(&mut file.texts);
        let renamed =
            |(old, new): (&String, &String)| Some((vec![new.clone()], texts.remove(std::slice::from_ref(old))?));
        file.texts = file.columns.iter().zip(&names).filter_map(renamed).collect();
        file.columns.clone_from(&names);
    }
}

/// Applies the types that the query gives. Returns the schema and the names of those columns.
pub(super) fn apply_given_types(schema: Schema, told: &CsvOptions) -> Result<(Schema, Vec<String>)> {
    let mut fields: Vec<_> = schema.fields().iter().cloned().collect();
    let mut columns = Vec::with_capacity(told.types.len());
    for (column, name) in &told.types {
        let (at, called) = match column {
            ColumnRef::At(at) => ((*at < fields.len()).then_some(*at), (at + 1).to_string()),
            ColumnRef::Named(name) => {
                let exact = fields.iter().position(|field| field.name() == name);
                let alike = || fields.iter().position(|field| field.name().eq_ignore_ascii_case(name));
                (exact.or_else(alike), format!("'{name}'"))
            }
        };
        let Some(at) = at else {
            let names: Vec<&str> = fields.iter().map(|field| field.name().as_str()).collect();
            return Err(Error::invalid(
                format!("a type is given for column {called}, which is not there"),
                format!("the columns are {}", names.join(", ")),
            ));
        };
        fields[at] = Field::new(fields[at].name(), sql_type(name)?, true).into();
        columns.push(fields[at].name().clone());
    }
    Ok((Schema::new(fields), columns))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_columns_are_made_unique() {
        for (names, wanted) in [
            (["a", "", "a", "b", "a"], ["a", "column_2", "a_2", "b", "a_3"]),
            (["a", "a", "a_2", "column_4", ""], ["a", "a_3", "a_2", "column_4", "column_5"]),
            (["column_2", "", "x", "x", "x_2"], ["column_2", "column_2_2", "x", "x_3", "x_2"]),
        ] {
            assert_eq!(unique_names(&names.map(String::from)), wanted);
        }
    }
}
