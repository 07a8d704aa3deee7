//! Removes Parquet statistics that may be wrong.
//!
//! Writers leave NaN out of a column's minimum and maximum, though queries order it above all other values. Old writers
//! compared text and unsigned numbers as signed. Trusting those bounds would skip matching row groups and return wrong
//! maxima.

use std::any::Any;
use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::CachedParquetFileReaderFactory;
use datafusion::datasource::physical_plan::{
    FileScanConfig, FileScanConfigBuilder, ParquetFileReaderFactory, ParquetSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::TaskContext;
use datafusion::execution::cache::cache_manager::FileMetadataCache;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool, MemoryReservation};
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use futures::FutureExt;
use futures::future::BoxFuture;
use object_store::{ObjectMeta, ObjectStore};
use parquet::arrow::arrow_reader::ArrowReaderOptions;
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::basic::{LogicalType, SortOrder, Type};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::page_index::PageIndexProvider;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::page_index::column_index::ColumnIndexMetaData;
use parquet::file::page_index::offset_index::OffsetIndexMetaData;
use parquet::file::statistics::Statistics;
use shoal_arrow::allowance::{READER, READER_BYTES_MIN};
use shoal_arrow::parquet_pages::{PageOffsets, check_lengths, verify_pages};
use shoal_arrow::walk::Walk;

use super::footer_cache;
use super::memory::{ColumnPages, batch_rows, check_fit, measure};
use super::row_count::with_counted_rows;

/// Wraps DataFusion's Parquet readers, which trust all statistics, so that they see only sanitized ones. They
/// also verify pages, and account for their memory.
#[derive(Debug)]
pub(crate) struct SanitizingReaderFactory {
    readers: CachedParquetFileReaderFactory,
    store: Arc<dyn ObjectStore>,
    footers: Arc<FileMetadataCache>,
    memory: Arc<dyn MemoryPool>,
}

impl SanitizingReaderFactory {
    /// Makes a factory for the plan's snapshots that shares the footer cache.
    pub(crate) fn new(env: &RuntimeEnv, url: &ObjectStoreUrl) -> DfResult<Self> {
        let footers = env.cache_manager.get_file_metadata_cache();
        let store = env.object_store(url)?;
        let readers = CachedParquetFileReaderFactory::new(Arc::clone(&store), Arc::clone(&footers));
        Ok(Self { readers, store, footers, memory: Arc::clone(&env.memory_pool) })
    }
}

impl ParquetFileReaderFactory for SanitizingReaderFactory {
    fn create_reader(
        &self,
        partition: usize,
        file: PartitionedFile,
        footer_bytes_guess: Option<usize>,
        metrics: &ExecutionPlanMetricsSet,
    ) -> DfResult<Box<dyn AsyncFileReader + Send>> {
        Ok(Box::new(SanitizingReader {
            file: file.object_meta.clone(),
            reader: self.readers.create_reader(partition, file, footer_bytes_guess, metrics)?,
            store: Arc::clone(&self.store),
            footer_bytes_guess,
            footer: None,
            footers: Arc::clone(&self.footers),
            memory: MemoryConsumer::new(READER).register(&self.memory),
        }))
    }
}

struct SanitizingReader {
    file: ObjectMeta,
    reader: Box<dyn AsyncFileReader + Send>,
    store: Arc<dyn ObjectStore>,
    footer_bytes_guess: Option<usize>,
    footer: Option<Arc<ParquetMetaData>>,
    footers: Arc<FileMetadataCache>,
    memory: MemoryReservation,
}

impl SanitizingReader {
    /// Reads the columns of a row group, and reserves what it takes to decode them, in place of the last one.
    async fn read_columns(&mut self, ranges: Vec<Range<u64>>) -> ParquetResult<Vec<Bytes>> {
        self.reserve(ranges.iter().map(|range| range.end.saturating_sub(range.start)).fold(0, u64::saturating_add))?;
        let stored = self.reader.get_byte_ranges(ranges.clone()).await?;
        let footer = self.footer().await?;
        let index = footer.page_index().and_then(|index| index.as_any().downcast_ref::<SanitizedPageIndex>());
        for (range, bytes) in ranges.iter().zip(&stored) {
            verify_pages(bytes)?;
            index.map_or(Ok(()), |index| index.offsets.check(range.start, bytes))?;
        }
        let columns = measure(&stored);
        let rows = columns.iter().any(ColumnPages::is_large).then(|| batch_rows(&footer));
        let held_bytes = |(column, range): (&ColumnPages, &Range<u64>)| {
            let rows = rows.filter(|_| column.is_large());
            column.held_bytes(rows.map_or(0, |rows| column.batch_bytes(range.start, &footer, rows)))
        };
        self.reserve(columns.iter().zip(&ranges).map(held_bytes).fold(0, u64::saturating_add))?;
        check_lengths(&footer, ranges.iter().map(|range| range.start).zip(&stored))?;
        Ok(stored)
    }

    async fn footer(&mut self) -> ParquetResult<Arc<ParquetMetaData>> {
        let footer = match self.footer.take() {
            Some(footer) => footer,
            None => footer_cache::load(&*self.footers, &*self.store, &self.file, self.footer_bytes_guess).await?,
        };
        Ok(Arc::clone(self.footer.insert(footer)))
    }

