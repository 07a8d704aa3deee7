//! Clears known column equivalences below `ROLLUP`, `CUBE` and `GROUPING SETS`.
//!
//! After `a JOIN b ON a.k = b.k` both keys are equal, and after `WHERE k = 1` the key is constant. Grouping sets
//! break this, as they put NULL into one column and not the other. DataFusion keeps the equivalence anyway, and
//! drops `ORDER BY` keys that it considers redundant. A node without equivalences prevents that.
//!
//! ```text
//! before                             after
//! AggregateExec: ROLLUP(a.k, b.k)    AggregateExec: ROLLUP(a.k, b.k)
//!   HashJoinExec: a.k = b.k            ClearEquivalencesExec
//!                                        HashJoinExec: a.k = b.k
//! ```

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning, PlanProperties,
    Statistics, StatisticsArgs,
};
use shoal_arrow::single_input_plan_methods;
use shoal_arrow::walk::Walk;

/// Puts a [`ClearEquivalencesExec`] below each non-final aggregate of grouping sets.
#[derive(Debug)]
pub struct ClearEquivalences;

impl PhysicalOptimizerRule for ClearEquivalences {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
        plan.transform_up(|node| {
            let Some(aggregate) = node.downcast_ref::<AggregateExec>() else { return Ok(Transformed::no(node)) };
            let first = !matches!(aggregate.mode(), AggregateMode::Final | AggregateMode::FinalPartitioned);
            if !first || !aggregate.group_expr().has_grouping_set() {
                return Ok(Transformed::no(node));
            }
            let input = Arc::new(ClearEquivalencesExec::new(Arc::clone(aggregate.input())));
            Ok(Transformed::yes(replace_children_if_necessary(node, vec![input])?))
        })
        .data()
    }

    fn name(&self) -> &'static str {
        "clear_equivalences"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Passes batches through and clears their known equivalences, constants and orderings.
#[derive(Debug)]
pub struct ClearEquivalencesExec {
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
    only_orderings: bool,
}

impl ClearEquivalencesExec {
    pub fn new(input: Arc<dyn ExecutionPlan>) -> Self {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(input.schema()),
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count()),
            input.pipeline_behavior(),
            input.boundedness(),
        ));
        Self { input, properties, only_orderings: false }
    }

    /// Clears the orderings alone.
    pub fn of_orderings(input: Arc<dyn ExecutionPlan>) -> Self {
        let mut equivalences = input.equivalence_properties().clone();
        equivalences.clear_orderings();
        let properties = Arc::new(PlanProperties::new(
            equivalences,
            input.output_partitioning().clone(),
            input.pipeline_behavior(),
            input.boundedness(),
        ));
        Self { input, properties, only_orderings: true }
    }

    pub fn clears_only_orderings(&self) -> bool {
        self.only_orderings
    }
}

impl DisplayAs for ClearEquivalencesExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.only_orderings { "ClearEquivalencesExec: orderings" } else { "ClearEquivalencesExec" })
    }
}

impl ExecutionPlan for ClearEquivalencesExec {
    fn name(&self) -> &'static str {
        "ClearEquivalencesExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |this, input| Ok(Arc::new(match this.only_orderings {
        true => Self::of_orderings(input),
        false => Self::new(input),
    })));

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![!self.only_orderings]
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(partition)]
    }

    fn statistics_from_inputs(&self, inputs: &[Arc<Statistics>], _: &StatisticsArgs) -> DfResult<Arc<Statistics>> {
        let kept = inputs.first().filter(|_| self.only_orderings).cloned();
        Ok(kept.unwrap_or_else(|| Arc::new(Statistics::new_unknown(&self.schema()))))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        self.input.execute(partition, context)
    }
}
