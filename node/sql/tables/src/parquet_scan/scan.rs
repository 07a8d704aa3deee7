//! Scans one Parquet file: plans where each column of a row group comes from, and filters the batches.

use std::mem::take;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfig, FileScanConfigBuilder, FileSource, ParquetFileReaderFactory, ParquetSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use futures::stream::{self, StreamExt, TryStreamExt};
use parquet::file::metadata::ParquetMetaData;
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::{external, in_file};
use shoal_arrow::parquet_pages::guarded_stream;

use super::access::select_row_groups;
use super::cache::{ColumnCache, ColumnKey};
use super::coded_keys::CodedKeys;
use super::compact::CompactArray;
use super::decode::{CompactStream, FileDecoder};
use super::deferred::{DeferredColumn, DeferredReader};
use super::filter::{Predicate, ScanFilter};
use super::key_range::KeyRange;
use super::old_calendar;
use super::row_group::{CacheName, ColumnMerger, RowGroup};
use crate::snapshot::SnapshotStore;
use crate::table::parquet_batch_rows;

/// If the selected pages hold at most this share of a row group's rows, only they are read.
const PAGES_SHARE: usize = 4;

/// The state that a scan's streams share.
#[derive(Debug, Clone)]
pub(super) struct ScanState {
    pub config: FileScanConfig,
    pub source: ParquetSource,
    pub readers: Arc<dyn ParquetFileReaderFactory>,
    pub cache: Arc<ColumnCache>,
    pub store: Arc<SnapshotStore>,
    /// The indexes of the table columns that are read.
    pub columns: Vec<usize>,
    /// The schema of those columns. `exprs` computes the unfiltered columns from them.
    pub read: SchemaRef,
    pub exprs: Vec<Arc<dyn PhysicalExpr>>,
    pub predicate: Option<Predicate>,
    /// The unfiltered columns that the scan returns, and their schema.
    pub projection: Vec<usize>,
    pub schema: SchemaRef,
    /// The key ranges of joins, by table column.
    pub ranges: Vec<(Column, Arc<KeyRange>)>,
    /// The same ranges, by unfiltered column.
    pub keys: Vec<(usize, Arc<KeyRange>)>,
    pub coded_keys: CodedKeys,
}

impl ScanState {
    /// Like [`Self::file`], with the name of the file in its errors. A task may read several.
    pub(super) async fn named_file(
        self: Arc<Self>,
        file: PartitionedFile,
        context: Arc<TaskContext>,
    ) -> DfResult<BatchStream> {
        let name = self.store.snapshot(file.path().as_ref()).map_err(external)?.name.clone();
        let batches = self.file(file, context).await.map_err(|error| in_file(error, &name))?;
        Ok(batches.map(move |batch| batch.map_err(|error| in_file(error, &name))).boxed())
    }

    async fn file(self: Arc<Self>, file: PartitionedFile, context: Arc<TaskContext>) -> DfResult<BatchStream> {
        let mut reader = self.readers.create_reader(0, file.clone(), None, &ExecutionPlanMetricsSet::new())?;
        let metadata = reader.get_metadata(None).await?;
        let stored = file.path().as_ref();
        let name =
            CacheName { stored: stored.into(), constants: format!("{stored}{:?}", file.partition_values).into() };
        let table = self.source.table_schema().table_schema();
        old_calendar::check(stored, &metadata, |name| self.read.column_with_name(name).is_some())?;
        let ranges: Vec<_> = self.ranges.iter().filter_map(|(column, range)| range.filter(column, table)).collect();
        let accesses = select_row_groups(&self.source, &file, &metadata, &ranges)?.into_inner().into_iter().enumerate();
        let mut groups: Vec<RowGroup> =
            accesses.filter_map(|(at, access)| self.row_group(&name, at, access, &metadata)).collect();
        let mut filter = ScanFilter::new(self.predicate.clone(), self.projection.clone(), Arc::clone(&self.schema));
        filter.coded_keys = self.coded_keys.clone();
        for (column, range) in &self.keys {
            range.bloom.get().into_iter().for_each(|bloom| filter.add_bloom(*column, bloom));
        }
        // A second request for a remote row group would cost more than it saves.
        let decoder = if self.is_remote(&file) { None } else { self.defer(&mut groups, &filter, &metadata, &context) };
        let deferred =
            decoder.map(|decoder| DeferredReader::new(decoder, reader, Arc::clone(&self.cache), groups.clone()));
        self.read_ahead(stored, &groups, &metadata);
        let runs = groups.chunk_by(|one, next| one.missing == next.missing && one.is_whole() == next.is_whole());
        let streams: Vec<_> = runs.map(|run| self.run(&file, &metadata, run.to_vec(), &context)).collect();
        let batches = stream::iter(streams).try_flatten().boxed();
        let filtered = stream::try_unfold((self, batches, filter, deferred), |mut state| async move {
            let (scan, batches, filter, deferred) = &mut state;
            let Some(read) = batches.try_next().await? else { return DfResult::Ok(None) };
            Ok(Some((scan.filter_batch(read, filter, deferred.as_mut()).await?, state)))
        });
        Ok(filtered.boxed())
    }

