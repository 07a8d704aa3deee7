//! The operators of a write: they apply the table's rules, store files, and commit them.

use std::fmt;
use std::sync::Arc;

use arrow::array::{BinaryArray, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning, PlanProperties,
};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_arrow::error::external;
use shoal_arrow::single_input_plan_methods;
use shoal_delta::DeltaLog;
use shoal_exec::programs::ProgramRunner;
use shoal_optimizer::volatile;
use shoal_types::{Result, wire};

use super::commit::{answer_schema, commit};
use super::files::write_partition;
use super::keep::KeepStep;
use super::{FileLayout, RulesStep, WritePlan};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum WriteStep {
    Files(FileLayout),
    Commit(Box<WritePlan>),
    Rules(RulesStep),
    /// Like `Files`, but even few rows of a partition get a file of their own.
    SeparateFiles(FileLayout),
    Keep(KeepStep),
}

/// Performs one step of a write on each partition of its input.
#[derive(Debug)]
pub(crate) struct WriteExec {
    pub step: Arc<WriteStep>,
    input: Arc<dyn ExecutionPlan>,
    /// `None` while it is planned.
    runner: Option<Arc<ProgramRunner>>,
    properties: Arc<PlanProperties>,
}

impl WriteExec {
    pub(crate) fn try_new(
        step: Arc<WriteStep>,
        input: Arc<dyn ExecutionPlan>,
        runner: Option<Arc<ProgramRunner>>,
    ) -> DfResult<Self> {
        let schema = match step.as_ref() {
            WriteStep::Files(_) | WriteStep::SeparateFiles(_) | WriteStep::Keep(_) => reports_schema(),
            WriteStep::Commit(write) => answer_schema(write),
            WriteStep::Rules(rules) => rules.output_schema()?,
        };
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count()),
            EmissionType::Final,
            Boundedness::Bounded,
        ));
        Ok(Self { step, input, runner, properties })
    }
}

/// One column of encoded [`WriteReport`](super::files::WriteReport) values.
fn reports_schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("written", DataType::Binary, false)]))
}

impl DisplayAs for WriteExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let files = match self.step.as_ref() {
            WriteStep::Files(files) | WriteStep::SeparateFiles(files) | WriteStep::Rules(RulesStep { files, .. }) => {
                files
            }
            WriteStep::Commit(write) => &write.files,
            WriteStep::Keep(_) => return write!(f, "{}: kept rows", self.name()),
        };
        write!(f, "{}: {:?}", self.name(), files.folder)
    }
}

impl ExecutionPlan for WriteExec {
    fn name(&self) -> &'static str {
        match self.step.as_ref() {
            WriteStep::Files(_) | WriteStep::SeparateFiles(_) | WriteStep::Keep(_) => "WriteExec",
            WriteStep::Commit(_) => "CommitExec",
            WriteStep::Rules(_) => "RulesExec",
        }
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |this, input| {
        Ok(Arc::new(Self::try_new(Arc::clone(&this.step), input, this.runner.clone())?))
    });

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let runner =
            self.runner.clone().ok_or_else(|| internal_datafusion_err!("{} runs in tasks only", self.name()))?;
        let (step, input) = (Arc::clone(&self.step), self.input.execute(partition, context)?);
        let partitions = self.properties.partitioning.partition_count();
        let output = async move {
            let answer = match step.as_ref() {
                WriteStep::Rules(rules) => {
                    // The query's own calls of random() have the task's seed.
                    let seed = !volatile::seed(runner.output.task) ^ ((partition as u64) << 32);
                    let log = runner.io.table_store().map(|store| DeltaLog::new(store, &rules.files.folder));
                    return rules.clone().run(seed, log, input).await.map(StreamExt::boxed);
                }
                WriteStep::Keep(keep) => {
                    let report = BinaryArray::from_iter_values([keep.run(&runner, partitions, input).await?]);
                    Ok(RecordBatch::try_new(reports_schema(), vec![Arc::new(report)])?)
                }
                WriteStep::Files(layout) | WriteStep::SeparateFiles(layout) => {
                    let may_hand_over = matches!(*step, WriteStep::Files(_));
                    let written =
                        write_partition(layout, &runner, (partition, partitions), may_hand_over, input).await?;
                    let reports = written.iter().map(wire::encode).collect::<Result<Vec<_>>>().map_err(external)?;
                    Ok(RecordBatch::try_new(reports_schema(), vec![Arc::new(BinaryArray::from_iter_values(reports))])?)
                }
                WriteStep::Commit(write) => commit(write, &runner, input).await,
            };
            Ok(stream::iter([answer]).boxed())
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), stream::once(output).try_flatten())))
    }
}
