//! Aggregates the larger table before a shuffled inner join, if its keys repeat (Yan and Larson's eager aggregation).
//!
//! The groups carry their number of rows, which weights the other table's counts and sums. Only columns are read
//! before the join, so an unmatched row cannot make the query fail. Sums of floats keep the plain plan, because their
//! bits depend on the grouping. If the groups are far smaller than the other table, they are broadcast.
//!
//! ```text
//! before                                 after
//! Aggregate: b.x, count(*), max(a.y)     Aggregate: b.x, sum(rows), max(y)
//!   Join: a.k = b.k                        Join: a.k = b.k
//!     TableScan: a                           Aggregate: a.k, count(*) rows, max(a.y) y
//!     TableScan: b                             TableScan: a
//!                                            TableScan: b
//! ```

mod split_calls;

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::{DFSchema, JoinType, Result as DfResult};
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, Join, LogicalPlan, LogicalPlanBuilder};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_tables::table::MeshTable;

use self::split_calls::{SplitCalls, is_reserved};
use super::broadcast_small_sides::{broadcast_grouped_side, broadcast_rows_max, row_width};
use super::key_sample::KeySample;
use super::plan_shapes::{
    has_column_named, has_only_repeatable_expressions, is_compared_by_bits, scanned_table, with_replaced,
};
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

/// With a higher share of distinct keys in the sample, partial aggregates would save too little of the shuffle.
const DISTINCT_SHARE_MAX: f64 = 0.6;

/// The groups are broadcast if the other table has this many times their bytes.
const BROADCAST_RATIO_MIN: f64 = 2.0;

/// An aggregate over the inner join of two tables, in an optimized plan.
struct AggregatedJoin<'a> {
    node: &'a LogicalPlan,
    aggregate: &'a Aggregate,
    join: &'a Join,
    is_left_grouped: bool,
    other_rows: usize,
}

/// Returns the eager plan of a query where that pays, and else its `plain` plan.
pub(crate) async fn with_eager_aggregation(
    context: &PlanningContext<'_>,
    logical: &LogicalPlan,
    plain: Arc<dyn ExecutionPlan>,
) -> Result<Arc<dyn ExecutionPlan>, Fallback> {
    if !matches!(joins_of(&plain)[..], [PartitionMode::Partitioned])
        || !has_only_repeatable_expressions(logical)
        || has_column_named(logical, is_reserved)
    {
        return Ok(plain);
    }
    let optimized = context.state.optimize(logical).map_err(planning_error)?;
    let Some(found) = AggregatedJoin::of(&optimized) else { return Ok(plain) };
    let (Some(keys), Some(calls)) = (found.keys(), SplitCalls::of(found.aggregate, found.grouped().schema())) else {
        return Ok(plain);
    };
    let sample = KeySample::take(context, found.grouped(), &keys).await?;
    let Some(sample) = sample.filter(|sample| sample.distinct_share() <= DISTINCT_SHARE_MAX) else { return Ok(plain) };

    let groups = LogicalPlanBuilder::from(found.grouped().clone()).aggregate(keys, calls.partials());
    let groups = groups.and_then(LogicalPlanBuilder::build).map_err(planning_error)?;
    let (group_count, schema) = (sample.estimate_distinct_keys(), groups.schema().as_arrow());
    let other_bytes = found.other_rows as f64 * row_width(found.other().schema().as_arrow()) as f64;
    let is_broadcast = group_count <= broadcast_rows_max(context, schema) as f64
        && group_count * row_width(schema) as f64 * BROADCAST_RATIO_MIN <= other_bytes;

    let plan = context.physical_plan(found.rewrite(&optimized, groups, &calls).map_err(planning_error)?).await?;
    Ok(if is_broadcast { broadcast_grouped_side(plan).map_err(planning_error)? } else { plan })
}

fn joins_of(plan: &Arc<dyn ExecutionPlan>) -> Vec<PartitionMode> {
    let own = plan.downcast_ref::<HashJoinExec>().map(|join| *join.partition_mode());
    own.into_iter().chain(plan.children().into_iter().flat_map(joins_of)).collect()
}

impl<'a> AggregatedJoin<'a> {
    fn of(plan: &'a LogicalPlan) -> Option<Self> {
        match plan {
            LogicalPlan::Aggregate(aggregate) => Self::at(plan, aggregate).or_else(|| Self::of(&aggregate.input)),
            LogicalPlan::Projection(_)
            | LogicalPlan::Filter(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Sort(_)
            | LogicalPlan::Limit(_) => Self::of(plan.inputs().first()?),
            _ => None,
        }
    }

    fn at(node: &'a LogicalPlan, aggregate: &'a Aggregate) -> Option<Self> {
        let input = match &*aggregate.input {
            LogicalPlan::Projection(it) if it.expr.iter().all(|expr| matches!(expr, Expr::Column(_))) => &*it.input,
            input => input,
        };
        let LogicalPlan::Join(join) = input else { return None };
        let rows = |side| scanned_table(side)?.downcast_ref::<MeshTable>()?.near_columnar_rows();
        let (left_rows, right_rows) = (rows(&join.left)?, rows(&join.right)?);
        let (is_left_grouped, other_rows) = (left_rows >= right_rows, left_rows.min(right_rows));
        let found = Self { node, aggregate, join, is_left_grouped, other_rows };
        // A filter on the other table drops rows of this one before they are shuffled, which is cheaper.
        let is_other_filtered = found.other().exists(|node| Ok(matches!(node, LogicalPlan::Filter(_)))).ok()?;
        let has_sets = aggregate.group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_)));
        (join.join_type == JoinType::Inner && !is_other_filtered && !has_sets).then_some(found)
    }

    fn grouped(&self) -> &'a LogicalPlan {
        if self.is_left_grouped { &self.join.left } else { &self.join.right }
    }

    fn other(&self) -> &'a LogicalPlan {
        if self.is_left_grouped { &self.join.right } else { &self.join.left }
    }

    /// Returns the columns of the grouped table that the join and the query's group keys use.
    fn keys(&self) -> Option<Vec<Expr>> {
        let schema: &DFSchema = self.grouped().schema();
        let equalities = self.join.on.iter().flat_map(|(left, right)| [left, right]);
        let users = equalities.chain(&self.join.filter).chain(&self.aggregate.group_expr);
        let positions: BTreeSet<usize> =
            users.flat_map(Expr::column_refs).filter_map(|column| schema.maybe_index_of_column(column)).collect();
        let keys = Vec::from_iter(positions.into_iter().map(|at| Expr::from(schema.qualified_field(at))));
        let is_plain = |key: &Expr| key.get_type(schema).is_ok_and(|data_type| is_compared_by_bits(&data_type));
        (!keys.is_empty() && keys.iter().all(is_plain)).then_some(keys)
    }

    fn rewrite(&self, plan: &LogicalPlan, groups: LogicalPlan, calls: &SplitCalls) -> DfResult<LogicalPlan> {
        let mut join = self.join.clone();
        *(if self.is_left_grouped { &mut join.left } else { &mut join.right }) = Arc::new(groups);
        let joined = LogicalPlanBuilder::from(LogicalPlan::Join(join).recompute_schema()?);
        let merged = joined.aggregate(self.aggregate.group_expr.clone(), calls.merges())?;
        let keys = merged.schema().columns().into_iter().take(self.aggregate.group_expr.len()).map(Expr::Column);
        let columns = keys.chain(calls.results()).zip(self.aggregate.schema.iter());
        let named = columns.map(|(value, (table, field))| value.alias_qualified(table.cloned(), field.name()));
        with_replaced(plan, self.node, merged.project(named)?.build()?)
    }
}
