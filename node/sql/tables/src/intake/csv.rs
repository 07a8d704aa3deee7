//! Reads CSV. An empty field is NULL, and `""` is an empty text.

use arrow::datatypes::{DataType, FieldRef};
use memchr::memchr_iter;
use shoal_formats::encoding::mark_bytes;
use shoal_types::Result;

use super::RecordCollector;
use super::members::ColumnFinder;
use super::spellings::FileSpellings;
use crate::csv::{CsvDialect, CsvOptions, RecordFit, RecordParser, STRAY_QUOTE, SniffedHeader};

/// Reads a file whose first record names its columns.
pub(super) fn read_file<'a>(rows: &mut RecordCollector<'a>, text: &'a [u8]) -> Result<()> {
    let Some(head) = SniffedHeader::with_header("", text, &CsvOptions::default()) else { return Ok(()) };
    let (target, (above, records)) = (rows.target, text.split_at(head.dialect.skipped_bytes as usize));
    if head.has_broken_quote {
        return Err(target.bad(SniffedHeader::BROKEN_QUOTE.into(), "close it, or write it twice"));
    }
    let finder = ColumnFinder::new(target.schema.fields(), target.unknown_fields);
    let places = finder.places(head.names.iter().map(String::as_str)).map_err(|why| {
        let line = 1 + count_lines(above.trim_ascii_end());
        target.bad(format!("line {line}: {why}"), "CSV begins with a line that names its columns")
    })?;
    rows.spellings = Some(FileSpellings::new(head.dialect.evident_decimal()));
    let layout = RecordLayout { dialect: head.dialect, width: head.names.len(), width_min: head.names.len(), places };
    layout.read(rows, records, |lines| 1 + lines, count_lines(above))
}

/// Reads records that have a field for each column, in their order. Those of added columns may be missing.
pub(super) fn read_message<'a>(rows: &mut RecordCollector<'a>, text: &'a [u8], place: u64) -> Result<()> {
    let (target, mut places, mut width, mut width_min) = (rows.target, Vec::new(), 0, 0);
    let fields = target.schema.fields();
    for (at, field) in fields.iter().enumerate() {
        let is_written = (at > 0 || target.key.is_empty()) && !target.rules.metadata.contains_key(field.name());
        places.push(is_written.then_some(width));
        width += usize::from(is_written);
        width_min += usize::from(is_written && at + target.rules.added_columns < fields.len());
    }
    let layout = RecordLayout { dialect: CsvDialect::new(b','), width, width_min, places };
    layout.read(rows, &text[mark_bytes(text)..], |_| place, 0)
}

struct RecordLayout {
    dialect: CsvDialect,
    width: usize,
    width_min: usize,
    /// For each column of the source, its field in a record.
    places: Vec<Option<usize>>,
}

impl RecordLayout {
    /// Parses one record at a time, so that the bytes of each record are known, and the `lines` above it.
    fn read<'a>(
        &self,
        rows: &mut RecordCollector<'a>,
        mut text: &'a [u8],
        place: impl Fn(u64) -> u64,
        mut lines: u64,
    ) -> Result<()> {
        let (mut parser, columns) = (RecordParser::new(&self.dialect), rows.target.schema.fields());
        let mut is_after_return = false;
        while rows.wants_more()
            && let Some(start) = text.iter().position(|byte| !matches!(byte, b'\n' | b'\r'))
        {
            if self.dialect.has_blank_rows {
                // The previous record has taken one byte of its line end.
                let rest = text[..start].strip_prefix(b"\n").filter(|_| is_after_return).unwrap_or(&text[..start]);
                let pairs = rest.windows(2).filter(|pair| *pair == b"\r\n").count();
                for blank in 0..(rest.len() - pairs) as u64 {
                    let line = lines + (start - rest.len()) as u64 + blank;
                    rows.push(place(line), &[], Ok(vec![None; columns.len()]))?;
                }
            }
            parser.clear();
            let end = start + parser.push(&text[start..], 1);
            if parser.is_empty() {
                parser.push(b"\n", 1);
            }
            let (place, record) = (place(lines + count_lines(&text[..start])), &text[start..end]);
            (lines, text) = (lines + count_lines(&text[..end]), &text[end..]);
            is_after_return = record.ends_with(b"\r");
            let width = if parser.is_empty() { self.width } else { parser.width(0).clamp(self.width_min, self.width) };
            let row = match (!parser.is_empty()).then(|| parser.fit(0, width, false)) {
                None => Err("a quote in it never closes".into()),
                Some(RecordFit::Blank) => continue,
                Some(RecordFit::Ragged) => Err(format!("it has {} fields instead of {}", parser.width(0), self.width)),
                Some(RecordFit::StrayQuote) => Err(STRAY_QUOTE.into()),
                Some(RecordFit::Row) => parser.texts().map_err(|_| "it is not UTF-8".into()).map(|texts| {
                    let value = |(at, column): (&Option<usize>, &FieldRef)| {
                        let (at, of) = (at.filter(|at| *at < width)?, column.data_type());
                        let value = self.dialect.value(at, texts.field(0, at));
                        let takes_empty = of.is_string() || matches!(of, DataType::Binary | DataType::BinaryView);
                        (!value.is_empty() || takes_empty && self.dialect.is_empty_text(&texts, 0, at))
                            .then(|| value.to_owned().into())
                    };
                    self.places.iter().zip(columns).map(value).collect()
                }),
            };
            rows.push(place, record, row)?;
        }
        Ok(())
    }
}

fn count_lines(text: &[u8]) -> u64 {
    memchr_iter(b'\n', text).count() as u64
}
