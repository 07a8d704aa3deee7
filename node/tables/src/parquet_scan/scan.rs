//! The Parquet scan operator, which combines cached and newly decoded columns.

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfig, FileScanConfigBuilder, FileSource, ParquetFileReaderFactory, ParquetSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, ReplaceChildrenOptions};
use futures::stream::{self, StreamExt, TryStreamExt};
use parquet::file::metadata::ParquetMetaData;
use shoal_arrow::batches::BatchStream;

use super::access::select_row_groups;
use super::cache::{ColumnCache, ColumnKey};
use super::compact::CompactArray;
use super::decode::{CompactStream, FileDecoder};
use super::filter::{Predicate, ScanFilter, coalesce};
use super::key_range::KeyRange;
use super::row_group::{CacheName, ColumnMerger, RowGroup};
use crate::snapshot::SnapshotStore;

/// If the selected pages hold at most this share of a row group's rows, only they are read.
const PAGES_SHARE: usize = 4;

/// The remote files of a partition that are opened before their rows are wanted.
const REMOTE_FILES_AHEAD: usize = 16;

/// Replaces DataFusion's Parquet scan and a filter above it, and reads column by column through the cache.
#[derive(Debug, Clone)]
pub(super) struct ColumnScanExec {
    reading: Arc<ScanState>,
    properties: Arc<PlanProperties>,
}

/// The state that a scan's streams share.
#[derive(Debug, Clone)]
struct ScanState {
    config: FileScanConfig,
    source: ParquetSource,
    readers: Arc<dyn ParquetFileReaderFactory>,
    cache: Arc<ColumnCache>,
    store: Arc<SnapshotStore>,
    /// The indexes of the table columns that are read.
    columns: Vec<usize>,
    /// The schema of those columns. `exprs` computes the unfiltered columns from them.
    read: SchemaRef,
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    predicate: Option<Predicate>,
    /// The unfiltered columns that the scan returns, and their schema.
    projection: Vec<usize>,
    schema: SchemaRef,
    /// The key ranges of joins, by table column.
    ranges: Vec<(Column, Arc<KeyRange>)>,
    /// The same ranges, by unfiltered column.
    keys: Vec<(usize, Arc<KeyRange>)>,
}

impl ColumnScanExec {
    /// Returns a scan that skips row groups without a key in `range`, or `None` if the column is computed.
    pub(super) fn with_range(&self, column: usize, range: &Arc<KeyRange>) -> Option<Self> {
        let mut reading = ScanState::clone(&self.reading);
        let column = *reading.projection.get(column)?;
        let read = reading.exprs.get(column)?.downcast_ref::<Column>()?;
        let place = *reading.columns.get(read.index())?;
        reading.keys.push((column, Arc::clone(range)));
        reading.ranges.push((Column::new(read.name(), place), Arc::clone(range)));
        Some(Self { reading: Arc::new(reading), properties: Arc::clone(&self.properties) })
    }

    /// Returns a scan that does the work of `filter`, whose input this is, if it can.
    pub(super) fn with_filter(&self, filter: &FilterExec) -> Option<Self> {
        if self.reading.predicate.is_some() || filter.fetch().is_some() || is_volatile(filter.predicate()) {
            return None;
        }
        let mut reading = ScanState::clone(&self.reading);
        reading.predicate = Some(Predicate::new(filter.predicate(), &reading.schema));
        reading.projection = filter.projection().as_deref().map_or(reading.projection, <[usize]>::to_vec);
        reading.schema = filter.schema();
        Some(Self { reading: Arc::new(reading), properties: Arc::clone(filter.properties()) })
    }

