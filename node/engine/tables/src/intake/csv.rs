//! Reads CSV. An empty field is NULL, and `""` is an empty text.

use memchr::{memchr, memchr_iter};
use shoal_types::Result;

use super::RecordCollector;
use super::members::ColumnFinder;
use super::values::ValueText;
use crate::csv::{CsvDialect, RecordParser};

/// Reads a text whose first record names its columns. That line also tells the delimiter.
pub(super) fn read_file<'a>(rows: &mut RecordCollector<'a>, text: &'a [u8]) -> Result<()> {
    let head = text.trim_ascii_start();
    let head = &head[..memchr(b'\n', head).unwrap_or(head.len())];
    let delimiter = b"|\t;,".iter().copied().max_by_key(|delimiter| memchr_iter(*delimiter, head).count());
    let mut records = RecordReader::new(text, delimiter.unwrap_or(b','));
    let Some(Record { line, fields, .. }) = records.next() else { return Ok(()) };
    let target = rows.target;
    let header = fields.and_then(|names| {
        let written = names.iter().map(|name| name.as_deref().unwrap_or_default().trim_ascii());
        Ok((ColumnFinder::new(target.schema.fields(), target.ignores_unknown).places(written)?, names.len()))
    });
    let (places, width) = header
        .map_err(|why| target.bad(format!("line {line}: {why}"), "CSV begins with a line that names its columns"))?;
    while rows.wants_more()
        && let Some(Record { line, bytes, fields }) = records.next()
    {
        let spread = |mut fields: Vec<ValueText<'a>>| places.iter().map(|place| fields[(*place)?].take()).collect();
        rows.push(line, bytes, fields.and_then(|fields| of_width(fields, width)).map(spread))?;
    }
    Ok(())
}

/// Reads records that have a field for each column, in their order.
pub(super) fn read_message<'a>(rows: &mut RecordCollector<'a>, text: &'a [u8], place: u64) -> Result<()> {
    let width = rows.target.schema.fields().len();
    RecordReader::new(text, b',').try_for_each(|Record { bytes, fields, .. }| {
        rows.push(place, bytes, fields.and_then(|fields| of_width(fields, width)))
    })
}

fn of_width(fields: Vec<ValueText<'_>>, width: usize) -> Result<Vec<ValueText<'_>>, String> {
    if fields.len() == width { Ok(fields) } else { Err(format!("it has {} fields instead of {width}", fields.len())) }
}

struct Record<'a> {
    line: u64,
    bytes: &'a [u8],
    fields: Result<Vec<ValueText<'a>>, String>,
}

/// Feeds the parser line by line, so that the place and the bytes of each record are known.
struct RecordReader<'a> {
    parser: RecordParser,
    rest: &'a [u8],
    line: u64,
}

impl<'a> RecordReader<'a> {
    fn new(text: &'a [u8], delimiter: u8) -> Self {
        Self { parser: RecordParser::new(&CsvDialect::new(delimiter)), rest: text, line: 1 }
    }

    fn advance(&mut self, bytes: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at(bytes);
        self.line += memchr_iter(b'\n', taken).count() as u64;
        self.rest = rest;
        taken
    }

    fn fields(&self) -> Result<Vec<ValueText<'a>>, String> {
        if self.parser.len() == 0 {
            return Err("a quote in it never closes".into());
        }
        let texts = self.parser.texts().map_err(|_| "it is not UTF-8")?;
        let field = |at: usize| {
            let text = texts.field(0, at);
            (!text.is_empty() || texts.is_empty_text(0, at)).then(|| text.to_owned().into())
        };
        Ok((0..self.parser.width(0)).map(field).collect())
    }
}

impl<'a> Iterator for RecordReader<'a> {
    type Item = Record<'a>;

    fn next(&mut self) -> Option<Record<'a>> {
        self.advance(self.rest.iter().take_while(|byte| matches!(byte, b'\n' | b'\r')).count());
        if self.rest.is_empty() {
            return None;
        }
        self.parser.clear();
        let mut length = 0;
        while self.parser.len() == 0 && length < self.rest.len() {
            let rest = &self.rest[length..];
            let piece = memchr::memchr2(b'\n', b'\r', rest).map_or(rest.len(), |end| end + 1);
            length += self.parser.push(&rest[..piece], 1);
        }
        if self.parser.len() == 0 {
            self.parser.push(b"\n", 1);
        }
        Some(Record { line: self.line, fields: self.fields(), bytes: self.advance(length) })
    }
}
