//! Decodes JSON files into batches.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use shoal_arrow::allowance;
use shoal_arrow::batches::{BATCH_ROWS, DECODED_BYTES_TARGET, RECORD_BYTES_MAX};

use super::fault::BadRecord;
use super::rejects::{RejectCause, RejectWriter};
use super::{BatchDecoder, RecordScan, ScanFile};
use crate::csv::type_name;
use crate::json::{
    InferredType, JsonParser, JsonReadError, MemberColumns, NewMembers, ObjectFinder, line_end, may_be_cut,
};

/// A batch ends early once its objects have this many bytes.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// An error shows at most this many characters of a value.
const VALUE_CHARS_MAX: usize = 60;

/// Decodes JSON objects into rows. Absent members are null, and unwanted members are skipped.
///
/// If a value does not fit an inferred type, or a wanted member has no column, the decoder reads on to find the columns
/// and types that the slice needs. It ends with a [`BadRecord`] that lists them.
pub(crate) struct JsonDecode {
    objects: ObjectFinder,
    members: MemberColumns,
    schema: SchemaRef,
    /// The columns whose types the query gave. `unseen` lists those in which no value has been seen.
    told: Vec<String>,
    unseen: Vec<String>,
    new_members: NewMembers,
    /// Drops lines that are not JSON, and objects that do not fit.
    drops: bool,
    /// The decoded columns that are returned. With `drops` all are decoded, so that every query skips the same rows.
    returned: Vec<usize>,
    /// Set if the skipped records are returned in place of the rows.
    rejects: Option<RejectWriter>,
    /// An offset in the text that is being read, and the number of lines of that text before it.
    counted: (usize, u64),
    /// Rows that are not in a batch yet, and their bytes.
    rows: usize,
    bytes: usize,
    /// The room that they take in columns, without their texts.
    decoded_bytes: u64,
    /// The bytes of the incomplete object. It is parsed again only when it has `wanted` bytes, so at most a few times.
    rest: Vec<u8>,
    wanted: usize,
    /// Lines that have been read.
    lines: u64,
    misfit: Option<BadRecord>,
}

impl JsonDecode {
    pub(crate) fn new(
        table: &Schema,
        scan: &RecordScan,
        file: &ScanFile,
        rejects: Option<RejectWriter>,
    ) -> Result<Self, ArrowError> {
        let drops = file.dialect.drops;
        let (decoded, returned): (Vec<usize>, Vec<usize>) = match drops {
            true => ((0..table.fields().len() - file.path_values.len()).collect(), scan.projection.clone()),
            false => (scan.projection.clone(), (0..scan.projection.len()).collect()),
        };
        let schema = Arc::new(table.project(&decoded)?);
        let unseen = scan.unseen.clone();
        Ok(Self {
            objects: ObjectFinder::default(),
            members: member_columns(&schema, &scan.new_members, &unseen, drops),
            schema,
            told: scan.told.clone(),
            unseen,
            new_members: scan.new_members.clone(),
            drops,
            returned,
            rejects,
            counted: (0, 0),
            rows: 0,
            bytes: 0,
            decoded_bytes: 0,
            rest: Vec::new(),
            wanted: 0,
            lines: 0,
            misfit: None,
        })
    }

