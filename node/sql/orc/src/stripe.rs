//! Finds the streams of some columns in a stripe, and decodes them batch by batch.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::SchemaRef;
use bytes::Bytes;

use crate::budget::Budget;
use crate::column::ColumnReader;
use crate::error::{OrcError, Result, damaged};
use crate::file::decode_footer;
use crate::integers::IntegerRuns;
use crate::messages::{ColumnEncoding, PRESENT, SECONDARY, StripeFooter};
use crate::stream::{BitRuns, ByteStream};
use crate::{OrcFile, OrcOptions, Stripe};

/// The most that the reader of one column holds besides its blocks: the rest of two runs.
const READER_BYTES: usize = 8 << 10;

/// What must be read of a stripe for some of its columns.
pub struct StripePlan<'a> {
    pub(crate) file: &'a OrcFile,
    pub(crate) footer: StripeFooter,
    pub(crate) budget: Arc<Budget>,
    columns: &'a [usize],
    schema: SchemaRef,
    rows: usize,
    /// The wanted streams. Neighbours are one range.
    ranges: Vec<Range<u64>>,
    contents: Vec<Bytes>,
    /// For a column and a kind of stream: which of `ranges` has it, and where in that.
    streams: BTreeMap<(usize, u32), (usize, Range<usize>)>,
}

impl<'a> StripePlan<'a> {
    /// `footer` has the bytes of [`Stripe::footer`]. `columns` are positions in the file's schema.
    pub fn new(file: &'a OrcFile, stripe: &Stripe, footer: Bytes, columns: &'a [usize]) -> Result<Self> {
        let schema = Arc::new(file.schema.project(columns)?);
        let footer: StripeFooter = decode_footer(footer, file.compression, file.options)?;
        let budget = Arc::new(Budget::new("the wanted columns of a stripe", file.options.bytes_max));
        let mut is_wanted = vec![false; file.columns.last().map_or(1, |last| last.ids.end)];
        for id in columns.iter().flat_map(|at| file.columns[*at].ids.clone()).chain([0]) {
            budget.charge(1, READER_BYTES)?;
            is_wanted[id] = true;
        }
        let (mut ranges, mut streams, mut end) = (Vec::<Range<u64>>::new(), BTreeMap::new(), stripe.start);
        for stream in &footer.streams {
            let (start, column) = (end, stream.column as usize);
            end = start.saturating_add(stream.length);
            if end > stripe.footer.start {
                return Err(damaged("a stream lies outside its stripe"));
            }
            if stream.kind <= SECONDARY && stream.length > 0 && is_wanted.get(column) == Some(&true) {
                budget.charge(1, stream.length as usize)?;
                let first = ranges.pop_if(|last| last.end == start).map_or(start, |last| last.start);
                streams.insert((column, stream.kind), (ranges.len(), (start - first) as usize..(end - first) as usize));
                ranges.push(first..end);
            }
        }
        let (rows, contents) = (stripe.rows as usize, Vec::new());
        Ok(Self { file, footer, budget, columns, schema, rows, ranges, contents, streams })
    }

    pub fn ranges(&self) -> &[Range<u64>] {
        &self.ranges
    }

    /// Takes the bytes of each of [`StripePlan::ranges`], and reads the dictionaries.
    pub fn into_reader(mut self, contents: Vec<Bytes>) -> Result<StripeReader> {
        if !contents.iter().map(|bytes| bytes.len() as u64).eq(self.ranges.iter().map(|it| it.end - it.start)) {
            return Err(damaged("it ends within a stripe"));
        }
        self.contents = contents;
        let columns = self.columns.iter().map(|at| ColumnReader::new(&self.file.columns[*at], &self));
        let root = ColumnReader::root(self.present(0), self.schema.fields(), columns.collect::<Result<_>>()?);
        let Self { schema, rows, budget, file, .. } = self;
        Ok(StripeReader { schema, root, rows, batch_rows: file.options.batch_rows, budget, options: file.options })
    }

    /// A stream that the stripe lacks is empty.
    pub(crate) fn stream(&self, column: usize, kind: u32) -> ByteStream {
        let bytes = self.streams.get(&(column, kind)).map(|(at, inside)| self.contents[*at].slice(inside.clone()));
        ByteStream::new(bytes.unwrap_or_default(), self.file.compression, Arc::clone(&self.budget))
    }

    pub(crate) fn present(&self, column: usize) -> Option<BitRuns> {
        self.streams.contains_key(&(column, PRESENT)).then(|| BitRuns::new(self.stream(column, PRESENT)))
    }

    pub(crate) fn integers(&self, column: usize, kind: u32) -> Result<IntegerRuns> {
        Ok(IntegerRuns::unsigned(self.stream(column, kind), self.encoding(column)?.kind >= 2))
    }

    pub(crate) fn dictionary_size(&self, column: usize) -> Result<Option<usize>> {
        self.encoding(column).map(|encoding| (encoding.kind % 2 == 1).then_some(encoding.dictionary_size as usize))
    }

    /// The kinds are `DIRECT`, `DICTIONARY`, `DIRECT_V2` and `DICTIONARY_V2`.
    fn encoding(&self, column: usize) -> Result<&ColumnEncoding> {
        let known = self.footer.columns.get(column).filter(|encoding| encoding.kind < 4);
        known.ok_or_else(|| damaged("a column has no known encoding"))
    }
}

/// The batches of a stripe. It ends after an error.
pub struct StripeReader {
    schema: SchemaRef,
    root: ColumnReader,
    /// The rows that are left.
    rows: usize,
    batch_rows: usize,
    budget: Arc<Budget>,
    options: OrcOptions,
}

impl StripeReader {
    /// Nothing says how large rows are. So a batch that grows too large is begun again, with fewer of them.
    fn next_batch(&mut self) -> Result<RecordBatch> {
        loop {
            let (rows, held, mut root) = (self.batch_rows.clamp(1, self.rows), self.budget.used(), self.root.clone());
            let bytes_max = if rows == 1 { self.options.bytes_max / 4 } else { self.options.batch_bytes };
            let budget = Budget::new("a row", bytes_max);
            let columns = root.read_fields(rows, &budget);
            if rows > 1 && budget.is_exceeded() {
                self.budget.reset_to(held);
                self.batch_rows = rows / 4;
                continue;
            }
            if budget.used() < self.options.batch_bytes / 4 {
                self.batch_rows = self.options.batch_rows.min(rows * 2);
            }
            (self.root, self.rows) = (root, self.rows - rows);
            let options = RecordBatchOptions::new().with_row_count(Some(rows));
            return Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns?, &options)?);
        }
    }
}

impl Iterator for StripeReader {
    type Item = std::result::Result<RecordBatch, OrcError>;

    fn next(&mut self) -> Option<Self::Item> {
        (self.rows > 0).then(|| self.next_batch().inspect_err(|_| self.rows = 0))
    }
}
