//! An operator in the middle of a query that sends rows through a program, as Arrow streams.
//!
//! ```text
//! operator ── request ──────────────────────▶ program
//!          ◀─ the schema of its answer ──────
//!          ── a stream of the sent columns ─▶
//!          ◀─ the rest of its answer ────────
//! ```
//!
//! One process serves a whole partition, and then waits for the next request.

mod conversation;

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use bytes::Bytes;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{
    Distribution, EquivalenceProperties, LexOrdering, OrderingRequirements, PhysicalExpr, PhysicalSortExpr,
};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::stream::RecordBatchReceiverStream;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, InputDistributionRequirements, Partitioning,
    PlanProperties,
};
use serde::{Deserialize, Serialize};
use shoal_arrow::single_input_plan_methods;
use shoal_arrow::walk::Walk;
use shoal_types::ProgramNeeds;

use self::conversation::Conversation;
use super::ProgramRunner;

/// Batches that wait for the next operator.
const BATCHES_AHEAD: usize = 2;

/// A program, and what a [`PipeExec`] sends it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash, Serialize, Deserialize)]
pub struct Pipe {
    /// For people.
    pub title: String,
    /// A command line for `/bin/sh`. A waiting process of the same command is reused.
    pub command: String,
    pub environment: Vec<(String, String)>,
    /// Variables of the peer that the program gets too, with `PEER_` before their names.
    pub inherited: Vec<String>,
    /// What a failed program has written to its standard error from this text on is the whole error.
    pub error_mark: String,
    /// What it reads before the rows.
    pub request: Bytes,
    /// The names of the columns that it reads.
    pub sent: Vec<String>,
    pub mode: PipeMode,
    /// What it needs beyond what its job asks for.
    pub needs: ProgramNeeds,
}

/// How the answer of a program relates to its input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash, Serialize, Deserialize)]
pub enum PipeMode {
    /// It answers each batch with one of as many rows, whose columns are added to the input's.
    Columns,
    /// Its answer replaces the input.
    Rows,
    /// Like `Rows`, but rows come in groups by the first `keys` sent columns. A last column is true in each group's
    /// first row.
    Groups { keys: usize },
}

/// Sends each partition of its input through a program.
#[derive(Debug)]
pub struct PipeExec {
    pub pipe: Arc<Pipe>,
    /// The columns of the program's answer.
    pub answer: SchemaRef,
    /// The positions of the sent columns.
    sent: Vec<usize>,
    input: Arc<dyn ExecutionPlan>,
    /// `None` while it is planned.
    runner: Option<Arc<ProgramRunner>>,
    properties: Arc<PlanProperties>,
}

impl PipeExec {
    pub fn try_new(
        pipe: Arc<Pipe>,
        answer: SchemaRef,
        input: Arc<dyn ExecutionPlan>,
        runner: Option<Arc<ProgramRunner>>,
    ) -> DfResult<Self> {
        let given = input.schema();
        let sent = pipe.sent.iter().map(|name| given.index_of(name)).collect::<Result<_, _>>()?;
        let (known, partitioning) = if pipe.mode == PipeMode::Columns {
            let schema = Schema::new(given.fields().iter().chain(answer.fields()).cloned().collect::<Vec<_>>());
            let known = EquivalenceProperties::new(schema.into()).extend(input.equivalence_properties().clone())?;
            (known, input.output_partitioning().clone())
        } else {
            let partitions = input.output_partitioning().partition_count();
            (EquivalenceProperties::new(Arc::clone(&answer)), Partitioning::UnknownPartitioning(partitions))
        };
        let properties = PlanProperties::new(known, partitioning, EmissionType::Incremental, Boundedness::Bounded);
        Ok(Self { pipe, answer, sent, input, runner, properties: Arc::new(properties) })
    }

    /// Lets the pipes of a plan that was made in its task start programs.
    pub fn bind_all(plan: Arc<dyn ExecutionPlan>, runner: &Arc<ProgramRunner>) -> DfResult<Arc<dyn ExecutionPlan>> {
        let bind = |node: Arc<dyn ExecutionPlan>| match node.downcast_ref::<Self>() {
            Some(exec) => exec.over(Arc::clone(&exec.input), Some(Arc::clone(runner))).map(Transformed::yes),
            None => Ok(Transformed::no(node)),
        };
        plan.transform_up(bind).data()
    }

    fn over(
        &self,
        input: Arc<dyn ExecutionPlan>,
        runner: Option<Arc<ProgramRunner>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(Arc::new(Self::try_new(Arc::clone(&self.pipe), Arc::clone(&self.answer), input, runner)?))
    }

    fn keys(&self) -> impl Iterator<Item = Arc<dyn PhysicalExpr>> {
        let keys = if let PipeMode::Groups { keys } = self.pipe.mode { keys } else { 0 };
        self.pipe.sent.iter().zip(&self.sent).take(keys).map(|(name, at)| Arc::new(Column::new(name, *at)) as _)
    }
}

impl DisplayAs for PipeExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PipeExec: {}, over {}", self.pipe.title, self.pipe.sent.join(", "))
    }
}

impl ExecutionPlan for PipeExec {
    fn name(&self) -> &'static str {
        "PipeExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |this, input| this.over(input, this.runner.clone()));

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        InputDistributionRequirements::new(vec![match self.pipe.mode {
            PipeMode::Columns | PipeMode::Rows => Distribution::UnspecifiedDistribution,
            PipeMode::Groups { keys: 0 } => Distribution::SinglePartition,
            PipeMode::Groups { .. } => Distribution::KeyPartitioned(self.keys().collect()),
        }])
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        vec![LexOrdering::new(self.keys().map(PhysicalSortExpr::new_default)).map(Into::into)]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![self.pipe.mode == PipeMode::Columns]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    /// A program whose columns nobody reads does not run.
    fn try_swapping_with_projection(&self, projection: &ProjectionExec) -> DfResult<Option<Arc<dyn ExecutionPlan>>> {
        let mut used = projection.expr().iter().flat_map(|item| collect_columns(&item.expr));
        if self.pipe.mode != PipeMode::Columns || used.any(|used| used.index() >= self.input.schema().fields().len()) {
            return Ok(None);
        }
        Ok(Some(Arc::new(ProjectionExec::try_new(projection.expr().to_vec(), Arc::clone(&self.input))?)))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let runner = self.runner.clone().ok_or_else(|| internal_datafusion_err!("PipeExec runs in tasks only"))?;
        let input = self.input.execute(partition, context)?;
        let mut stream = RecordBatchReceiverStream::builder(self.schema(), BATCHES_AHEAD);
        let (pipe, sent, schema) = (Arc::clone(&self.pipe), self.sent.clone(), self.schema());
        let conversation = Conversation { pipe, sent, schema, out: stream.tx(), waiting: Default::default() };
        stream.spawn(async move { conversation.run(&runner, partition, input).await });
        Ok(stream.build())
    }
}