    /// Decodes the complete objects in `text`. Returns the number of bytes consumed.
    fn read(&mut self, text: &[u8], is_last: bool, out: &mut Vec<RecordBatch>) -> Result<usize, ArrowError> {
        let valid =
            str::from_utf8(text).or_else(|error| str::from_utf8(&text[..error.valid_up_to()])).unwrap_or_default();
        // Columns grow by doubling.
        let (row_bytes, item_bytes_max) = (self.members.row_bytes(), allowance::file_bytes(u64::MAX) / 2);
        let mut at = 0;
        self.counted = (0, 0);
        loop {
            let start = match self.objects.next(text, at) {
                Ok(Some(start)) => start,
                Ok(None) => break,
                Err(read_error) => match self.skip_bad_line(text, at, is_last, read_error)? {
                    Some(behind) => {
                        at = behind;
                        continue;
                    }
                    None => return Ok(self.keep(text, at)),
                },
            };
            let mut row = JsonParser::with_valid(&text[start..], valid.get(start..).unwrap_or_default());
            row.limit_items(item_bytes_max);
            let Err(read_error) = self.members.push(&mut row, self.rows) else {
                at = start + row.at();
                (self.rows, self.bytes) = (self.rows + 1, self.bytes + row.at());
                self.decoded_bytes += row_bytes + row.item_bytes();
                if self.rows == BATCH_ROWS || self.bytes > BATCH_BYTES_MAX || self.decoded_bytes > DECODED_BYTES_TARGET
                {
                    self.flush(out)?;
                }
                continue;
            };
            if row.item_bytes() > item_bytes_max {
                let what = format!("the arrays of an object take more than {} MiB", item_bytes_max >> 20);
                let hint = allowance::hint("write their items as objects of their own, one on each line", u64::MAX);
                return Err(BadRecord::new(self.lines + newlines(&text[..start]), what, hint).into());
            }
            self.members.truncate(self.rows);
            let read_error = match read_error.offset_by(start) {
                JsonReadError::Misfit { value, column, .. }
                    if self.drops && self.told.contains(self.schema.field(column).name()) =>
                {
                    let mut object = JsonParser::new(&text[start..]);
                    match object.skip() {
                        Ok(()) => {
                            at = start + object.at();
                            let field = self.schema.field(column);
                            let cause = RejectCause { column: Some(field.name().clone()), what: misfit(&value, field) };
                            self.reject(text, start..at, cause);
                            continue;
                        }
                        Err(read_error) => read_error.offset_by(start),
                    }
                }
                JsonReadError::Misfit { value, column, at: place } => match self.widen(text, &value, column, place)? {
                    Ok(()) => {
                        self.objects.again();
                        at = start;
                        continue;
                    }
                    Err(read_error) => read_error,
                },
                syntax @ JsonReadError::Syntax { .. } => syntax,
            };
            self.objects.again();
            if is_last || !may_be_cut(&read_error, text.len()) {
                match self.skip_bad_line(text, start, is_last, read_error)? {
                    Some(behind) => {
                        at = behind;
                        continue;
                    }
                    None => return Ok(self.keep(text, start)),
                }
            }
            return Ok(self.keep(text, start));
        }
        self.lines += newlines(text);
        Ok(text.len())
    }

    /// Leaves the text from `from` on until more input arrives.
    fn keep(&mut self, text: &[u8], from: usize) -> usize {
        self.lines += newlines(&text[..from]);
        from
    }

    /// Skips a line that is not JSON, or fails unless `drops` is set. Returns where to continue, or `None` if the line
    /// is incomplete.
    fn skip_bad_line(
        &mut self,
        text: &[u8],
        at: usize,
        is_last: bool,
        read_error: JsonReadError,
    ) -> Result<Option<usize>, ArrowError> {
        if !self.drops || !self.objects.pass_line() {
            return Err(self.fault(text, read_error));
        }
        let begin = at + text[at..].iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        let end = line_end(text, begin).or(is_last.then_some(text.len()));
        if let Some(end) = end {
            self.reject(text, begin..end, RejectCause { column: None, what: describe(read_error).0 });
        }
        Ok(end)
    }

    fn reject(&mut self, text: &[u8], record: Range<usize>, cause: RejectCause) {
        let Some(rejects) = &mut self.rejects else { return };
        rejects.add(cause, || {
            let (from, lines) = self.counted;
            self.counted = (record.start, lines + newlines(&text[from..record.start]));
            (self.lines + self.counted.1 + 1, &text[record])
        });
    }

    /// Widens a column to hold the value at `at`. The decoder then returns no more batches, and reports the types at
    /// the end. The inner error is a syntax error in the text.
    fn widen(
        &mut self,
        text: &[u8],
        value: &str,
        column: usize,
        at: usize,
    ) -> Result<Result<(), JsonReadError>, ArrowError> {
        let field = self.schema.field(column);
        let (name, is) = (field.name().clone(), field.data_type().clone());
        let is_unseen = self.unseen.contains(&name);
        let mut kind = if is_unseen { InferredType::Null } else { InferredType::of_type(&is) };
        if let Err(read_error) = kind.see(&mut JsonParser::new(&text[at..])) {
            return Ok(Err(read_error.offset_by(at)));
        }
        let fault = BadRecord::new(
            self.lines + newlines(&text[..at]),
            misfit(value, field),
            format!("read the column as text: read_json('…', types => {{'{name}': 'VARCHAR'}})"),
        );
        let wider = kind.data_type();
        if self.told.contains(&name) || wider == is && !is_unseen {
            return Err(fault.into());
        }
        self.misfit.get_or_insert(fault).needs(name.clone(), wider.clone());
        self.unseen.retain(|column| *column != name);
        let mut fields: Vec<_> = self.schema.fields().iter().cloned().collect();
        fields[column] = Arc::new(Field::new(name, wider, true));
        self.schema = Arc::new(Schema::new(fields));
        self.note_new_members();
        self.members = member_columns(&self.schema, &self.new_members, &self.unseen, self.drops);
        (self.rows, self.bytes, self.decoded_bytes) = (0, 0, 0);
        Ok(Ok(()))
    }