    /// Returns the replacement for `node`, if that is a Parquet scan whose columns can be cached separately.
    pub(super) fn of(
        node: &Arc<dyn ExecutionPlan>,
        cache: &Arc<ColumnCache>,
        store: &Arc<SnapshotStore>,
    ) -> DfResult<Option<Self>> {
        let config =
            node.downcast_ref::<DataSourceExec>().and_then(|scan| scan.data_source().downcast_ref::<FileScanConfig>());
        // With a limit, most of a row group would be decoded for nothing.
        let Some(config) = config.filter(|config| config.limit.is_none()) else { return Ok(None) };
        let Some(source) = config.file_source().downcast_ref::<ParquetSource>() else { return Ok(None) };
        let Some(readers) = source.parquet_file_reader_factory() else { return Ok(None) };
        let table = source.table_schema().table_schema();
        let exprs: Vec<Arc<dyn PhysicalExpr>> = match source.projection() {
            Some(exprs) => exprs.expr_iter().collect(),
            None => return Ok(None),
        };
        let mut columns: Vec<usize> = exprs.iter().flat_map(collect_columns).map(|column| column.index()).collect();
        columns.sort_unstable();
        columns.dedup();
        let read: SchemaRef = Arc::new(table.project(&columns)?);
        // DataFusion reads only the parts of a nested column that a query needs.
        if columns.is_empty() || read.fields().iter().any(|field| field.data_type().is_nested()) {
            return Ok(None);
        }
        let exprs = exprs.into_iter().map(|expr| reassign_expr_columns(expr, &read)).collect::<DfResult<_>>()?;
        let reading = ScanState {
            config: config.clone(),
            source: source.clone(),
            readers: Arc::clone(readers),
            cache: Arc::clone(cache),
            store: Arc::clone(store),
            columns,
            read,
            exprs,
            predicate: None,
            projection: (0..node.schema().fields().len()).collect(),
            schema: node.schema(),
            ranges: Vec::new(),
            keys: Vec::new(),
        };
        Ok(Some(Self { reading: Arc::new(reading), properties: Arc::clone(node.properties()) }))
    }
}

impl DisplayAs for ColumnScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.reading.read.fields().iter().map(|field| field.name().as_str()).collect();
        write!(f, "ColumnScanExec: columns=[{}]", names.join(", "))
    }
}

impl ExecutionPlan for ColumnScanExec {
    fn name(&self) -> &'static str {
        "ColumnScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> DfResult<TreeNodeRecursion>,
    ) -> DfResult<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn replace_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
        _: ReplaceChildrenOptions,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Arc<dyn ExecutionPlan>>) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let Some(files) = self.reading.config.file_groups.get(partition) else {
            return internal_err!("a scan has no partition {partition}");
        };
        let reading = Arc::clone(&self.reading);
        let is_remote =
            |file: &PartitionedFile| reading.store.snapshot(file.path().as_ref()).is_ok_and(|its| its.is_remote());
        let ahead = if files.iter().any(is_remote) { REMOTE_FILES_AHEAD } else { 1 };
        let batch_rows = context.session_config().batch_size();
        let batches = stream::iter(files.files().to_vec())
            .map(move |file| Arc::clone(&reading).file(file, Arc::clone(&context)))
            .buffered(ahead)
            .try_flatten();
        let batches = match self.reading.predicate {
            Some(_) => coalesce(batches.boxed(), self.schema(), batch_rows),
            None => batches.try_filter(|batch| std::future::ready(batch.num_rows() > 0)).boxed(),
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}

