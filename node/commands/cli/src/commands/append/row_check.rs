//! Parses all rows of a file while it is sent. One row that a query refuses would make the whole object unreadable.

use arrow::datatypes::DataType;
use shoal_formats::csv::{
    ColumnRef, CsvDialect, CsvOptions, ParsedColumn, RecordFit, RecordParser, STRAY_QUOTE, SniffedHeader, column,
    shorten_value, sql_type,
};
use shoal_types::{Error, Result};

use super::JsonCheck;

/// A query refuses a longer record.
const RECORD_BYTES_MAX: usize = 64 << 20;

const HINT: &str = "nothing was appended; mend that row. --as-is appends the bytes whatever they are";

/// Checks the rows of one source, piece by piece.
pub(super) struct RowCheck {
    source: String,
    /// A pipe may end within a row, which a later append continues.
    may_be_torn: bool,
    rows: RowParser,
}

enum RowParser {
    Csv(Box<CsvRows>),
    Json(JsonRows),
}

impl RowCheck {
    /// Checks rows against an object with this `head`. `is_utf_8` says that the object is known to be.
    pub(super) fn of_csv(
        source: String,
        may_be_torn: bool,
        head: SniffedHeader,
        told: &CsvOptions,
        is_utf_8: bool,
    ) -> Self {
        let name_at = |at: usize| told.names.get(at).or(head.names.get(at)).cloned();
        let typed = |(column, type_name): &(ColumnRef, String)| {
            let at = match column {
                ColumnRef::At(at) => *at,
                ColumnRef::Named(name) => {
                    (0..head.names.len()).find(|at| name_at(*at).is_some_and(|its| its.eq_ignore_ascii_case(name)))?
                }
            };
            Some(TypedColumn {
                at,
                name: name_at(at)?,
                data_type: sql_type(type_name).ok()?,
                type_name: type_name.clone(),
            })
        };
        let rows = CsvRows {
            records: RecordParser::new(&head.dialect),
            width: head.names.len(),
            typed: told.types.iter().filter_map(typed).collect(),
            dialect: head.dialect,
            is_utf_8,
            before: 0,
        };
        Self { source, may_be_torn, rows: RowParser::Csv(rows.into()) }
    }

    pub(super) fn of_json(source: String, may_be_torn: bool, check: JsonCheck) -> Self {
        Self {
            source,
            may_be_torn,
            rows: RowParser::Json(JsonRows { check, text: Vec::new(), parsed_bytes: 0, lines: 0 }),
        }
    }

    pub(super) fn push(&mut self, piece: &[u8]) -> Result<()> {
        let checked = match &mut self.rows {
            RowParser::Csv(rows) => rows.push(piece),
            RowParser::Json(rows) => rows.push(piece),
        };
        checked.map_err(|what| Error::invalid(format!("{}: {what}", self.source), HINT))
    }

    pub(super) fn finish(self) -> Result<()> {
        let checked = match self.rows {
            RowParser::Csv(_) if self.may_be_torn => Ok(()),
            RowParser::Csv(mut rows) => rows.finish(),
            RowParser::Json(mut rows) => rows.parse(self.may_be_torn),
        };
        checked.map_err(|what| Error::invalid(format!("{}: {what}", self.source), HINT))
    }
}

struct CsvRows {
    records: RecordParser,
    dialect: CsvDialect,
    width: usize,
    typed: Vec<TypedColumn>,
    is_utf_8: bool,
    /// The records that have been checked.
    before: usize,
}

/// A column whose type is stored with the object.
struct TypedColumn {
    at: usize,
    name: String,
    data_type: DataType,
    type_name: String,
}

impl CsvRows {
    fn push(&mut self, piece: &[u8]) -> Result<(), String> {
        self.records.push(piece, usize::MAX);
        if self.records.unfinished_bytes() > RECORD_BYTES_MAX {
            return Err(format!("row {} is longer than {} MiB", self.before + 1, RECORD_BYTES_MAX >> 20));
        }
        self.check_records().map_err(|(record, what)| {
            let fields: Vec<_> = self.records.fields(record).map(String::from_utf8_lossy).collect();
            let shown = shorten_value(&fields.join(&char::from(self.dialect.delimiter).to_string()));
            format!("row {} ({shown}): {what}", self.before + record + 1)
        })?;
        self.before += self.records.len();
        self.records.clear();
        Ok(())
    }

