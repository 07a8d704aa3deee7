//! Wraps the scans that are left to DataFusion's Parquet reader, so that a damaged page is an error and not a panic.

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::datasource::physical_plan::ParquetSource;
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use shoal_arrow::parquet_pages::guarded_stream;
use shoal_arrow::single_input_plan_methods;

#[derive(Debug)]
pub(super) struct GuardedScanExec {
    scan: Arc<dyn ExecutionPlan>,
}

impl GuardedScanExec {
    /// Returns `None` unless `node` is a Parquet scan of DataFusion's.
    pub(super) fn of(node: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        node.downcast_ref::<DataSourceExec>()?.downcast_to_file_source::<ParquetSource>()?;
        Some(Self { scan: Arc::clone(node) })
    }
}

impl DisplayAs for GuardedScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for GuardedScanExec {
    fn name(&self) -> &'static str {
        "GuardedScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.scan.properties()
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    single_input_plan_methods!(scan, |_, scan| Ok(Arc::new(Self { scan })));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let batches = guarded_stream(self.scan.execute(partition, context)?);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}
