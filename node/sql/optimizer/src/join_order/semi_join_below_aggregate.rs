//! Adds a semi join below an aggregate, to skip the groups that a join would discard.
//!
//! ```text
//! before:  few ⋈ Aggregate(key, rows)
//! after:   few ⋈ Aggregate(key, rows ⋉ keys of few)
//! ```
//!
//! A correlated subquery such as `price < (SELECT avg(price) … WHERE part = p)` becomes such a
//! join. Without this rule it averages every part, although the query needs only a few.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, JoinConstraint, JoinType, NullEquality, Result as DfResult};
use datafusion::logical_expr::{Expr, Filter, Join, LogicalPlan, Projection, SubqueryAlias};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use super::estimate::PlanEstimate;

/// The rule skips aggregates with fewer input rows than this.
const GROUPED_ROWS_MIN: f64 = 100_000.0;
/// The semi join pays off if a filter keeps at most this fraction of the keys.
const KEYS_SHARE_MAX: f64 = 0.25;
/// A larger table may have too many keys to broadcast to every task.
const KEYS_ROWS_MAX: f64 = 2_000_000.0;

#[derive(Debug)]
pub(super) struct SemiJoinBelowAggregate;

impl OptimizerRule for SemiJoinBelowAggregate {
    fn name(&self) -> &str {
        "semi_join_below_aggregate"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        let LogicalPlan::Join(join) = &plan else { return Ok(Transformed::no(plan)) };
        Ok(match reduce_groups(join)? {
            Some(join) => Transformed::yes(LogicalPlan::Join(join)),
            None => Transformed::no(plan),
        })
    }
}

/// Returns the join with a semi join below the aggregate on one side, if that applies.
fn reduce_groups(join: &Join) -> DfResult<Option<Join>> {
    if join.null_aware || join.null_equality != NullEquality::NullEqualsNothing {
        return Ok(None);
    }
    let (of_left, of_right) = sides(join.join_type);
    for on in &join.on {
        let (Expr::Column(left), Expr::Column(right)) = on else { continue };
        // If every output row contains a left row, unmatched groups on the right do not matter, and vice versa.
        if of_left && let Some(groups) = with_keys(&join.right, right, &join.left, left)? {
            return Ok(Some(Join { right: Arc::new(groups), ..join.clone() }));
        }
        if of_right && let Some(groups) = with_keys(&join.left, left, &join.right, right)? {
            return Ok(Some(Join { left: Arc::new(groups), ..join.clone() }));
        }
    }
    Ok(None)
}

/// Returns, for the left and the right side, whether every output row contains a row of it.
fn sides(join_type: JoinType) -> (bool, bool) {
    match join_type {
        JoinType::Inner => (true, true),
        JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => (true, false),
        JoinType::Right | JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => (false, true),
        JoinType::Full => (false, false),
    }
}

fn with_keys(plan: &LogicalPlan, column: &Column, asking: &LogicalPlan, key: &Column) -> DfResult<Option<LogicalPlan>> {
    let Some(at) = plan.schema().maybe_index_of_column(column) else { return Ok(None) };
    if !has_groups(plan) {
        return Ok(None);
    }
    let mut found = Vec::new();
    find_keys(asking, key, &mut found);
    let fewest = found.into_iter().min_by(|one, other| one.rows.total_cmp(&other.rows));
    fewest.map_or(Ok(None), |keys| insert_semi_join(plan, at, &keys))
}

fn has_groups(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::SubqueryAlias(SubqueryAlias { input, .. })
        | LogicalPlan::Projection(Projection { input, .. })
        | LogicalPlan::Filter(Filter { input, .. }) => has_groups(input),
        _ => matches!(plan, LogicalPlan::Aggregate(_)),
    }
}

/// A small filtered table that holds every key that the join can look up.
struct KeySource {
    plan: Arc<LogicalPlan>,
    column: Column,
    rows: f64,
}