impl ScanState {
    async fn file(self: Arc<Self>, file: PartitionedFile, context: Arc<TaskContext>) -> DfResult<BatchStream> {
        let mut reader = self.readers.create_reader(0, file.clone(), None, &ExecutionPlanMetricsSet::new())?;
        let metadata = reader.get_metadata(None).await?;
        let stored = file.path().as_ref();
        let name =
            CacheName { stored: stored.into(), constants: format!("{stored}{:?}", file.partition_values).into() };
        let table = self.source.table_schema().table_schema();
        let ranges: Vec<_> = self.ranges.iter().filter_map(|(column, range)| range.filter(column, table)).collect();
        let accesses = select_row_groups(&self.source, &file, &metadata, &ranges)?.into_inner().into_iter().enumerate();
        let groups: Vec<RowGroup> =
            accesses.filter_map(|(at, access)| self.row_group(&name, at, access, &metadata)).collect();
        self.read_ahead(stored, &groups, &metadata);
        let runs = groups.chunk_by(|one, next| one.missing == next.missing && one.is_whole() == next.is_whole());
        let streams: Vec<_> = runs.map(|run| self.run(&file, &metadata, run.to_vec(), &context)).collect();
        let mut filter = ScanFilter::new(self.predicate.clone(), self.projection.clone(), Arc::clone(&self.schema));
        for (column, range) in &self.keys {
            range.bloom.get().into_iter().for_each(|bloom| filter.add_bloom(*column, bloom));
        }
        let filtered = move |read: DfResult<Vec<CompactArray>>| {
            let read = read?;
            let rows = read.first().map_or(0, |column| column.rows().len());
            filter.apply(&self.compute(&read, rows)?, rows)
        };
        Ok(stream::iter(streams).try_flatten().map(filtered).boxed())
    }

    /// Announces the columns that the scan of a remote file will decode.
    fn read_ahead(&self, key: &str, groups: &[RowGroup], metadata: &ParquetMetaData) {
        let Some(snapshot) = self.store.snapshot(key).ok().filter(|snapshot| snapshot.is_remote()) else { return };
        let table = self.source.table_schema().table_schema();
        for group in groups.iter().filter(|group| group.is_whole()) {
            let is_missing = |name: &str| group.missing.iter().any(|at| table.field(*at).name() == name);
            let columns = metadata.row_group(group.at).columns().iter();
            let columns = columns.filter(|column| matches!(column.column_path().parts(), [name] if is_missing(name)));
            let ranges = columns.map(|column| column.byte_range()).map(|(at, bytes)| at..at.saturating_add(bytes));
            self.store.read_ahead(snapshot, &ranges.collect::<Vec<_>>());
        }
    }

    /// Plans the read of a row group. Returns `None` if no row is selected.
    fn row_group(
        &self,
        file: &CacheName,
        at: usize,
        access: RowGroupAccess,
        metadata: &ParquetMetaData,
    ) -> Option<RowGroup> {
        let all = usize::try_from(metadata.row_group(at).num_rows()).unwrap_or(usize::MAX);
        let access = match access {
            RowGroupAccess::Skip => return None,
            RowGroupAccess::Selection(pages) if pages.row_count() <= all / PAGES_SHARE => {
                RowGroupAccess::Selection(pages)
            }
            RowGroupAccess::Selection(_) | RowGroupAccess::Scan => RowGroupAccess::Scan,
        };
        let (rows, known, unknown) = match &access {
            RowGroupAccess::Selection(pages) => (pages.row_count(), vec![None; self.columns.len()], Vec::new()),
            _ => {
                let known: Vec<_> = self.keys(file, at).map(|key| self.cache.get(&key)).collect();
                let unknown = self.keys(file, at).zip(&known).filter(|(_, known)| known.is_none()).map(|(key, _)| key);
                let unknown = unknown.collect();
                (all, known, unknown)
            }
        };
        let missing = self.columns.iter().zip(&known).filter(|(_, known)| known.is_none()).map(|(at, _)| *at).collect();
        (rows > 0).then_some(RowGroup { at, rows, access, known, missing, missing_keys: unknown })
    }

    /// Returns the cache keys of a row group's columns.
    fn keys(&self, file: &CacheName, row_group: usize) -> impl Iterator<Item = ColumnKey> {
        let stored_columns = self.source.table_schema().file_schema().fields().len();
        self.read.fields().iter().zip(&self.columns).map(move |(field, at)| ColumnKey {
            file: Arc::clone(if *at < stored_columns { &file.stored } else { &file.constants }),
            row_group,
            name: field.name().clone(),
            data_type: field.data_type().clone(),
        })
    }

