//! Decodes whole row groups column by column, for columns that a file has in the table's own type.
//!
//! [`PageDecoder`] takes the common types and encodings, and keeps their dictionaries. Arrow's reader takes the others.

mod hybrid;
mod pages;
mod plain;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::array::{ArrayRef, AsArray, MAX_INLINE_VIEW_LEN};
use arrow::datatypes::{Field, Schema};
use arrow::error::ArrowError;
use bytes::{Buf, Bytes};
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::datasource::physical_plan::ParquetSource;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::ParquetMetaData;
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::serialized_reader::SerializedPageReader;
use shoal_arrow::parquet_pages::guarded_batches;

use self::pages::PageDecoder;
use super::access::file_columns;
use super::compact::CompactArray;
use crate::table::table_type;

/// A stream of batches, each as its columns.
pub(super) type CompactStream = BoxStream<'static, DfResult<Vec<CompactArray>>>;

/// Decodes some columns of one file.
pub(super) struct FileDecoder {
    footer: ArrowReaderMetadata,
    /// The columns' indexes among the file's leaves.
    leaves: Vec<usize>,
    batch_rows: usize,
}

/// Decodes the batches of one row group in order, but not necessarily all of them.
pub(super) struct RowGroupDecoder {
    columns: Vec<ColumnDecoder>,
    /// The first row that has not been passed, and the number of all rows.
    row: usize,
    rows: usize,
}

enum ColumnDecoder {
    Pages(Box<PageDecoder>),
    Arrow(Box<dyn Iterator<Item = Result<RecordBatch, ArrowError>> + Send>),
}

impl FileDecoder {
    /// Returns `None` if the file lacks one of the flat columns `fields`, or has it in another type.
    pub(super) fn new(
        source: &ParquetSource,
        metadata: &Arc<ParquetMetaData>,
        fields: &[&Field],
        batch_rows: usize,
    ) -> Option<Self> {
        let mut stored = file_columns(source, metadata).ok()?.fields().to_vec();
        let columns = metadata.file_metadata().schema_descr();
        let paths = columns.columns().iter().map(|column| column.path().parts()).enumerate();
        let flat: HashMap<_, _> = paths.filter(|(_, path)| path.len() == 1).map(|(at, path)| (&path[0], at)).collect();
        let mut leaves = Vec::with_capacity(fields.len());
        for field in fields {
            let leaf = *flat.get(field.name())?;
            let own = stored.get_mut(columns.get_column_root_idx(leaf))?;
            let is_same = own.data_type() == field.data_type() || table_type(own.data_type()) == *field.data_type();
            if !is_same || field.data_type().is_nested() || own.is_nullable() && !field.is_nullable() {
                return None;
            }
            *own = Arc::new(Field::clone(own).with_data_type(field.data_type().clone()));
            leaves.push(leaf);
        }
        let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(stored)));
        Some(Self { footer: ArrowReaderMetadata::try_new(Arc::clone(metadata), options).ok()?, leaves, batch_rows })
    }

    /// Returns a decoder of some of the columns, given by their places among `fields`.
    pub(super) fn select(&self, places: &[usize]) -> Self {
        Self { footer: self.footer.clone(), leaves: places.iter().map(|at| self.leaves[*at]).collect(), ..*self }
    }

    /// Streams the batches of row groups. It holds the stored bytes of one row group at a time.
    pub(super) fn stream(self, reader: Box<dyn AsyncFileReader + Send>, groups: Vec<usize>) -> CompactStream {
        let groups =
            stream::try_unfold((self, reader, groups.into_iter()), |(this, mut reader, mut groups)| async move {
                let Some(group) = groups.next() else { return Ok::<_, DataFusionError>(None) };
                let mut decoder = this.open(reader.as_mut(), group, 0).await?;
                let (rows, batch_rows) = (decoder.rows, this.batch_rows);
                let batch = move |start: usize| {
                    let columns = decoder.read(start, batch_rows.min(rows - start))?;
                    columns.iter().map(|column| Ok(column.applied()?)).collect::<DfResult<Vec<_>>>()
                };
                Ok(Some((stream::iter((0..rows).step_by(batch_rows).map(batch)), (this, reader, groups))))
            });
        groups.try_flatten().boxed()
    }

    /// Fetches a row group, to decode it from the batch that begins at `row`.
    pub(super) async fn open(
        &self,
        reader: &mut (dyn AsyncFileReader + Send),
        group: usize,
        row: usize,
    ) -> ParquetResult<RowGroupDecoder> {
        let chunks = reader.get_byte_ranges(self.ranges(group)).await?;
        let rows = usize::try_from(self.footer.metadata().row_group(group).num_rows())?;
        let columns = self.leaves.iter().zip(chunks).map(|(leaf, bytes)| self.column(group, row..rows, *leaf, bytes));
        Ok(RowGroupDecoder { columns: columns.collect::<ParquetResult<_>>()?, row, rows })
    }

    fn ranges(&self, group: usize) -> Vec<Range<u64>> {
        let group = self.footer.metadata().row_group(group);
        let ranges = self.leaves.iter().map(|leaf| group.column(*leaf).byte_range());
        ranges.map(|(at, bytes)| at..at.saturating_add(bytes)).collect()
    }

    fn column(&self, group: usize, rows: Range<usize>, leaf: usize, bytes: Bytes) -> ParquetResult<ColumnDecoder> {
        let (chunk, columns) = (self.footer.metadata().row_group(group).column(leaf), self.footer.parquet_schema());
        let data_type = self.footer.schema().field(columns.get_column_root_idx(leaf)).data_type();
        let bytes = ChunkBytes { start: chunk.byte_range().0, bytes };
        if let Some(storage) = PageDecoder::storage(chunk, data_type) {
            let pages = Box::new(SerializedPageReader::new(Arc::new(bytes), chunk, rows.end, None)?);
            let is_nullable = chunk.column_descr().max_def_level() > 0;
            let mut pages = PageDecoder::new(pages, storage, data_type.clone(), is_nullable);
            pages.skip(rows.start)?;
            return Ok(ColumnDecoder::Pages(Box::new(pages)));
        }
        let reader = ParquetRecordBatchReaderBuilder::new_with_metadata(bytes, self.footer.clone())
            .with_row_groups(vec![group])
            .with_projection(ProjectionMask::leaves(columns, [leaf]))
            .with_batch_size(self.batch_rows);
        let reader = if rows.start > 0 { reader.with_offset(rows.start) } else { reader };
        Ok(ColumnDecoder::Arrow(Box::new(guarded_batches(reader.build()?))))
    }
}

