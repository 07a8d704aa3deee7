//! The operator that writes to a database. It has one partition, since a transaction has one connection.

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning, PlanProperties,
};
use shoal_arrow::error::external;
use shoal_arrow::single_input_plan_methods;

use super::{PlannedWrite, answer_schema};
use crate::Databases;

/// Writes all rows of its input, and answers with their count.
#[derive(Debug)]
pub struct DatabaseWriteExec {
    pub write: Arc<PlannedWrite>,
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

impl DatabaseWriteExec {
    pub fn new(write: Arc<PlannedWrite>, mut input: Arc<dyn ExecutionPlan>) -> Self {
        if input.output_partitioning().partition_count() > 1 {
            input = Arc::new(CoalescePartitionsExec::new(input));
        }
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(answer_schema()),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Final,
            Boundedness::Bounded,
        ));
        Self { write, input, properties }
    }
}

impl DisplayAs for DatabaseWriteExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name(), self.write.request.url)
    }
}

impl ExecutionPlan for DatabaseWriteExec {
    fn name(&self) -> &'static str {
        "DatabaseWriteExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |this, input| Ok(Arc::new(Self::new(Arc::clone(&this.write), input))));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let (write, databases) = (Arc::clone(&self.write), Databases::of_session(context.session_config())?);
        let input = self.input.execute(partition, context)?;
        let answer = async move { write.run(&databases, input).await.map_err(external) };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), futures::stream::once(answer))))
    }
}
