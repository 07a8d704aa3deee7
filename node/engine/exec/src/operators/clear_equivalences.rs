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
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning, PlanProperties,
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
}

impl ClearEquivalencesExec {
    pub fn new(input: Arc<dyn ExecutionPlan>) -> Self {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(input.schema()),
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count()),
            input.pipeline_behavior(),
            input.boundedness(),
        ));
        Self { input, properties }
    }
}

impl DisplayAs for ClearEquivalencesExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClearEquivalencesExec")
    }
}

impl ExecutionPlan for ClearEquivalencesExec {
    fn name(&self) -> &'static str {
        "ClearEquivalencesExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |_, input| Ok(Arc::new(Self::new(input))));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        self.input.execute(partition, context)
    }
}
