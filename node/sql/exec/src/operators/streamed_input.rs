//! Turns a stream of rows into a plan, so that one of DataFusion's operators can read it.

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use shoal_arrow::batches::BatchStream;

/// Serves a stream of rows, once.
pub(super) struct StreamedInput {
    schema: SchemaRef,
    rows: Mutex<Option<BatchStream>>,
}

impl StreamedInput {
    pub(super) fn plan(schema: SchemaRef, rows: BatchStream) -> DfResult<Arc<dyn ExecutionPlan>> {
        let input = Arc::new(Self { schema: Arc::clone(&schema), rows: Mutex::new(Some(rows)) });
        Ok(Arc::new(StreamingTableExec::try_new(schema, vec![input], None, [], false, None)?))
    }
}

impl fmt::Debug for StreamedInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StreamedInput")
    }
}

impl PartitionStream for StreamedInput {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let rows = self.rows.lock().take();
        let rows = rows.unwrap_or_else(|| stream::iter([internal_err!("a streamed input is read twice")]).boxed());
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), rows))
    }
}