    fn reserve(&self, bytes: u64) -> ParquetResult<()> {
        check_fit(bytes)?;
        let charged = usize::try_from(bytes.saturating_sub(READER_BYTES_MIN)).unwrap_or(usize::MAX);
        self.memory.try_resize(charged).map_err(|error| ParquetError::External(Box::new(error)))
    }
}

impl AsyncFileReader for SanitizingReader {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, ParquetResult<Bytes>> {
        self.reader.get_bytes(range)
    }

    fn get_byte_ranges(&mut self, ranges: Vec<Range<u64>>) -> BoxFuture<'_, ParquetResult<Vec<Bytes>>> {
        self.read_columns(ranges).boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, ParquetResult<Arc<ParquetMetaData>>> {
        self.footer().boxed()
    }
}

/// Makes the Parquet scans of a decoded plan sanitize statistics, as the planner's did. A plan's encoding does not
/// include its reader factory.
pub fn with_sanitized_statistics(
    plan: Arc<dyn ExecutionPlan>,
    context: &TaskContext,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let config = node
            .downcast_ref::<DataSourceExec>()
            .and_then(|source| source.data_source().downcast_ref::<FileScanConfig>());
        let Some(config) = config else { return Ok(Transformed::no(node)) };
        let Some(source) = config.file_source().downcast_ref::<ParquetSource>() else {
            return Ok(Transformed::no(node));
        };
        let readers = SanitizingReaderFactory::new(&context.runtime_env(), &config.object_store_url)?;
        let source = source.clone().with_parquet_file_reader_factory(Arc::new(readers));
        let config = FileScanConfigBuilder::from(config.clone()).with_source(Arc::new(source)).build();
        Ok(Transformed::yes(DataSourceExec::from_data_source(config) as Arc<dyn ExecutionPlan>))
    })
    .data()
}

/// Removes the minimum and maximum from the columns where they may be wrong, and checks the page index.
pub(super) fn sanitize_metadata(metadata: Arc<ParquetMetaData>) -> ParquetResult<Arc<ParquetMetaData>> {
    let metadata = with_counted_rows(metadata);
    let offsets = PageOffsets::of(&metadata)?;
    let mut builder = Arc::unwrap_or_clone(metadata).into_builder();
    let mut groups = builder.take_row_groups();
    let mut doubted = HashSet::new();
    for (at, group) in groups.iter_mut().enumerate() {
        for (column_at, column) in group.columns_mut().iter_mut().enumerate().filter(|(_, column)| is_doubted(column)) {
            if let Some(statistics) = column.statistics().map(without_bounds) {
                *column = column.clone().into_builder().set_statistics(statistics).build()?;
            }
            doubted.insert((at, column_at));
        }
    }
    let pages = builder.take_page_index().map(|all| Arc::new(SanitizedPageIndex { all, doubted, offsets }) as _);
    Ok(Arc::new(builder.set_row_groups(groups).set_page_index(pages).build()))
}

/// A page index that keeps all page offsets, but hides the bounds of untrusted columns.
#[derive(Debug)]
struct SanitizedPageIndex {
    all: Arc<dyn PageIndexProvider>,
    /// The untrusted columns, as pairs of row group and column.
    doubted: HashSet<(usize, usize)>,
    offsets: PageOffsets,
}

impl PageIndexProvider for SanitizedPageIndex {
    fn has_offset_indexes(&self) -> bool {
        self.all.has_offset_indexes()
    }

    fn has_column_indexes(&self) -> bool {
        self.all.has_column_indexes()
    }

    fn column_index(&self, group: usize, column: usize) -> Option<&ColumnIndexMetaData> {
        if self.doubted.contains(&(group, column)) { None } else { self.all.column_index(group, column) }
    }

    fn offset_index(&self, group: usize, column: usize) -> Option<&OffsetIndexMetaData> {
        self.all.offset_index(group, column)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

fn is_doubted(column: &ColumnChunkMetaData) -> bool {
    let descr = column.column_descr();
    let is_float = matches!(descr.physical_type(), Type::FLOAT | Type::DOUBLE)
        || matches!(descr.logical_type_ref(), Some(LogicalType::Float16));
    let is_bytes = matches!(descr.physical_type(), Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY);
    let order = descr.sort_order();
    let is_old = column.statistics().is_some_and(Statistics::is_min_max_deprecated);
    is_float || order == SortOrder::UNDEFINED || is_old && (is_bytes || order != SortOrder::SIGNED)
}

fn without_bounds(of: &Statistics) -> Statistics {
    let (distinct, nulls) = (of.distinct_count_opt(), of.null_count_opt());
    match of {
        Statistics::Boolean(_) => Statistics::boolean(None, None, distinct, nulls, false),
        Statistics::Int32(_) => Statistics::int32(None, None, distinct, nulls, false),
        Statistics::Int64(_) => Statistics::int64(None, None, distinct, nulls, false),
        Statistics::Int96(_) => Statistics::int96(None, None, distinct, nulls, false),
        Statistics::Float(_) => Statistics::float(None, None, distinct, nulls, false),
        Statistics::Double(_) => Statistics::double(None, None, distinct, nulls, false),
        Statistics::ByteArray(_) => Statistics::byte_array(None, None, distinct, nulls, false),
        Statistics::FixedLenByteArray(_) => Statistics::fixed_len_byte_array(None, None, distinct, nulls, false),
    }
}
