//! Finds the most frequent of many groups without shuffling all of their keys.
//!
//! A first pass counts rows by a short hash of the key, called its *slot*. That count is an upper bound for each key
//! in the slot. A second pass groups the rows of the fullest slots, and the K-th largest of these exact counts is the
//! threshold. A third pass groups the rows of all other slots that reach it. Usually there are none, and it reads
//! nothing. All passes are stages of the query's job.
//!
//! ```text
//! before                       after
//! Limit: 10                    Limit: 10
//!   Sort: n DESC                 Sort: n DESC
//!     Aggregate: k, count n        Union
//!       TableScan: t                 Aggregate: k, count n, of t in the 56 fullest slots
//!                                    Aggregate: k, count n, of t in other slots that reach the threshold
//! ```

use datafusion::common::{JoinType, Result as DfResult};
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, LogicalPlanBuilder, Sort, ident, lit};
use shoal_arrow::error::planning_error;
use shoal_optimizer::{SharedRows, key_hash, max};
use shoal_tables::table::MeshTable;

use super::key_sample::KeySample;
use super::plan_shapes::{
    column_origin, has_column_named, has_only_repeatable_expressions, is_compared_by_bits, scanned_table, table_column,
    top_k, with_replaced,
};
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

/// The number of slots, a power of two. Each task of the first pass sends some 200 KB for them.
const SLOTS: i32 = 1 << 16;

/// The second pass takes so many slots for each row of the answer, and so many more.
const SLOTS_PER_ROW: usize = 4;
const SPARE_SLOTS: usize = 16;

/// Keys that are stored in fewer bytes per row have few values, and are not sampled.
const KEY_BYTES_MIN: f64 = 2.5;

/// With a lower share of distinct keys in the sample, partial aggregates already leave little to shuffle.
const DISTINCT_SHARE_MIN: f64 = 0.25;

/// A key in this many runs of the sample has several times the rows of an average slot.
const FREQUENT_RUNS_MIN: usize = 8;

/// The shuffles of the new plan are small, so they get this share of the query's partitions.
const PARTITIONS_SHARE: usize = 4;

const SLOT: &str = "__slot";
const BOUND: &str = "__bound";
const THRESHOLD: &str = "__threshold";

/// A top K of groups by a count, over the rows of one table.
struct TopGroups<'a> {
    sort: &'a Sort,
    /// K, with the offset.
    rows: usize,
    aggregate: &'a Aggregate,
    count: &'a Expr,
    /// The position of the count in the sort's input.
    count_column: usize,
}

/// Rewrites a query's final top K of groups, if a sample shows many keys of which at least K are frequent.
pub(crate) async fn with_bounded_groups(
    context: &mut PlanningContext<'_>,
    plan: LogicalPlan,
) -> Result<LogicalPlan, Fallback> {
    let Some(top) = TopGroups::of(&plan) else { return Ok(plan) };
    let (rows, keys) = (&top.aggregate.input, &top.aggregate.group_expr);
    if KeySample::table_rows(context, rows).is_none()
        || !has_only_repeatable_expressions(&plan)
        || has_column_named(&plan, is_reserved)
        || top.key_bytes_per_row(context).await.is_none_or(|bytes| bytes < KEY_BYTES_MIN)
    {
        return Ok(plan);
    }
    let Some(sample) = KeySample::take(context, rows, keys).await? else { return Ok(plan) };
    if sample.distinct_share() < DISTINCT_SHARE_MIN || sample.count_frequent_keys(FREQUENT_RUNS_MIN) < top.rows {
        return Ok(plan);
    }
    let options = context.state.config_mut().options_mut();
    let partitions = options.execution.target_partitions;
    options.execution.target_partitions = (partitions / PARTITIONS_SHARE).max(PARTITIONS_SHARE).min(partitions);
    // The left side of each new join is the one to broadcast, however low the table's rows are estimated.
    options.optimizer.join_reordering = false;
    Ok(top.rewrite(&plan).map_err(planning_error)?)
}

impl<'a> TopGroups<'a> {
    fn of(plan: &'a LogicalPlan) -> Option<Self> {
        let (sort, rows) = top_k(plan, None)?;
        let first_key = sort.expr.first().filter(|key| !key.asc)?.expr.clone().unalias_nested().data;
        let count_column = sort.input.schema().maybe_index_of_column(first_key.try_as_col()?)?;
        let (LogicalPlan::Aggregate(aggregate), column) = column_origin(&sort.input, count_column)? else {
            return None;
        };
        let count = aggregate.aggr_expr.get(column.checked_sub(aggregate.group_expr.len())?)?;
        let is_count = matches!(count.clone().unalias_nested().data, Expr::AggregateFunction(call)
            if call.func == count_udaf() && !call.params.distinct && call.params.filter.is_none());
        (is_count && !aggregate.group_expr.is_empty()).then_some(Self { sort, rows, aggregate, count, count_column })
    }

