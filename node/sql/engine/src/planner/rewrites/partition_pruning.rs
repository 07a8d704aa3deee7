//! Prunes the partitions of a table by the values of a smaller one, and by its log for `min` and `max`.
//!
//! A job of its own finds the distinct keys of the small side. They become a filter of the scan, which only rules out
//! files. The plan is already optimized, so subqueries have become joins, and filters have reached their tables.
//!
//! ```text
//! before                         after
//! Join: sales.day = days.day     Join: sales.day = days.day
//!   TableScan: sales               TableScan: sales, files with day IN (11, 12)
//!   Filter: is_recent              Filter: is_recent
//!     TableScan: days                TableScan: days
//! ```

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, JoinType, NullEquality, Result as DfResult, ScalarValue};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{
    Aggregate, Cast, Expr, ExprSchemable, Join, LogicalPlan, LogicalPlanBuilder, TableScan, ident, lit,
};
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_optimizer::{max, min};
use shoal_tables::table::MeshTable;

use super::plan_shapes::{has_only_repeatable_expressions, is_compared_by_bits};
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

/// A table with fewer files is not worth a job.
const FILES_MIN: usize = 4;

/// The partitioned table must have so many times the rows, or else the bytes, of all tables of the other side.
const SIZE_RATIO_MIN: u64 = 8;

/// With more distinct keys, all partitions are read.
const KEYS_MAX: usize = 1_000;

/// A query runs at most so many jobs for keys.
const JOBS_MAX: usize = 4;

/// A partition column of a scan, and the positions of the inputs that lead to that scan.
struct PartitionColumn<'a> {
    path: Vec<usize>,
    scan: &'a TableScan,
    table: Arc<dyn TableProvider>,
    column: usize,
}

/// A condition on the files of the scan at `path`.
enum Pruning {
    Filter {
        path: Vec<usize>,
        filter: Expr,
    },
    /// `key` must be among the rows of the plan `keys`.
    Keys {
        path: Vec<usize>,
        key: Expr,
        keys: LogicalPlan,
    },
}

/// Adds such filters to the scans of an optimized plan.
pub(crate) async fn with_pruned_partitions(
    context: &PlanningContext<'_>,
    mut plan: LogicalPlan,
) -> Result<LogicalPlan, Fallback> {
    let (mut found, mut jobs) = (Vec::new(), 0..JOBS_MAX);
    let is_partitioned = |node: &LogicalPlan| match node {
        LogicalPlan::TableScan(scan) => Ok(mesh_table(scan, MeshTable::has_partition_columns) == Some(true)),
        _ => Ok(false),
    };
    if plan.exists(is_partitioned).map_err(planning_error)? {
        collect(&plan, &mut found);
    }
    for pruning in found {
        let (path, filter) = match pruning {
            Pruning::Filter { path, filter } => (path, filter),
            Pruning::Keys { .. } if jobs.next().is_none() => continue,
            Pruning::Keys { path, key, keys } => match evaluate_keys(context, keys).await {
                Ok(Some(keys)) => (path, key.in_list(keys, false)),
                Ok(None) | Err(Fallback::SingleTask(_)) => continue,
                Err(failed) => return Err(failed),
            },
        };
        plan = with_scan_filter(plan, &path, filter).map_err(planning_error)?;
    }
    Ok(plan)
}

fn collect(plan: &LogicalPlan, found: &mut Vec<Pruning>) {
    let mut open = vec![(plan, Vec::new())];
    while let Some((node, path)) = open.pop() {
        match node {
            LogicalPlan::Join(join) => found.extend(by_other_side(join, &path)),
            LogicalPlan::Aggregate(aggregate) => found.extend(by_extremes(aggregate, &path)),
            // Their inputs may be read by other nodes too, or read rows that only the whole plan has.
            LogicalPlan::Extension(_) | LogicalPlan::MaterializedCte(_) | LogicalPlan::RecursiveQuery(_) => continue,
            _ => {}
        }
        open.extend(node.inputs().into_iter().enumerate().map(|(at, input)| (input, [&path[..], &[at]].concat())));
    }
}

