//! The Parquet scan operator, which combines cached and newly decoded columns.

use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result as DfResult, internal_datafusion_err, internal_err};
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
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, ReplaceChildrenOptions};
use futures::stream::{self, StreamExt, TryStreamExt};
use parquet::file::metadata::ParquetMetaData;
use shoal_arrow::batches::BatchStream;
use shoal_arrow::bloom::RuntimeFilter;

use super::access::select_row_groups;
use super::cache::{ColumnCache, ColumnKey, DecodedColumn, RetainedMemory};
use super::key_range::KeyRange;
use crate::snapshot::SnapshotStore;

/// If the selected pages hold at most this share of a row group's rows, only they are read.
const PAGES_SHARE: usize = 4;

/// The remote files of a partition that are opened before their rows are wanted.
const REMOTE_FILES_AHEAD: usize = 16;

/// Replaces DataFusion's Parquet scan, and reads column by column through the cache.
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
    /// The schema of those columns. `exprs` computes the scan's output from them.
    read: SchemaRef,
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    schema: SchemaRef,
    /// The key ranges of joins, by table column.
    ranges: Vec<(Column, Arc<KeyRange>)>,
    /// The same ranges, by output column.
    keys: Vec<(Column, Arc<KeyRange>)>,
}

impl ColumnScanExec {
    /// Returns a scan that skips row groups without a key in `range`, or `None` if the column is computed.
    pub(super) fn with_range(&self, column: usize, range: &Arc<KeyRange>) -> Option<Self> {
        let mut reading = ScanState::clone(&self.reading);
        let read = reading.exprs.get(column)?.downcast_ref::<Column>()?;
        let place = *reading.columns.get(read.index())?;
        reading.keys.push((Column::new(reading.schema.field(column).name(), column), Arc::clone(range)));
        reading.ranges.push((Column::new(read.name(), place), Arc::clone(range)));
        Some(Self { reading: Arc::new(reading), properties: Arc::clone(&self.properties) })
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
        let batches = stream::iter(files.files().to_vec())
            .map(move |file| Arc::clone(&reading).file(file, Arc::clone(&context)))
            .buffered(ahead)
            .try_flatten();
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
        let count = metadata.num_row_groups();
        let streams: Vec<_> = runs.map(|run| Arc::clone(&self).run(&file, count, run.to_vec(), &context)).collect();
        Ok(self.apply_runtime_filters(stream::iter(streams).try_flatten().boxed()))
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

    /// Drops most of the rows that have no join partner.
    fn apply_runtime_filters(&self, batches: BatchStream) -> BatchStream {
        let runtime_filter = |(key, range): &(Column, Arc<KeyRange>)| {
            Some(RuntimeFilter::new(Arc::clone(range.bloom.get()?), vec![Arc::new(key.clone())]))
        };
        let mut sieves: Vec<RuntimeFilter> = self.keys.iter().filter_map(runtime_filter).collect();
        let sifted = batches
            .map(move |batch| sieves.iter_mut().try_fold(batch?, |batch, runtime_filter| runtime_filter.filter(batch)));
        sifted.try_filter(|batch| std::future::ready(batch.num_rows() > 0)).boxed()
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
        let (rows, known) = match &access {
            RowGroupAccess::Selection(pages) => (pages.row_count(), vec![None; self.columns.len()]),
            _ => (all, self.keys(file, at).map(|key| self.cache.get(&key)).collect()),
        };
        let missing = self.columns.iter().zip(&known).filter(|(_, known)| known.is_none()).map(|(at, _)| *at).collect();
        (rows > 0).then(|| RowGroup { file: file.clone(), at, rows, access, known, missing })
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
        self: Arc<Self>,
        file: &PartitionedFile,
        count: usize,
        groups: Vec<RowGroup>,
        context: &Arc<TaskContext>,
    ) -> DfResult<BatchStream> {
        if groups.first().is_none_or(|group| group.missing.is_empty()) {
            let of_group = move |group: RowGroup| {
                let this = Arc::clone(&self);
                let batches = group.known.iter().flatten().map(|column| column.batches.len()).max().unwrap_or(0);
                stream::iter((0..batches).map(move |batch| this.project_batch(group.columns(batch, &[])?)))
            };
            return Ok(stream::iter(groups).flat_map(of_group).boxed());
        }
        let decoded = self.decode(file, count, &groups, context)?;
        let mut joining = ColumnMerger::new(groups.into_iter());
        Ok(decoded.map(move |batch| self.project_batch(joining.columns(&batch?, &self)?)).boxed())
    }

    /// Decodes the missing columns of some row groups with DataFusion's reader.
    fn decode(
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

    /// Computes an output batch from the columns that were read.
    fn project_batch(&self, columns: Vec<ArrayRef>) -> DfResult<RecordBatch> {
        let read = RecordBatch::try_new(Arc::clone(&self.read), columns)?;
        let rows = read.num_rows();
        let made = self.exprs.iter().map(|expr| expr.evaluate(&read)?.into_array(rows)).collect::<DfResult<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), made, &options)?)
    }
}