    /// Returns `None` unless all keys are columns of the table that can be hashed as they are.
    async fn key_bytes_per_row(&self, context: &PlanningContext<'_>) -> Option<f64> {
        let (rows, mut columns) = (&self.aggregate.input, Vec::new());
        for key in &self.aggregate.group_expr {
            let position = rows.schema().maybe_index_of_column(key.try_as_col()?)?;
            let (_, column) = table_column(rows, position)?;
            columns.push(is_compared_by_bits(rows.schema().field(position).data_type()).then_some(column)?);
        }
        let table = scanned_table(rows)?;
        table.downcast_ref::<MeshTable>()?.stored_bytes_per_row(&columns, &context.planner.footers).await
    }

    fn rewrite(&self, plan: &LogicalPlan) -> DfResult<LogicalPlan> {
        let count = self.count.clone().unalias_nested().data;
        let rows = LogicalPlanBuilder::from(LogicalPlan::clone(&self.aggregate.input));
        let bounds = rows.aggregate([self.slot().alias(SLOT)], [count.alias(BOUND)])?;
        let bounds = SharedRows::new(bounds.build()?);
        let by_bound = [ident(BOUND).sort(false, false), ident(SLOT).sort(true, false)];
        let candidates = self.rows * SLOTS_PER_ROW + SPARE_SLOTS;

        let fullest = LogicalPlanBuilder::from(bounds.scan()).sort(by_bound.clone())?.limit(0, Some(candidates))?;
        let first = SharedRows::new(self.groups_in(fullest)?);

        // The slots that reach the threshold are a prefix of the same order. The limit lets them be broadcast.
        let reaches = ident(THRESHOLD).is_null().or(ident(BOUND).gt_eq(ident(THRESHOLD)));
        let others = self.threshold(first.scan())?.cross_join(bounds.scan())?.filter(reaches)?;
        let others = others.sort(by_bound)?.limit(candidates, Some(SLOTS as usize))?;

        let columns = self.sort.input.schema().iter().enumerate();
        let named =
            columns.map(|(at, (table, field))| ident(numbered(at)).alias_qualified(table.cloned(), field.name()));
        let groups = LogicalPlanBuilder::from(first.scan()).union(self.groups_in(others)?)?.project(named)?;
        bounds.around(first.around(with_replaced(plan, &self.sort.input, groups.build()?)?)?)
    }

    /// Plans the sort's input for the keys in some slots. Its columns are numbered.
    fn groups_in(&self, slots: LogicalPlanBuilder) -> DfResult<LogicalPlan> {
        let (slots, rows) = (slots.project([ident(SLOT)])?, LogicalPlan::clone(&self.aggregate.input));
        let rows = slots.join_on(rows, JoinType::Inner, [ident(SLOT).eq(self.slot())])?.build()?;
        let groups = with_replaced(&self.sort.input, &self.aggregate.input, rows)?;
        let columns = groups.schema().columns().into_iter().enumerate();
        let columns = columns.map(|(at, column)| Expr::Column(column).alias(numbered(at)));
        LogicalPlanBuilder::from(groups).project(columns)?.build()
    }

    /// Plans one row with the K-th largest count of some groups, or NULL if there are fewer.
    fn threshold(&self, groups: LogicalPlan) -> DfResult<LogicalPlanBuilder> {
        let count = ident(numbered(self.count_column));
        let counts = LogicalPlanBuilder::from(groups).project([count.clone()])?;
        let last = counts.sort([count.clone().sort(false, false)])?.limit(self.rows - 1, Some(1))?;
        last.aggregate(Vec::<Expr>::new(), [max().call(vec![count]).alias(THRESHOLD)])
    }

    fn slot(&self) -> Expr {
        key_hash().call(self.aggregate.group_expr.clone()) & lit(SLOTS - 1)
    }
}

fn numbered(column: usize) -> String {
    format!("__{column}")
}

/// Whether the new plan may add a column of this name.
fn is_reserved(name: &str) -> bool {
    let is_numbered = name.strip_prefix("__").is_some_and(|number| number.parse::<usize>().is_ok());
    is_numbered || [SLOT, BOUND, THRESHOLD].contains(&name)
}