/// Collects selectively filtered tables that contain all values of a column.
fn find_keys(plan: &LogicalPlan, column: &Column, found: &mut Vec<KeySource>) {
    if is_filtered_table(plan) {
        if let Some(estimate) = PlanEstimate::of(plan)
            && estimate.rows <= KEYS_SHARE_MAX * estimate.unfiltered
            && estimate.unfiltered <= KEYS_ROWS_MAX
        {
            found.push(KeySource { plan: Arc::new(plan.clone()), column: column.clone(), rows: estimate.rows });
        }
        return;
    }
    match plan {
        LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNothing => {
            let (of_left, of_right) = sides(join.join_type);
            let (in_left, in_right) = (join.left.schema().has_column(column), join.right.schema().has_column(column));
            let has_partner = matches!(join.join_type, JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi);
            for (side, is_here, other) in
                [(&join.left, of_left && in_left, &join.right), (&join.right, of_right && in_right, &join.left)]
            {
                if !is_here {
                    continue;
                }
                find_keys(side, column, found);
                for (left, right) in join.on.iter().filter(|_| has_partner) {
                    let (Expr::Column(left), Expr::Column(right)) = (left, right) else { continue };
                    let (ours, theirs) = if Arc::ptr_eq(side, &join.left) { (left, right) } else { (right, left) };
                    if ours == column {
                        find_keys(other, theirs, found);
                    }
                }
            }
        }
        LogicalPlan::Filter(filter) => find_keys(&filter.input, column, found),
        LogicalPlan::SubqueryAlias(SubqueryAlias { input, .. }) => {
            if let Some(at) = plan.schema().maybe_index_of_column(column) {
                find_keys(input, &input.schema().columns()[at], found);
            }
        }
        LogicalPlan::Projection(Projection { expr, input, .. }) => {
            if let Some(at) = plan.schema().maybe_index_of_column(column)
                && let Expr::Column(column) = expr[at].clone().unalias()
            {
                find_keys(input, &column, found);
            }
        }
        _ => {}
    }
}

/// Whether a plan is a deterministic filter over one table.
fn is_filtered_table(plan: &LogicalPlan) -> bool {
    let is_steady = !plan.expressions().iter().any(Expr::is_volatile);
    match plan {
        LogicalPlan::Filter(filter) => is_steady && is_table(&filter.input),
        LogicalPlan::SubqueryAlias(SubqueryAlias { input, .. }) | LogicalPlan::Projection(Projection { input, .. }) => {
            is_steady && is_filtered_table(input)
        }
        _ => false,
    }
}

fn is_table(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::SubqueryAlias(SubqueryAlias { input, .. }) => is_table(input),
        LogicalPlan::TableScan(scan) => scan.fetch.is_none(),
        _ => false,
    }
}

/// Restricts an aggregate to the groups whose column `at` is among the keys.
fn insert_semi_join(plan: &LogicalPlan, at: usize, keys: &KeySource) -> DfResult<Option<LogicalPlan>> {
    let input = match plan {
        LogicalPlan::SubqueryAlias(SubqueryAlias { input, .. }) | LogicalPlan::Filter(Filter { input, .. }) => {
            insert_semi_join(input, at, keys)?
        }
        LogicalPlan::Projection(Projection { expr, input, .. }) => match expr[at].clone().unalias() {
            Expr::Column(column) => match input.schema().maybe_index_of_column(&column) {
                Some(at) => insert_semi_join(input, at, keys)?,
                None => None,
            },
            _ => None,
        },
        LogicalPlan::Aggregate(aggregate) => match aggregate.group_expr.get(at) {
            Some(Expr::Column(column)) if is_worth_it(&aggregate.input) => {
                // Both sides may be the same table.
                let key = vec![Expr::Column(keys.column.clone())];
                let keys = LogicalPlan::Projection(Projection::try_new(key, Arc::clone(&keys.plan))?);
                let keys = LogicalPlan::SubqueryAlias(SubqueryAlias::try_new(Arc::new(keys), "asked")?);
                let on = vec![(Expr::Column(column.clone()), Expr::Column(keys.schema().columns().swap_remove(0)))];
                let (input, keys) = (Arc::clone(&aggregate.input), Arc::new(keys));
                let (constraint, nulls) = (JoinConstraint::On, NullEquality::NullEqualsNothing);
                let join = Join::try_new(input, keys, on, None, JoinType::LeftSemi, constraint, nulls, false)?;
                Some(LogicalPlan::Join(join))
            }
            _ => None,
        },
        _ => None,
    };
    input.map(|input| plan.with_new_exprs(plan.expressions(), vec![input])).transpose()
}

/// Whether an aggregate's input is large and has no semi join yet.
fn is_worth_it(plan: &LogicalPlan) -> bool {
    !has_semi_join(plan) && PlanEstimate::of(plan).is_some_and(|estimate| estimate.rows >= GROUPED_ROWS_MIN)
}

fn has_semi_join(plan: &LogicalPlan) -> bool {
    let is_semi = |join: &Join| matches!(join.join_type, JoinType::LeftSemi | JoinType::RightSemi);
    matches!(plan, LogicalPlan::Join(join) if is_semi(join)) || plan.inputs().into_iter().any(has_semi_join)
}
