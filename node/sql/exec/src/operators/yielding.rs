//! Lets other tasks run after some batches.
//!
//! DataFusion's cooperative streams take from the task's budget before they poll their input. The budget is 128, so a
//! chain of more such streams never reaches its first one. These take from it when a batch has come.

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{FutureExt, Stream, StreamExt};
use shoal_arrow::single_input_plan_methods;
use tokio::task::coop::consume_budget;

pub(super) fn yielding(
    schema: SchemaRef,
    rows: impl Stream<Item = DfResult<RecordBatch>> + Send + 'static,
) -> SendableRecordBatchStream {
    Box::pin(RecordBatchStreamAdapter::new(schema, rows.then(|batch| consume_budget().map(|()| batch))))
}

/// Passes rows on through [`yielding`].
#[derive(Debug)]
pub(super) struct YieldingExec {
    pub input: Arc<dyn ExecutionPlan>,
}

impl DisplayAs for YieldingExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for YieldingExec {
    fn name(&self) -> &'static str {
        "YieldingExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    single_input_plan_methods!(input, |_, input| Ok(Arc::new(Self { input })));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        Ok(yielding(self.schema(), self.input.execute(partition, context)?))
    }
}
