//! The physical node of an arrangement.

use std::fmt;
use std::sync::Arc;

use datafusion::common::{Result as DfResult, Statistics, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties, StatisticsArgs,
};
use shoal_arrow::single_input_plan_methods;
use shoal_exec::exchange::ExchangeReadExec;

use super::Arrangement;
use crate::operators::partition_counts::partitions;

/// Stands for an arrangement. It declares no order, so its partitions are concatenated and never merged.
///
/// Only [`Arrangement::Fixed`] runs: it passes batches through.
#[derive(Debug)]
pub(crate) struct ArrangeExec {
    pub(crate) arrangement: Arrangement,
    pub(crate) input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

impl ArrangeExec {
    pub(crate) fn over(input: Arc<dyn ExecutionPlan>, arrangement: Arrangement) -> Arc<dyn ExecutionPlan> {
        let count = match arrangement {
            Arrangement::Fixed | Arrangement::Sorted { .. } => partitions(&input),
            Arrangement::Coalesced { count } => count.min(partitions(&input)),
            Arrangement::ByNumber { count, .. }
            | Arrangement::RoundRobin { count }
            | Arrangement::ByRange { count, .. } => count,
        };
        let known = EquivalenceProperties::new(input.schema());
        let properties = ExchangeReadExec::properties_of(known, Partitioning::UnknownPartitioning(count));
        Arc::new(Self { arrangement, input, properties })
    }
}

/// Whether the partitions of a plan are those that its query has asked for.
pub(crate) fn has_fixed_partitions(mut plan: &Arc<dyn ExecutionPlan>) -> bool {
    while !plan.is::<ArrangeExec>() {
        match plan.children()[..] {
            [input] if !plan.is::<RepartitionExec>() && partitions(input) == partitions(plan) => plan = input,
            ref inputs => return plan.is::<UnionExec>() && inputs.iter().copied().any(has_fixed_partitions),
        }
    }
    true
}

impl DisplayAs for ArrangeExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ArrangeExec: {:?}", self.arrangement)
    }
}

impl ExecutionPlan for ArrangeExec {
    fn name(&self) -> &'static str {
        "ArrangeExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |this, input| Ok(Self::over(input, this.arrangement.clone())));

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn child_stats_requests(&self, _: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(None)]
    }

    fn statistics_from_inputs(&self, inputs: &[Arc<Statistics>], args: &StatisticsArgs) -> DfResult<Arc<Statistics>> {
        let of_all = inputs.first().filter(|_| args.partition().is_none()).cloned();
        Ok(of_all.unwrap_or_else(|| Arc::new(Statistics::new_unknown(&self.schema()))))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        match self.arrangement {
            Arrangement::Fixed => self.input.execute(partition, context),
            _ => internal_err!("an arrangement was not expanded"),
        }
    }
}