/// A side is pruned only if the join drops its rows without a match.
fn by_other_side(join: &Join, path: &[usize]) -> Vec<Pruning> {
    let pruned: &[usize] = match join.join_type {
        _ if join.null_aware || join.null_equality != NullEquality::NullEqualsNothing => &[],
        JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi => &[0, 1],
        JoinType::Left | JoinType::LeftAnti => &[1],
        JoinType::Right | JoinType::RightAnti => &[0],
        JoinType::Full | JoinType::LeftMark | JoinType::RightMark => &[],
    };
    let pruning = |side: usize, keys: [&Expr; 2]| {
        let (sides, key) = ([&join.left, &join.right], keys[side]);
        let (operand, to) = match key {
            Expr::Cast(Cast { expr, field }) => (&**expr, Some(field)),
            other => (other, None),
        };
        let found = PartitionColumn::find(sides[side], operand.try_as_col()?, [path, &[side]].concat())?;
        let other = sides[1 - side];
        if !is_compared_by_bits(&key.get_type(sides[side].schema()).ok()?) || !is_much_smaller(other, found.table()?) {
            return None;
        }
        let key = to
            .into_iter()
            .fold(found.expr(), |column, to| Expr::Cast(Cast::new(Box::new(column), to.data_type().clone())));
        let keys = LogicalPlanBuilder::from(Arc::clone(other)).project([keys[1 - side].clone().alias("key")]).ok()?;
        let keys = keys.aggregate([ident("key")], Vec::<Expr>::new()).ok()?.limit(0, Some(KEYS_MAX + 1)).ok()?;
        Some(Pruning::Keys { path: found.path, key, keys: keys.build().ok()? })
    };
    let pairs = pruned.iter().flat_map(|side| join.on.iter().map(move |(left, right)| (*side, [left, right])));
    pairs.filter_map(|(side, keys)| pruning(side, keys)).collect()
}

/// Only the outermost partitions that have rows matter to `min` and `max` of their column over a whole table.
fn by_extremes(aggregate: &Aggregate, path: &[usize]) -> Option<Pruning> {
    let drops_rows = aggregate.input.exists(|node| Ok(matches!(node, LogicalPlan::Filter(_) | LogicalPlan::Join(_))));
    if !aggregate.group_expr.is_empty() || drops_rows.ok()? {
        return None;
    }
    let mut scan = None;
    let bound = |call: &Expr| {
        let Expr::AggregateFunction(call) = call.clone().unalias() else { return None };
        let (is_max, [argument]) = (call.func == max(), &call.params.args[..]) else { return None };
        let found = PartitionColumn::find(&aggregate.input, argument.try_as_col()?, [path, &[0]].concat())?;
        let is_plain = (is_max || call.func == min()) && call.params.filter.is_none() && found.scan.filters.is_empty();
        let value = is_plain.then(|| found.table()?.outermost_partition(found.column, is_max))??;
        let column = is_compared_by_bits(&value.data_type()).then(|| found.expr())?;
        scan = Some(found.path);
        Some(if is_max { column.gt_eq(lit(value)) } else { column.lt_eq(lit(value)) })
    };
    let filter = disjunction(aggregate.aggr_expr.iter().map(bound).collect::<Option<Vec<_>>>()?)?;
    Some(Pruning::Filter { path: scan?, filter })
}

impl<'a> PartitionColumn<'a> {
    /// Follows a column through the nodes that pass on each of its rows unchanged, or drop it.
    fn find(mut node: &'a LogicalPlan, column: &Column, mut path: Vec<usize>) -> Option<Self> {
        let mut at = node.schema().maybe_index_of_column(column)?;
        loop {
            let input = match node {
                LogicalPlan::TableScan(scan) if scan.fetch.is_none() => {
                    let column = scan.projection.as_ref().map_or(Some(at), |columns| columns.get(at).copied())?;
                    let found = Self { path, scan, table: source_as_provider(&scan.source).ok()?, column };
                    return found.table()?.is_partition_column(column).then_some(found);
                }
                LogicalPlan::Projection(projection) if has_only_repeatable_expressions(node) => {
                    let source = projection.expr.get(at)?.clone().unalias();
                    at = projection.input.schema().maybe_index_of_column(source.try_as_col()?)?;
                    0
                }
                LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => 0,
                LogicalPlan::Join(join) => match (join.join_type, at.checked_sub(join.left.schema().fields().len())) {
                    (JoinType::Inner | JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti, None) => 0,
                    (JoinType::Inner, Some(of_right)) => {
                        at = of_right;
                        1
                    }
                    _ => return None,
                },
                _ => return None,
            };
            path.push(input);
            node = node.inputs().get(input)?;
        }
    }

