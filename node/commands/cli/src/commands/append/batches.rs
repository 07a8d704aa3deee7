//! Cuts an input into batches of whole records, each of which is one append to a source.

use bytes::{Bytes, BytesMut};
use shoal_formats::csv::Quotes;
use shoal_formats::csv::{CsvOptions, HEAD_BYTES, SniffedHeader, separator};
use shoal_formats::encoding::{Encoding, mark_bytes};
use shoal_types::Format;

/// The size at which an input is cut. A smaller file is one append.
pub(super) const BATCH_BYTES: usize = 32 << 20;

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
    /// The header and the delimiter of a CSV, once the first batch is taken. Later batches get that header.
    header: Option<(Bytes, u8)>,
    /// Blank lines are rows unless they end the input, so a batch must not end with one.
    has_blank_rows: bool,
    lines_taken: u64,
}

impl Batcher {
    pub(super) fn new(format: Format) -> Self {
        Self { format, waiting: BytesMut::new(), header: None, has_blank_rows: false, lines_taken: 0 }
    }

    pub(super) fn push(&mut self, piece: &[u8]) {
        self.waiting.extend_from_slice(piece);
    }

    pub(super) fn waiting_bytes(&self) -> usize {
        self.waiting.len()
    }

    /// Takes the whole records among the first `bytes_max` bytes, or else all whole records.
    pub(super) fn take(&mut self, bytes_max: usize) -> Option<Batch> {
        let end =
            self.records_end(bytes_max.min(self.waiting.len())).or_else(|| self.records_end(self.waiting.len()))?;
        if self.format != Format::Csv || self.header.is_some() {
            let end = self
                .before_blank_rows(end)
                .or_else(|| self.before_blank_rows(self.records_end(self.waiting.len())?))?;
            return Some(self.take_up_to(end));
        }
        let dialect = SniffedHeader::with_header("", &self.waiting[..end], &CsvOptions::default())?.dialect;
        self.has_blank_rows = dialect.has_blank_rows;
        let batch = self.take_up_to(self.before_blank_rows(end)?.max(dialect.skipped_bytes as usize));
        self.header = Some((Bytes::copy_from_slice(&batch.bytes[..dialect.skipped_bytes as usize]), dialect.delimiter));
        Some(batch)
    }

    /// Takes what is left at the end of the input.
    pub(super) fn finish(&mut self) -> Option<Batch> {
        (!self.waiting.is_empty()).then(|| self.take_up_to(self.waiting.len()))
    }

    /// Moves the end of a batch before the blank lines that may be rows. Returns `None` if it has nothing else.
    fn before_blank_rows(&self, end: usize) -> Option<usize> {
        if !self.has_blank_rows {
            return Some(end);
        }
        let line_end = self.waiting[..end].iter().rposition(|byte| !matches!(byte, b'\n' | b'\r'))? + 1;
        Some(end.min(line_end + 1 + usize::from(self.waiting[line_end..].starts_with(b"\r\n"))))
    }

    fn take_up_to(&mut self, end: usize) -> Batch {
        let records = self.waiting.split_to(end).freeze();
        let lines_before = self.lines_taken;
        self.lines_taken += count_lines(&records);
        match &self.header {
            Some((header, _)) => Batch {
                bytes: [header.clone(), records].concat().into(),
                line_offset: lines_before - count_lines(header),
            },
            None => Batch { bytes: records, line_offset: lines_before },
        }
    }

    /// The end of the last whole record among the first `bytes`. There is none where the input cannot be cut.
    fn records_end(&self, bytes: usize) -> Option<usize> {
        let (text, head) = (&self.waiting[..bytes], &self.waiting[..self.waiting.len().min(HEAD_BYTES)]);
        match (self.format, &self.header) {
            (Format::Csv, Some((_, delimiter))) => Quotes::new(*delimiter).advance(text),
            (Format::Csv, None) if !Encoding::of_bytes(head).is_utf_16() => {
                Quotes::new(separator("", head, false)).advance(text)
            }
            (Format::Json, _) if self.lines_taken > 0 || has_json_lines(&self.waiting) => {
                text.iter().rposition(|byte| *byte == b'\n').map(|at| at + 1)
            }
            _ => None,
        }
    }
}

/// Whether the first line is a whole object, so that this is no array and not printed for people.
fn has_json_lines(head: &[u8]) -> bool {
    let first = head[mark_bytes(head)..].trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
    first.starts_with(b"{") && first.trim_ascii_end().ends_with(b"}")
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
    fn each_batch_has_the_lines_above_the_header_too() {
        let batches = cut(Format::Csv, "sep=;\n# note\nid;x\n1;\"a\nb\"\n2;c\n", || 1);
        let rows: Vec<_> = batches.iter().map(|(batch, _)| batch.strip_prefix("sep=;\n# note\nid;x\n")).collect();
        assert_eq!(rows, [Some(""), Some("1;\"a\nb\"\n"), Some("2;c\n")]);
    }

    #[test]
    fn json_is_cut_only_if_it_has_one_object_a_line() {
        let lines = cut(Format::Json, "{\"a\":1}\n{\"a\":2}", || 3);
        assert_eq!(lines, [("{\"a\":1}\n".into(), 0), ("{\"a\":2}".into(), 1)]);
        for whole in ["[{\"a\":1},\n{\"a\":2}\n]\n", "{\n  \"a\": 1\n}\n"] {
            assert_eq!(cut(Format::Json, whole, || 3), [(whole.into(), 0)]);
        }
    }
}
