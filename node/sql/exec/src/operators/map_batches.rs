//! Makes any number of batches of each batch, one at a time.

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{TryStreamExt, stream};
use shoal_arrow::single_input_plan_methods;

use super::yielding::yielding;

pub(super) type Batches = Box<dyn Iterator<Item = DfResult<RecordBatch>> + Send>;

#[derive(Clone)]
pub(super) struct MapBatchesExec {
    pub input: Arc<dyn ExecutionPlan>,
    pub properties: Arc<PlanProperties>,
    /// Takes a batch, and the schema of those that it makes.
    pub map: Arc<dyn Fn(RecordBatch, SchemaRef) -> Batches + Send + Sync>,
}

impl fmt::Debug for MapBatchesExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl DisplayAs for MapBatchesExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for MapBatchesExec {
    fn name(&self) -> &'static str {
        "MapBatchesExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    single_input_plan_methods!(input, |old, input| Ok(Arc::new(Self { input, ..old.clone() })));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let (map, schema) = (Arc::clone(&self.map), self.schema());
        let batches = self.input.execute(partition, context)?;
        Ok(yielding(self.schema(), batches.map_ok(move |it| stream::iter(map(it, Arc::clone(&schema)))).try_flatten()))
    }
}