    pub(super) fn is_remote(&self, file: &PartitionedFile) -> bool {
        self.store.snapshot(file.path().as_ref()).is_ok_and(|snapshot| snapshot.is_remote())
    }

    async fn filter_batch(
        &self,
        mut read: Vec<CompactArray>,
        filter: &mut ScanFilter,
        deferred: Option<&mut DeferredReader>,
    ) -> DfResult<RecordBatch> {
        let rows = read.iter().map(|column| column.rows().len()).max().unwrap_or(0);
        let mut columns = self.compute(&read, rows)?;
        let selection = filter.select(&columns, rows)?;
        if let Some(deferred) = deferred {
            deferred.advance(rows, (selection.count() > 0).then_some(&mut read[..])).await?;
            columns = self.compute(&read, rows)?;
        }
        filter.project(&selection, &columns)
    }

    /// Defers the missing columns that `filter` does not test, unless the cache wants them. Returns their decoder.
    fn defer(
        &self,
        groups: &mut [RowGroup],
        filter: &ScanFilter,
        metadata: &Arc<ParquetMetaData>,
        context: &TaskContext,
    ) -> Option<FileDecoder> {
        let mut is_tested = vec![false; self.columns.len()];
        for (column, expr) in self.exprs.iter().enumerate() {
            *is_tested.get_mut(expr.downcast_ref::<Column>()?.index())? |= filter.tests(column);
        }
        if !is_tested.contains(&true) || groups.iter().all(|group| group.missing_keys.is_empty()) {
            return None;
        }
        let stored = self.source.table_schema().file_schema().fields();
        let untested = self.columns.iter().zip(is_tested).filter(|(at, is_tested)| !is_tested && **at < stored.len());
        let untested: Vec<usize> = untested.map(|(at, _)| *at).collect();
        let decoder = (!untested.is_empty()).then(|| self.decoder(&untested, metadata, context))??;
        for group in groups.iter_mut().filter(|group| group.is_whole()) {
            for (at, key) in take(&mut group.missing).into_iter().zip(take(&mut group.missing_keys)) {
                match (self.columns.binary_search(&at), untested.binary_search(&at)) {
                    (Ok(place), Ok(field)) if !self.cache.has_seen(&key) => {
                        group.deferred.push(DeferredColumn { place, field, key });
                    }
                    _ => {
                        group.missing.push(at);
                        group.missing_keys.push(key);
                    }
                }
            }
        }
        Some(decoder)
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
        (rows > 0).then_some(RowGroup { at, rows, access, known, deferred: Vec::new(), missing, missing_keys: unknown })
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
        let decoded = match first.is_whole().then(|| self.decoder(&first.missing, metadata, context)).flatten() {
            Some(decoder) => {
                let reader = self.readers.create_reader(0, file.clone(), None, &ExecutionPlanMetricsSet::new())?;
                decoder.stream(reader, groups.iter().map(|group| group.at).collect())
            }
            None => {
                let plain = |batch: RecordBatch| batch.columns().iter().cloned().map(CompactArray::Plain).collect();
                guarded_stream(self.decode_and_adapt(file, metadata, &groups, context)?).map_ok(plain).boxed()
            }
        };
        let mut merger = ColumnMerger::new(groups, Arc::clone(&self.cache));
        Ok(decoded.map(move |batch| merger.columns(batch?)).boxed())
    }

    /// Returns a decoder of some table columns, if the file has them as the table does.
    fn decoder(
        &self,
        columns: &[usize],
        metadata: &Arc<ParquetMetaData>,
        context: &TaskContext,
    ) -> Option<FileDecoder> {
        let stored = self.source.table_schema().file_schema().fields();
        let fields: Vec<_> = columns.iter().map(|at| stored.get(*at).map(AsRef::as_ref)).collect::<Option<_>>()?;
        FileDecoder::new(&self.source, metadata, &fields, batch_rows(metadata, context))
    }

    /// Decodes the missing columns of some row groups with DataFusion's reader, which casts and adds columns.
    fn decode_and_adapt(
        &self,
        file: &PartitionedFile,
        metadata: &ParquetMetaData,
        groups: &[RowGroup],
        context: &Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let mut plan = ParquetAccessPlan::new_none(metadata.num_row_groups());
        groups.iter().for_each(|group| plan.set(group.at, group.access.clone()));
        let missing = groups.first().map(|group| group.missing.clone());
        let file = PartitionedFile { range: None, ..file.clone() }.with_extension(plan);
        let source = ParquetSource::new(self.source.table_schema().clone())
            .with_table_parquet_options(self.source.table_parquet_options().clone())
            .with_parquet_file_reader_factory(Arc::clone(&self.readers));
        let config = FileScanConfigBuilder::new(self.config.object_store_url.clone(), Arc::new(source))
            .with_file_groups(vec![FileGroup::new(vec![file])])
            .with_batch_size(Some(batch_rows(metadata, context)))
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

/// The file alone decides this, so that cached columns line up with those that are decoded later.
fn batch_rows(metadata: &ParquetMetaData, context: &TaskContext) -> usize {
    parquet_batch_rows(metadata).min(context.session_config().batch_size())
}
