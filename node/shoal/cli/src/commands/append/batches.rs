//! Cuts an input into batches of whole records, each of which is one append to a source.

use bytes::{Bytes, BytesMut};
use shoal_types::Format;

/// The size at which an input is cut. A smaller file is one append.
pub(super) const BATCH_BYTES: usize = 32 << 20;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Records that can be read without the rest of their input.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Batch {
    pub(super) bytes: Bytes,
    /// Add this to the number of a line in the batch, to get its number in the input.
    pub(super) line_offset: u64,
}

/// Gathers the pieces of an input.
#[derive(Debug)]
pub(super) struct Batcher {
    format: Format,
    waiting: BytesMut,
    /// The header of a CSV, once the first batch is taken. Each later batch begins with it.
    header: Option<Bytes>,
    lines_taken: u64,
}

impl Batcher {
    pub(super) fn new(format: Format) -> Self {
        Self { format, waiting: BytesMut::new(), header: None, lines_taken: 0 }
    }

    pub(super) fn push(&mut self, piece: &[u8]) {
        self.waiting.extend_from_slice(piece);
    }

    pub(super) fn waiting_bytes(&self) -> usize {
        self.waiting.len()
    }

    /// Takes the whole records among the first `bytes_max` bytes, or else the first record.
    pub(super) fn take(&mut self, bytes_max: usize) -> Option<Batch> {
        let mut ends = self.record_ends();
        let first = ends.next()?;
        let end = ends.take_while(|end| *end <= bytes_max).last().unwrap_or(first);
        Some(self.take_up_to(end, first))
    }

    /// Takes what is left at the end of the input.
    pub(super) fn finish(&mut self) -> Option<Batch> {
        (!self.waiting.is_empty()).then(|| self.take_up_to(self.waiting.len(), 0))
    }

    fn take_up_to(&mut self, end: usize, first_end: usize) -> Batch {
        let records = self.waiting.split_to(end).freeze();
        let lines_before = self.lines_taken;
        self.lines_taken += count_lines(&records);
        match &self.header {
            Some(header) => Batch {
                bytes: [header.clone(), records].concat().into(),
                line_offset: lines_before - count_lines(header),
            },
            None => {
                self.header = (self.format == Format::Csv).then(|| Bytes::copy_from_slice(&records[..first_end]));
                Batch { bytes: records, line_offset: lines_before }
            }
        }
    }

    /// The offsets behind each whole record that waits. There are none where the input cannot be cut.
    fn record_ends(&self) -> impl Iterator<Item = usize> {
        let is_csv = self.format == Format::Csv;
        let is_cut = is_csv || self.format == Format::Json && (self.lines_taken > 0 || has_json_lines(&self.waiting));
        let mut field = CsvField::Start;
        let bytes = if is_cut { &self.waiting[..] } else { &[] };
        bytes.iter().enumerate().filter_map(move |(at, byte)| {
            if is_csv {
                field = field.after(*byte);
            }
            (*byte == b'\n' && field != CsvField::Quoted).then_some(at + 1)
        })
    }
}

/// Where in a field of a CSV a byte stands. A quote counts only at the start, so `5" disk` is plain text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CsvField {
    Start,
    Plain,
    Quoted,
    AfterQuote,
}

impl CsvField {
    const fn after(self, byte: u8) -> Self {
        match (self, byte) {
            (Self::Quoted, b'"') => Self::AfterQuote,
            (Self::Quoted, _) | (Self::Start | Self::AfterQuote, b'"') => Self::Quoted,
            (_, b',' | b'\n') => Self::Start,
            _ => Self::Plain,
        }
    }
}

/// Whether the first line is a whole object, so that this is no array and not printed for people.
fn has_json_lines(head: &[u8]) -> bool {
    let first = without_mark(head).trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
    first.starts_with(b"{") && first.trim_ascii_end().ends_with(b"}")
}

/// The format of an input whose name does not tell it.
pub(super) fn format_of_head(head: &[u8]) -> Format {
    match (Format::of("rows.arrow", head), without_mark(head).trim_ascii_start().first()) {
        (Format::Bytes, Some(b'{' | b'[')) => Format::Json,
        (Format::Bytes, _) => Format::Csv,
        (format, _) => format,
    }
}

fn without_mark(head: &[u8]) -> &[u8] {
    head.strip_prefix(BYTE_ORDER_MARK).unwrap_or(head)
}

fn count_lines(text: &[u8]) -> u64 {
    text.iter().filter(|byte| **byte == b'\n').count() as u64
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// The batches of an input that arrives in pieces of the given sizes.
    fn cut(format: Format, input: &str, mut size: impl FnMut() -> usize) -> Vec<(String, u64)> {
        let (mut batcher, mut batches, mut rest) = (Batcher::new(format), Vec::new(), input.as_bytes());
        while !rest.is_empty() {
            let (piece, after) = rest.split_at(size().min(rest.len()));
            batcher.push(piece);
            batches.extend(batcher.take(size()));
            rest = after;
        }
        batches.extend(batcher.finish());
        batches.into_iter().map(|batch| (String::from_utf8(batch.bytes.into()).unwrap(), batch.line_offset)).collect()
    }

    #[test]
    fn a_csv_is_cut_between_records_and_each_batch_has_the_header() {
        const HEADER: &str = "id,\"two\nlines\"\n";
        const RECORDS: [&str; 5] = ["1,a\n", "2,\"x\ny\"\n", "3,5\" disk\n", "4,\"\"\"\n\"\"\"\r\n", "\"5\",\",\"\n"];
        for seed in 0..200 {
            let mut rng = StdRng::seed_from_u64(seed);
            let records: Vec<&str> = (0..12).map(|_| RECORDS[rng.random_range(0..RECORDS.len())]).collect();
            let input = format!("{HEADER}{}", records.concat());
            let (mut left, mut lines) = (records.iter(), 0);
            for (batch, line_offset) in cut(Format::Csv, &input, || rng.random_range(1..30)) {
                let mut rest = batch.strip_prefix(HEADER).unwrap();
                assert_eq!(line_offset, lines, "seed {seed}");
                lines += count_lines(rest.as_bytes());
                while !rest.is_empty() {
                    rest = rest.strip_prefix(left.next().unwrap()).unwrap();
                }
            }
            assert_eq!(left.next(), None, "seed {seed}");
        }
    }

    #[test]
    fn json_is_cut_only_if_it_has_one_object_a_line() {
        let lines = cut(Format::Json, "{\"a\":1}\n{\"a\":2}", || 3);
        assert_eq!(lines, [("{\"a\":1}\n".into(), 0), ("{\"a\":2}".into(), 1)]);
        for whole in ["[{\"a\":1},\n{\"a\":2}\n]\n", "{\n  \"a\": 1\n}\n"] {
            assert_eq!(cut(Format::Json, whole, || 3), [(whole.into(), 0)]);
        }
    }

    #[test]
    fn the_first_bytes_tell_the_format() {
        let heads: [&[u8]; 5] = [b"\xef\xbb\xbf {", b"a,b\n", b"PAR1", b"\xff\xff\xff\xff", b"\x1f\x8b\x08"];
        let formats = [Format::Json, Format::Csv, Format::Parquet, Format::Arrow, Format::Gzip];
        assert_eq!(heads.map(format_of_head), formats);
    }
}