    fn flush(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.rows == 0 {
            return Ok(());
        }
        let columns = self.members.finish()?;
        if let Some(rejects) = &mut self.rejects {
            rejects.count_kept(self.rows);
        } else if self.misfit.is_none() && self.members.found().next().is_none() {
            let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
            let decoded = RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?;
            out.push(decoded.project(&self.returned)?);
        }
        (self.rows, self.bytes, self.decoded_bytes) = (0, 0, 0);
        Ok(())
    }

    /// Adds the members that have no column to the schema correction.
    fn note_new_members(&mut self) {
        for (name, kind) in self.members.found() {
            let misfit = self.misfit.get_or_insert_with(|| {
                let hint =
                    "say which columns there are: read_json('…', columns => {'id': 'BIGINT', 'name': 'VARCHAR'})";
                BadRecord::new(
                    self.lines,
                    format!("'{name}' is in none of the objects that the columns were taken from"),
                    hint,
                )
            });
            misfit.needs(name.to_owned(), kind.data_type());
        }
    }

    fn fault(&self, text: &[u8], read_error: JsonReadError) -> ArrowError {
        let (what, at) = describe(read_error);
        let hint = "JSON has objects one after the other, or one array of them; read_text gives the lines as they are";
        BadRecord::new(self.lines + newlines(&text[..at.min(text.len())]), what, hint).into()
    }
}

fn member_columns(schema: &Schema, new: &NewMembers, unseen: &[String], drops: bool) -> MemberColumns {
    let mut members = MemberColumns::of_rows(schema.fields(), new, |name| unseen.iter().any(|column| column == name));
    if drops {
        members.check_casts();
    }
    members
}

fn describe(read_error: JsonReadError) -> (String, usize) {
    match read_error {
        JsonReadError::Syntax { what, at } => (what, at),
        JsonReadError::Misfit { value, at, .. } => (format!("{value} does not fit"), at),
    }
}

fn misfit(value: &str, field: &Field) -> String {
    let value: String = value.chars().take(VALUE_CHARS_MAX).collect();
    format!("{value} in column '{}' is no {}", field.name(), type_name(field.data_type()))
}

fn newlines(text: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', text).count() as u64
}

impl BatchDecoder for JsonDecode {
    fn push(&mut self, bytes: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.rest.is_empty() {
            let taken = self.read(bytes, false, out)?;
            self.rest.extend_from_slice(&bytes[taken..]);
        } else {
            self.rest.extend_from_slice(bytes);
            if self.rest.len() < self.wanted {
                return Ok(());
            }
            let mut rest = std::mem::take(&mut self.rest);
            let taken = self.read(&rest, false, out)?;
            rest.drain(..taken);
            self.rest = rest;
        }
        self.wanted = (self.rest.len() * 2).min(RECORD_BYTES_MAX);
        self.rejects.as_mut().map_or(Ok(()), |rejects| rejects.flush(out))
    }

    fn unfinished_bytes(&self) -> usize {
        self.rest.len()
    }

    fn finish(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let rest = std::mem::take(&mut self.rest);
        self.read(&rest, true, out)?;
        if !self.objects.may_end() {
            return Err(self.fault(&[], JsonReadError::Syntax { what: "its array does not end".into(), at: 0 }));
        }
        self.flush(out)?;
        self.note_new_members();
        match self.misfit.take() {
            Some(misfit) => Err(misfit.into()),
            None => self.rejects.as_mut().map_or(Ok(()), |rejects| rejects.finish(out)),
        }
    }
}
