use std::fmt;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchReceiverStream;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning, PlanProperties,
};
use shoal_arrow::object_pieces::pieces_schema;
use shoal_arrow::single_input_plan_methods;

use super::reuse::KeptResults;
use super::{
    ProgramFeed, ProgramRole, ProgramRunner, ProgramWork, StepOutput, output, portions, records_schema, rows, text,
};

/// Batches that wait for the next operator.
const BATCHES_AHEAD: usize = 2;

/// Runs a program over each partition of its input, or stores what a program wrote.
#[derive(Debug)]
pub struct ProgramExec {
    pub work: Arc<ProgramWork>,
    input: Arc<dyn ExecutionPlan>,
    /// `None` while it is planned.
    runner: Option<Arc<ProgramRunner>>,
    properties: Arc<PlanProperties>,
}

impl ProgramExec {
    pub fn new(work: Arc<ProgramWork>, input: Arc<dyn ExecutionPlan>, runner: Option<Arc<ProgramRunner>>) -> Self {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(decode_schema(&work, &input.schema())),
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        ));
        Self { work, input, runner, properties }
    }
}

fn decode_schema(work: &ProgramWork, input: &SchemaRef) -> SchemaRef {
    match work {
        ProgramWork::Program(step) => match step.output {
            StepOutput::Records => records_schema(),
            StepOutput::Pieces(_) | StepOutput::Parquet => pieces_schema(),
            StepOutput::Streams => rows::streams_schema(),
        },
        ProgramWork::Store { .. } => output::stored_schema(),
        ProgramWork::Publish(_) | ProgramWork::PublishEach { .. } => output::published_schema(),
        ProgramWork::CountRows => portions::count_schema(),
        ProgramWork::NumberPortions { .. } => portions::numbered_schema(input),
    }
}

impl DisplayAs for ProgramExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.work.as_ref() {
            ProgramWork::Program(step) => write!(f, "ProgramExec: {} {:?}", step.role.as_str(), step.command),
            ProgramWork::Store { folder } => write!(f, "StoreExec: {folder:?}"),
            ProgramWork::Publish(output) => write!(f, "PublishExec: {:?}", output.folder),
            ProgramWork::PublishEach { folder } => write!(f, "PublishExec: each into {folder:?}"),
            ProgramWork::CountRows => write!(f, "PortionExec: count"),
            ProgramWork::NumberPortions { rows } => write!(f, "PortionExec: rows={rows}"),
        }
    }
}

impl ExecutionPlan for ProgramExec {
    fn name(&self) -> &'static str {
        match self.work.as_ref() {
            ProgramWork::Program(step) => match step.role {
                ProgramRole::Map => "ProgramExec(map)",
                ProgramRole::Combine => "ProgramExec(combine)",
                ProgramRole::Reduce => "ProgramExec(reduce)",
            },
            ProgramWork::Store { .. } => "StoreExec",
            ProgramWork::Publish(_) | ProgramWork::PublishEach { .. } => "PublishExec",
            ProgramWork::CountRows | ProgramWork::NumberPortions { .. } => "PortionExec",
        }
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |this, input| {
        Ok(Arc::new(Self::new(Arc::clone(&this.work), input, this.runner.clone())))
    });

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let runner =
            self.runner.clone().ok_or_else(|| internal_datafusion_err!("{} runs in tasks only", self.name()))?;
        let (work, input) = (Arc::clone(&self.work), Arc::clone(&self.input));
        let mut stream = RecordBatchReceiverStream::builder(self.schema(), BATCHES_AHEAD);
        let out = stream.tx();
        stream.spawn(async move {
            let execute = || input.execute(partition, Arc::clone(&context));
            let errors = out.clone();
            let done = match work.as_ref() {
                ProgramWork::Program(step) => {
                    let kept = KeptResults::open(step, &runner, &context).await?;
                    if step.feed == ProgramFeed::Rows {
                        rows::run(step, &runner, partition, execute, kept, out).await
                    } else {
                        text::run(step, &runner, partition, execute()?, kept, out).await
                    }
                }
                ProgramWork::CountRows => portions::count(execute()?, out).await,
                ProgramWork::NumberPortions { rows } => portions::number(*rows, partition, execute()?, out).await,
                ProgramWork::Store { folder } => output::store(folder, &runner, execute()?, out).await,
                ProgramWork::Publish(output) => output::publish(output, &runner, execute()?, out).await,
                ProgramWork::PublishEach { folder } => output::publish_each(folder, &runner, execute()?, out).await,
            };
            if let Err(error) = done {
                // Behind its rows, so that what was finished before is still published. The reader may be gone.
                let _ = errors.send(Err(error)).await;
            }
            Ok(())
        });
        Ok(stream.build())
    }
}