    fn table(&self) -> Option<&MeshTable> {
        self.table.downcast_ref()
    }

    fn expr(&self) -> Expr {
        Expr::Column(Column::new(Some(self.scan.table_name.clone()), self.table.schema().field(self.column).name()))
    }
}

fn mesh_table<T>(scan: &TableScan, read: impl FnOnce(&MeshTable) -> T) -> Option<T> {
    source_as_provider(&scan.source).ok()?.downcast_ref::<MeshTable>().map(read)
}

/// Whether a plan reads far less than a table has, and gives the same rows however it is divided into tasks.
fn is_much_smaller(plan: &LogicalPlan, table: &MeshTable) -> bool {
    let rows = |table: &MeshTable| table.statistics()?.num_rows.get_value().map(|rows| *rows as u64);
    let (mut sizes, mut is_repeatable) = (Vec::new(), has_only_repeatable_expressions(plan));
    let visited = plan.apply(|node| {
        match node {
            LogicalPlan::TableScan(scan) if scan.fetch.is_none() => {
                sizes.push(mesh_table(scan, |it| (rows(it), it.bytes())))
            }
            LogicalPlan::Aggregate(aggregate) => is_repeatable &= aggregate.aggr_expr.is_empty(),
            LogicalPlan::Projection(_)
            | LogicalPlan::Filter(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Join(_)
            | LogicalPlan::Values(_) => {}
            _ => is_repeatable = false,
        }
        Ok(TreeNodeRecursion::Continue)
    });
    let Some(sizes) = sizes.into_iter().collect::<Option<Vec<_>>>() else { return false };
    let by_rows = sizes.iter().map(|(rows, _)| *rows).sum::<Option<u64>>().zip(rows(table));
    let (small, large) = by_rows.unwrap_or_else(|| (sizes.iter().map(|(_, bytes)| bytes).sum(), table.bytes()));
    visited.is_ok() && is_repeatable && table.file_count() >= FILES_MIN && small.saturating_mul(SIZE_RATIO_MIN) <= large
}

/// Returns `None` if there are too many. The list has a NULL, which matches nothing, so that it is never empty.
async fn evaluate_keys(context: &PlanningContext<'_>, keys: LogicalPlan) -> Result<Option<Vec<Expr>>, Fallback> {
    let mut values = vec![ScalarValue::try_from(keys.schema().field(0).data_type()).map_err(planning_error)?];
    let job = context.cut_into_job(Box::pin(context.plan_optimized(&keys)).await?, false)?.job;
    for batch in read_frames(context.planning.evaluate(job).await?)?.1 {
        for row in 0..batch.num_rows() {
            let value =
                ScalarValue::try_from_array(batch.column(0), row).and_then(|it| it.cast_to(&values[0].data_type()));
            values.push(value.map_err(planning_error)?);
        }
    }
    Ok((values.len() <= KEYS_MAX + 1).then(|| values.into_iter().map(lit).collect()))
}

fn with_scan_filter(plan: LogicalPlan, path: &[usize], filter: Expr) -> DfResult<LogicalPlan> {
    match (plan, path) {
        (LogicalPlan::TableScan(mut scan), _) => {
            scan.filters.push(filter);
            Ok(LogicalPlan::TableScan(scan))
        }
        (node, [wanted, below @ ..]) => {
            let mut inputs = 0..;
            let replace = |input| match inputs.next() == Some(*wanted) {
                true => with_scan_filter(input, below, filter.clone()).map(Transformed::yes),
                false => Ok(Transformed::no(input)),
            };
            node.map_children(replace).data()
        }
        (node, []) => Ok(node),
    }
}
