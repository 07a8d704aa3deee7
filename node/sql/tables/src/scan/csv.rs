//! Decodes CSV files into batches.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, StringViewArray, new_null_array};
use arrow::datatypes::{DataType, Schema, SchemaRef};
use arrow::error::ArrowError;
use shoal_arrow::batches::BATCH_ROWS;

use super::fault::BadRecord;
use super::rejects::{RejectCause, RejectWriter, WrittenRecords};
use super::{BatchDecoder, RecordScan, ScanFile, encoding_hint};
use crate::csv::values::{holds, widen_to_hold};
use crate::csv::{
    CsvDialect, ParsedColumn, QUOTE_HINT, RecordFit, RecordParser, STRAY_QUOTE, column, shorten_value, type_name,
};
use crate::spelling::{Reading, ScannedText};

/// A batch ends early once its fields have this many bytes.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// It also ends once it has this many fields, since even an empty one takes memory. A record may have no more.
const FIELDS_MAX: usize = 4 << 20;

/// Skipped rows are searched for in groups of this many, since each one that is found starts the search again.
const SCREENED_ROWS: usize = 256;

/// Decodes the CSV records of one file into the table's columns.
///
/// Columns are matched by name: a file may order them differently, and those that it lacks are null. If a value does
/// not fit an inferred type, the decoder reads on to find the types that the slice needs, and ends with a [`BadRecord`]
/// that lists them.
pub(crate) struct CsvDecode {
    dialect: CsvDialect,
    records: RecordParser,
    /// The file's columns. A file of blank lines has none.
    names: Vec<String>,
    columns: Vec<OutputColumn>,
    /// The columns whose values decide whether a row is skipped, whether or not the query reads them.
    screened: Vec<OutputColumn>,
    /// More such columns, which are decoded as text and converted later.
    screened_texts: Vec<(OutputColumn, Reading)>,
    /// Set if the skipped records are returned in place of the rows.
    rejects: Option<RejectWriter>,
    /// Set if those are listed.
    written: Option<WrittenRecords>,
    schema: SchemaRef,
    begins_file: bool,
    /// The bytes still to skip before the first row.
    skip: u64,
    /// Records decoded before those in `records`.
    before: u64,
    misfit: Option<BadRecord>,
}

/// An output column of the scan.
struct OutputColumn {
    name: String,
    /// The column's position in the file, if the file has it.
    at: Option<usize>,
    data_type: DataType,
    /// The query gave its type.
    is_told: bool,
    /// No value has been seen in it.
    is_unseen: bool,
}

impl CsvDecode {
    pub(crate) fn new(
        table: &Schema,
        scan: &RecordScan,
        file: &ScanFile,
        begins_file: bool,
        rejects: Option<RejectWriter>,
    ) -> Result<Self, ArrowError> {
        let schema = Arc::new(table.project(&scan.projection)?);
        let wanted = |field: &Arc<arrow::datatypes::Field>| OutputColumn {
            name: field.name().clone(),
            at: file.columns.iter().position(|column| column == field.name()),
            data_type: field.data_type().clone(),
            is_told: scan.told.contains(field.name()),
            is_unseen: scan.unseen.contains(field.name()),
        };
        let dialect = file.dialect.clone();
        let is_screened = |column: &OutputColumn| dialect.drops && column.is_told && !column.data_type.is_string();
        let with_reading = |text: &ScannedText| {
            let (reading, (_, field)) = (text.given_reading()?, table.fields().find(&text.path[0])?);
            Some((OutputColumn { data_type: reading.data_type.clone(), ..wanted(field) }, reading))
        };
        Ok(Self {
            screened_texts: scan.texts.iter().filter(|_| dialect.drops).filter_map(with_reading).collect(),
            screened: table.fields().iter().map(wanted).filter(is_screened).collect(),
            written: rejects.as_ref().filter(|it| it.lists_records()).map(|_| WrittenRecords::default()),
            rejects,
            records: RecordParser::new(&dialect),
            names: file.columns.clone(),
            columns: schema.fields().iter().map(wanted).collect(),
            schema,
            begins_file,
            skip: if begins_file { dialect.skipped_bytes } else { 0 },
            before: 0,
            misfit: None,
            dialect,
        })
    }

