//! The Parquet scan operator, which takes the place of DataFusion's in a task's plan.

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::datasource::physical_plan::{FileScanConfig, FileSource, ParquetSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::leaf_plan_methods;

use super::cache::ColumnCache;
use super::coded_keys::CodedKeys;
use super::filter::{Predicate, coalesce};
use super::key_range::KeyRange;
use super::scan::ScanState;
use crate::snapshot::SnapshotStore;

/// The remote files of a partition that are opened before their rows are wanted.
const REMOTE_FILES_AHEAD: usize = 16;

/// Replaces DataFusion's Parquet scan and a filter above it, and reads column by column through the cache.
#[derive(Debug, Clone)]
pub(super) struct ColumnScanExec {
    reading: Arc<ScanState>,
    properties: Arc<PlanProperties>,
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

    pub(super) fn with_coded_keys(&self, coded_keys: CodedKeys) -> Self {
        Self { reading: Arc::new(ScanState { coded_keys, ..ScanState::clone(&self.reading) }), ..self.clone() }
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
        // DataFusion reads only the fields of a struct that a query needs.
        if columns.is_empty() || !read.fields().iter().all(|field| has_one_leaf(field.data_type())) {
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
            coded_keys: CodedKeys::default(),
        };
        Ok(Some(Self { reading: Arc::new(reading), properties: Arc::clone(node.properties()) }))
    }
}

fn has_one_leaf(of: &DataType) -> bool {
    match of {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            has_one_leaf(item.data_type())
        }
        other => !other.is_nested(),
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

    leaf_plan_methods!();

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let Some(files) = self.reading.config.file_groups.get(partition) else {
            return internal_err!("a scan has no partition {partition}");
        };
        let reading = Arc::clone(&self.reading);
        let ahead = if files.iter().any(|file| reading.is_remote(file)) { REMOTE_FILES_AHEAD } else { 1 };
        let batch_rows = reading.config.batch_size.unwrap_or(context.session_config().batch_size());
        let batches = stream::iter(files.files().to_vec())
            .map(move |file| Arc::clone(&reading).named_file(file, Arc::clone(&context)))
            .buffered(ahead)
            .try_flatten();
        let batches = match self.reading.predicate {
            Some(_) => coalesce(batches.boxed(), self.schema(), batch_rows),
            None => batches.try_filter(|batch| std::future::ready(batch.num_rows() > 0)).boxed(),
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}