impl RowGroupDecoder {
    /// Decodes the batch of `count` rows that begins at `row`, and skips those before it.
    pub(super) fn read(&mut self, row: usize, count: usize) -> DfResult<Vec<CompactArray>> {
        let (skipped, is_last) = (row - self.row, row + count >= self.rows);
        self.row = row + count;
        let read = |column: &mut ColumnDecoder| column.skip(skipped).and_then(|()| column.read(count, is_last));
        Ok(self.columns.iter_mut().map(read).collect::<ParquetResult<_>>()?)
    }
}

impl ColumnDecoder {
    /// Skips whole batches.
    fn skip(&mut self, mut rows: usize) -> ParquetResult<()> {
        match self {
            Self::Pages(pages) => pages.skip(rows)?,
            // Arrow's reader skips only at its start.
            Self::Arrow(reader) => {
                while rows > 0 {
                    let left = reader.next().transpose()?.and_then(|batch| rows.checked_sub(batch.num_rows()));
                    rows = left.ok_or_else(|| damaged("is missing"))?;
                }
            }
        }
        Ok(())
    }

    fn read(&mut self, rows: usize, is_last: bool) -> ParquetResult<CompactArray> {
        let (values, is_right) = match self {
            Self::Pages(pages) => (Some(pages.read(rows)?), !is_last || pages.has_ended()?),
            Self::Arrow(reader) => {
                let values = reader.next().transpose()?.and_then(|batch| batch.columns().first().map(without_page));
                (values.map(CompactArray::Plain), !is_last || reader.next().is_none())
            }
        };
        let values = values.filter(|values| is_right && values.rows().len() == rows);
        values.ok_or_else(|| ParquetError::General("a column has not as many rows as its row group".into()))
    }
}

/// Releases the page of texts that all fit into their views.
fn without_page(values: &ArrayRef) -> ArrayRef {
    match values.as_string_view_opt() {
        Some(texts) if texts.lengths().all(|length| length <= MAX_INLINE_VIEW_LEN) => Arc::new(texts.gc()),
        _ => Arc::clone(values),
    }
}

fn damaged(what: &str) -> ParquetError {
    ParquetError::General(format!("a page {what}, so the file is damaged"))
}

/// The bytes of a column chunk, addressed by their place in the file.
struct ChunkBytes {
    start: u64,
    bytes: Bytes,
}

impl ChunkBytes {
    fn tail(&self, start: u64) -> ParquetResult<Bytes> {
        let at = start.checked_sub(self.start).filter(|at| *at <= self.bytes.len() as u64);
        Ok(self.bytes.slice(at.ok_or_else(|| damaged("lies outside its column"))? as usize..))
    }
}

impl Length for ChunkBytes {
    fn len(&self) -> u64 {
        self.start.saturating_add(self.bytes.len() as u64)
    }
}

impl ChunkReader for ChunkBytes {
    type T = bytes::buf::Reader<Bytes>;

    fn get_read(&self, start: u64) -> ParquetResult<Self::T> {
        Ok(self.tail(start)?.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> ParquetResult<Bytes> {
        plain::split_off(&mut self.tail(start)?, length, 1)
    }
}