    /// Makes a batch of the records that are complete.
    fn flush(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let count = self.records.len();
        if count == 0 {
            return Ok(());
        }
        let (rows, skipped) = self.rows()?;
        if let Some(rejects) = &mut self.rejects {
            rejects.count_kept(rows.len());
            for (record, cause) in skipped {
                rejects.add(cause, || self.written.as_ref().map(|it| it.get(record)).unwrap_or_default());
            }
            rejects.flush(out)?;
            self.written.iter_mut().for_each(WrittenRecords::clear);
        } else if !self.columns.is_empty() {
            let texts = self.records.texts().map_err(|record| self.no_text(record))?;
            let mut columns: Vec<ArrayRef> = Vec::with_capacity(self.columns.len());
            let mut misfits = Vec::new();
            for one in &self.columns {
                let Some(at) = one.at else {
                    columns.push(new_null_array(&one.data_type, rows.len()));
                    continue;
                };
                let found = if one.is_unseen {
                    let value =
                        rows.iter().find(|row| !self.dialect.is_null(self.dialect.value(at, texts.field(**row, at))));
                    match value {
                        Some(row) => ParsedColumn::Misfit { row: *row },
                        None => column(&texts, &rows, at, &one.data_type, &self.dialect)?,
                    }
                } else {
                    column(&texts, &rows, at, &one.data_type, &self.dialect)?
                };
                match found {
                    ParsedColumn::Whole(values) => columns.push(values),
                    ParsedColumn::Misfit { row } => {
                        let fault = self.misfit(one, row, texts.field(row, at));
                        if one.is_told {
                            return Err(fault.into());
                        }
                        let known = if one.is_unseen { DataType::Null } else { one.data_type.clone() };
                        let (mut wider, mut text_fallback) = (known, None);
                        for row in &rows {
                            let text = self.dialect.value(at, texts.field(*row, at));
                            if wider == DataType::Utf8View {
                                break;
                            }
                            if self.dialect.is_null(text) || holds(&wider, text, &self.dialect.spelling) {
                                continue;
                            }
                            let was = type_name(&wider);
                            wider = widen_to_hold(&wider, text, &self.dialect.spelling);
                            if wider == DataType::Utf8View {
                                text_fallback =
                                    Some((self.before + *row as u64, one.name.clone(), shorten_value(text), was));
                            }
                        }
                        misfits.push((fault, one.name.clone(), wider, text_fallback));
                    }
                }
            }
            if misfits.is_empty() && self.misfit.is_none() {
                let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
                out.push(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?);
            }
            for (fault, name, wider, text_fallback) in misfits {
                let misfit = self.misfit.get_or_insert(fault);
                misfit.needs(name, wider);
                misfit.text_fallbacks.extend(
                    text_fallback
                        .filter(|(_, name, ..)| misfit.text_fallbacks.iter().all(|(_, known, ..)| known != name)),
                );
            }
        } else {
            let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
            out.push(RecordBatch::try_new_with_options(Arc::clone(&self.schema), Vec::new(), &options)?);
        }
        self.before += count as u64;
        self.records.clear();
        Ok(())
    }

    /// Returns the indexes of the records that become rows, and of those that are skipped.
    fn rows(&self) -> Result<(Vec<usize>, BTreeMap<usize, RejectCause>), ArrowError> {
        let (mut rows, mut skipped) = (Vec::with_capacity(self.records.len()), BTreeMap::new());
        for record in 0..self.records.len() {
            match self.records.fit(record, self.names.len(), self.dialect.pads) {
                RecordFit::Row => rows.push(record),
                RecordFit::Ragged if !self.dialect.drops => return Err(self.ragged(record).into()),
                RecordFit::Ragged => {
                    skipped.insert(record, RejectCause { column: None, what: self.other_width(record) });
                }
                // Nobody can tell how many rows it holds, so it is not skipped as one.
                RecordFit::StrayQuote => {
                    return Err(BadRecord::new(self.before + record as u64, STRAY_QUOTE, QUOTE_HINT).into());
                }
                RecordFit::Blank => {}
            }
        }
        if self.screened.is_empty() && self.screened_texts.is_empty() {
            return Ok((rows, skipped));
        }
        let texts = self.records.texts().map_err(|record| self.no_text(record))?;
        for (one, at) in self.screened.iter().filter_map(|one| Some((one, one.at?))) {
            for mut group in rows.chunks(SCREENED_ROWS) {
                while let ParsedColumn::Misfit { row } = column(&texts, group, at, &one.data_type, &self.dialect)? {
                    let what = self.misfit(one, row, texts.field(row, at)).what;
                    skipped.entry(row).or_insert(RejectCause { column: Some(one.name.clone()), what });
                    group = &group[group.partition_point(|it| *it <= row)..];
                }
            }
        }
        for (one, at, reading) in self.screened_texts.iter().filter_map(|(one, it)| Some((one, one.at?, it))) {
            let values = rows.iter().map(|row| self.dialect.value(at, texts.field(*row, at)));
            let values: StringViewArray = values.map(|it| Some(it).filter(|it| !self.dialect.is_null(it))).collect();
            for row in reading.read(&values).1.into_iter().map(|misfit| rows[misfit]) {
                let what = self.misfit(one, row, texts.field(row, at)).what;
                skipped.entry(row).or_insert(RejectCause { column: Some(one.name.clone()), what });
            }
        }
        rows.retain(|row| !skipped.contains_key(row));
        Ok((rows, skipped))
    }