/// What the cache calls a file.
#[derive(Debug, Clone)]
struct CacheName {
    stored: Arc<str>,
    /// For the columns that the table gives the file, which another table or version may give other values.
    constants: Arc<str>,
}

/// A row group of which some or all rows are selected.
#[derive(Debug, Clone)]
struct RowGroup {
    file: CacheName,
    at: usize,
    /// The number of selected rows.
    rows: usize,
    access: RowGroupAccess,
    /// The cache entry of each column that is read, if there is one.
    known: Vec<Option<DecodedColumn>>,
    /// The table indexes of the other columns.
    missing: Vec<usize>,
}

impl RowGroup {
    fn is_whole(&self) -> bool {
        matches!(self.access, RowGroupAccess::Scan)
    }

    /// Merges the cached and the newly decoded columns of one batch.
    fn columns(&self, batch: usize, decoded: &[ArrayRef]) -> DfResult<Vec<ArrayRef>> {
        let mut decoded = decoded.iter();
        let column = |known: &Option<DecodedColumn>| match known {
            Some(column) => column.batches.get(batch).cloned(),
            None => decoded.next().cloned(),
        };
        let columns: Option<Vec<_>> = self.known.iter().map(column).collect();
        columns.ok_or_else(|| internal_datafusion_err!("columns of a row group have different batches"))
    }
}

/// Combines decoded batches with cached columns, and adds the decoded columns to the cache.
struct ColumnMerger {
    groups: std::vec::IntoIter<RowGroup>,
    group: Option<RowGroup>,
    batches: usize,
    rows: usize,
    collected: Vec<ColumnCollector>,
}

impl ColumnMerger {
    fn new(groups: std::vec::IntoIter<RowGroup>) -> Self {
        Self { groups, group: None, batches: 0, rows: 0, collected: Vec::new() }
    }

    /// Returns all columns of the next batch. Batches never span row groups.
    fn columns(&mut self, batch: &RecordBatch, reading: &ScanState) -> DfResult<Vec<ArrayRef>> {
        let group = match self.group.take() {
            Some(group) => group,
            None => {
                let group = self.groups.next();
                let group = group.ok_or_else(|| internal_datafusion_err!("more rows than a file's row groups have"))?;
                (self.batches, self.rows) = (0, 0);
                let keys = reading.keys(&group.file, group.at).zip(&group.known).filter(|(_, known)| known.is_none());
                let is_kept = group.is_whole();
                self.collected =
                    keys.filter(|_| is_kept).map(|(key, _)| ColumnCollector::new(key, &reading.cache)).collect();
                group
            }
        };
        for (collected, array) in self.collected.iter_mut().zip(batch.columns()) {
            collected.push(array);
        }
        let columns = group.columns(self.batches, batch.columns())?;
        (self.batches, self.rows) = (self.batches + 1, self.rows + batch.num_rows());
        if self.rows > group.rows {
            return internal_err!("a batch spans row groups");
        }
        if self.rows == group.rows {
            self.collected.drain(..).for_each(|column| column.keep(&reading.cache));
        } else {
            self.group = Some(group);
        }
        Ok(columns)
    }
}

/// Collects a column for the cache, and discards it if it grows too large.
struct ColumnCollector {
    key: ColumnKey,
    batches: Vec<ArrayRef>,
    held: RetainedMemory,
    bytes_max: u64,
}

impl ColumnCollector {
    fn new(key: ColumnKey, cache: &ColumnCache) -> Self {
        Self { key, batches: Vec::new(), held: RetainedMemory::default(), bytes_max: cache.column_bytes_max() }
    }

    fn push(&mut self, array: &ArrayRef) {
        if self.held.bytes > self.bytes_max {
            return;
        }
        self.held.add(&array.to_data());
        self.batches.push(Arc::clone(array));
        if self.held.bytes > self.bytes_max {
            self.batches = Vec::new();
        }
    }

    fn keep(self, cache: &ColumnCache) {
        cache.insert(self.key, self.batches, self.held.bytes);
    }
}