    fn check_records(&self) -> Result<(), (usize, String)> {
        let mut rows = Vec::with_capacity(self.records.len());
        for record in 0..self.records.len() {
            match self.records.fit(record, self.width, self.dialect.pads) {
                RecordFit::Row => rows.push(record),
                RecordFit::Blank => {}
                RecordFit::StrayQuote => return Err((record, STRAY_QUOTE.into())),
                RecordFit::Ragged => {
                    let width = self.records.width(record);
                    return Err((record, format!("the object has {} columns, and this row {width}", self.width)));
                }
            }
        }
        let texts = match self.records.texts() {
            Ok(texts) => texts,
            Err(record) if self.is_utf_8 && record < self.records.len() => {
                return Err((record, "it is not UTF-8, as the object is".into()));
            }
            Err(_) => return Ok(()),
        };
        for TypedColumn { at, name, data_type, type_name } in &self.typed {
            if let Ok(ParsedColumn::Misfit { row }) = column(&texts, &rows, *at, data_type, &self.dialect) {
                let value = shorten_value(texts.field(row, *at));
                return Err((row, format!("'{value}' in column '{name}' is no {type_name}")));
            }
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), String> {
        self.push(b"\n")?;
        // A further line ends a record, unless a quote is open.
        self.records.push(b"x\n", usize::MAX);
        if self.records.is_empty() {
            Err(format!("row {}: a quote in it never closes", self.before + 1))
        } else {
            Ok(())
        }
    }
}

struct JsonRows {
    check: JsonCheck,
    /// What follows the last whole object.
    text: Vec<u8>,
    /// How much of that has been parsed. A long object is parsed again whenever it has doubled.
    parsed_bytes: usize,
    /// The line breaks before it.
    lines: usize,
}

impl JsonRows {
    fn push(&mut self, piece: &[u8]) -> Result<(), String> {
        self.text.extend_from_slice(piece);
        if self.text.len() < 2 * self.parsed_bytes { Ok(()) } else { self.parse(true) }
    }

    fn parse(&mut self, is_more: bool) -> Result<(), String> {
        let lines_to = |end: usize| self.lines + self.text.iter().take(end).filter(|byte| **byte == b'\n').count();
        let end =
            (self.check)(&self.text, is_more).map_err(|(at, what)| format!("line {}: {what}", lines_to(at) + 1))?;
        (self.lines, self.parsed_bytes) = (lines_to(end), self.text.len() - end);
        self.text.drain(..end);
        if self.parsed_bytes > RECORD_BYTES_MAX {
            return Err(format!("line {}: the object is longer than {} MiB", self.lines + 1, RECORD_BYTES_MAX >> 20));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_row_is_found_wherever_the_pieces_end() {
        let told =
            CsvOptions { types: vec![(ColumnRef::Named("ID".into()), "INTEGER".into())], ..CsvOptions::default() };
        for (rows, may_be_torn, said) in [
            (&b"1,\"a\nb\"\n\n2,\xc3\xbc,\n3,c"[..], false, None),
            (b"1,a\n2,\"torn", true, None),
            (b"1,a\n2,\"torn", false, Some("row 2: a quote")),
            (b"1,a\n2", false, Some("row 2 (2): the object has 2 columns")),
            (b"1,a\n2,b,c\n3", true, Some("row 2 (2,b,c)")),
            (b"1,a\nN/A,b\n", false, Some("'N/A' in column 'id' is no INTEGER")),
            (b"1,a\n2,\xfc\n", false, Some("not UTF-8")),
        ] {
            for bytes in 1..=rows.len() {
                let head = SniffedHeader::of_head("b/x.csv", b"id,x\n1,a\n", &told).ok().unwrap();
                let mut check = RowCheck::of_csv("'more'".into(), may_be_torn, head, &told, true);
                let checked = rows.chunks(bytes).try_for_each(|piece| check.push(piece)).and_then(|()| check.finish());
                let error = checked.err().map(|error| error.to_string());
                assert_eq!(error.is_some(), said.is_some(), "{rows:?} by {bytes}: {error:?}");
                assert!(error.iter().zip(said).all(|(error, said)| error.contains(said)), "{error:?}");
            }
        }
    }
}