    fn other_width(&self, record: usize) -> String {
        let fields = |count: usize| if count == 1 { "1 field".into() } else { format!("{count} fields") };
        format!("it has {}, and the file has {} columns", fields(self.records.width(record)), self.names.len())
    }

    fn ragged(&self, record: usize) -> BadRecord {
        let width = self.records.width(record);
        let hint = if width < self.names.len() {
            "fix that line, or have NULLs for what it lacks: read_csv('…', null_padding => true)".into()
        } else if (0..self.records.len()).all(|other| self.records.width(other) == width) {
            let added = (1..=width - self.names.len()).map(|at| format!("column_{at}"));
            let names = added.chain(self.names.iter().cloned()).map(|name| format!("'{}'", name.replace('\'', "''")));
            format!(
                "a value with a separator in it must be in quotes; if the header lacks names, give them all in their \
                 order: read_csv('…', names => [{}])",
                names.collect::<Vec<_>>().join(", ")
            )
        } else {
            "a value with a separator in it must be in quotes; fix that line, or list such lines with \
             read_csv('…', rejects => true), and then skip and count them with ignore_errors => true"
                .into()
        };
        BadRecord::new(self.before + record as u64, self.other_width(record), hint)
    }

    fn no_text(&self, record: usize) -> ArrowError {
        let value = self.records.fields(record).find(|field| std::str::from_utf8(field).is_err()).unwrap_or_default();
        let what = format!("'{}' is not UTF-8", shorten_value(&String::from_utf8_lossy(value)));
        let written = self.records.fields(record).collect::<Vec<_>>().join(&b' ');
        BadRecord::new(self.before + record as u64, what, encoding_hint("read_csv", &written)).into()
    }

    fn misfit(&self, wanted: &OutputColumn, row: usize, text: &str) -> BadRecord {
        let OutputColumn { name, data_type, .. } = wanted;
        let what = format!("'{}' in column '{name}' is no {}", shorten_value(text), type_name(data_type));
        let hint = format!("read the column as text: read_csv('…', types => {{'{name}': 'VARCHAR'}})");
        BadRecord::new(self.before + row as u64, what, hint)
    }
}

impl BatchDecoder for CsvDecode {
    fn push(&mut self, bytes: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let skipped = usize::try_from(self.skip).unwrap_or(usize::MAX).min(bytes.len());
        self.skip -= skipped as u64;
        let (above, bytes) = bytes.split_at(skipped);
        self.written.iter_mut().for_each(|written| written.skip(above));
        if self.names.is_empty() {
            return blank(bytes);
        }
        let mut rest = bytes;
        while !rest.is_empty() {
            let before = self.records.len();
            let taken = self.records.push(rest, if self.written.is_some() { before + 1 } else { BATCH_ROWS });
            if let Some(written) = &mut self.written {
                written.push(&rest[..taken], self.records.len(), self.dialect.comment);
            }
            rest = &rest[taken..];
            let is_wide = self.records.held_fields() > FIELDS_MAX;
            if self.records.len() >= BATCH_ROWS || self.records.bytes() > BATCH_BYTES_MAX || is_wide {
                self.flush(out)?;
            }
            if self.records.held_fields() > FIELDS_MAX {
                let what = format!("a record has more than {FIELDS_MAX} fields");
                return Err(BadRecord::new(self.before, what, "records end at newlines; mend that line").into());
            }
        }
        Ok(())
    }

    fn unfinished_bytes(&self) -> usize {
        self.records.unfinished_bytes()
    }

    fn is_open(&self) -> bool {
        self.records.is_open()
    }

    fn has_blank_lines(&self) -> bool {
        self.records.has_blank_lines()
    }

    fn push_blank_lines(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        while self.records.push_blank_lines(BATCH_ROWS) {
            self.flush(out)?;
        }
        Ok(())
    }

    fn finish(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.records.finish();
        self.written.iter_mut().for_each(|written| written.push(&[], self.records.len(), None));
        if self.is_open() && !self.records.is_empty() {
            // The rest of the input would become one value.
            let last = self.before + self.records.len() as u64 - 1;
            let what = if self.begins_file {
                "a value begins with a quote that is never closed"
            } else {
                // The previous chunk may have been cut inside quotes.
                "a quote is never closed, or a record is longer than a chunk"
            };
            return Err(BadRecord::new(last, what, QUOTE_HINT).into());
        }
        self.flush(out)?;
        match self.misfit.take() {
            Some(misfit) => Err(misfit.into()),
            None => self.rejects.as_mut().map_or(Ok(()), |rejects| rejects.finish(out)),
        }
    }
}

/// Fails if a file without columns has rows, which would otherwise be lost silently.
fn blank(bytes: &[u8]) -> Result<(), ArrowError> {
    if bytes.iter().all(|byte| matches!(byte, b'\r' | b'\n')) {
        return Ok(());
    }
    Err(ArrowError::CsvError("it begins with too many blank lines to tell its columns".into()))
}