    /// Reads adjacent row groups for which the cache lacks the same columns.
    fn run(
        &self,
        file: &PartitionedFile,
        metadata: &Arc<ParquetMetaData>,
        groups: Vec<RowGroup>,
        context: &Arc<TaskContext>,
    ) -> DfResult<CompactStream> {
        let Some(first) = groups.first().filter(|group| !group.missing.is_empty()) else {
            let of_group = |group: RowGroup| {
                let batches = group.known.iter().flatten().map(|column| column.batches.len()).max().unwrap_or(0);
                stream::iter((0..batches).map(move |batch| group.columns(batch, Vec::new())))
            };
            return Ok(stream::iter(groups).flat_map(of_group).boxed());
        };
        let decoded = match self.decoder(first, metadata, context) {
            Some(decoder) => {
                let reader = self.readers.create_reader(0, file.clone(), None, &ExecutionPlanMetricsSet::new())?;
                decoder.stream(reader, groups.iter().map(|group| group.at).collect())
            }
            None => {
                let plain = |batch: RecordBatch| batch.columns().iter().cloned().map(CompactArray::Plain).collect();
                self.decode_and_adapt(file, metadata.num_row_groups(), &groups, context)?.map_ok(plain).boxed()
            }
        };
        let mut merger = ColumnMerger::new(groups, Arc::clone(&self.cache));
        Ok(decoded.map(move |batch| merger.columns(batch?)).boxed())
    }

    /// Returns a decoder of the missing columns, if the whole row group is read and the file has them as the table does.
    fn decoder(&self, group: &RowGroup, metadata: &Arc<ParquetMetaData>, context: &TaskContext) -> Option<FileDecoder> {
        let stored = self.source.table_schema().file_schema().fields();
        let fields: Vec<_> =
            group.missing.iter().map(|at| stored.get(*at).map(AsRef::as_ref)).collect::<Option<_>>()?;
        let batch_rows = context.session_config().batch_size();
        group.is_whole().then(|| FileDecoder::new(&self.source, metadata, &fields, batch_rows))?
    }

    /// Decodes the missing columns of some row groups with DataFusion's reader, which casts and adds columns.
    fn decode_and_adapt(
        &self,
        file: &PartitionedFile,
        count: usize,
        groups: &[RowGroup],
        context: &Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let mut plan = ParquetAccessPlan::new_none(count);
        groups.iter().for_each(|group| plan.set(group.at, group.access.clone()));
        let missing = groups.first().map(|group| group.missing.clone());
        let file = PartitionedFile { range: None, ..file.clone() }.with_extension(plan);
        let source = ParquetSource::new(self.source.table_schema().clone())
            .with_table_parquet_options(self.source.table_parquet_options().clone())
            .with_parquet_file_reader_factory(Arc::clone(&self.readers));
        let config = FileScanConfigBuilder::new(self.config.object_store_url.clone(), Arc::new(source))
            .with_file_groups(vec![FileGroup::new(vec![file])])
            .with_projection_indices(missing)?
            .build();
        DataSourceExec::from_data_source(config).execute(0, Arc::clone(context))
    }

    /// Computes the unfiltered columns of a batch from those that were read.
    fn compute(&self, read: &[CompactArray], rows: usize) -> DfResult<Vec<CompactArray>> {
        let mut expanded = None;
        let column = |expr: &Arc<dyn PhysicalExpr>| {
            if let Some(column) = expr.downcast_ref::<Column>().and_then(|column| read.get(column.index())) {
                return Ok(column.clone());
            }
            let batch = match expanded.take() {
                Some(batch) => batch,
                None => {
                    let columns = read.iter().map(CompactArray::expand).collect::<Result<_, _>>()?;
                    RecordBatch::try_new(Arc::clone(&self.read), columns)?
                }
            };
            Ok(CompactArray::Plain(expr.evaluate(expanded.insert(batch))?.into_array(rows)?))
        };
        self.exprs.iter().map(column).collect()
    }
}
