//! Removes duplicates from the side of a semi, anti or mark join that is only searched.
//!
//! ```text
//! before:  a ⋉ b on a.k = b.k             a ⋉ b on a.k = b.k AND a.x < b.x
//! after:   a ⋉ (distinct k of b)          a ⋉ (k, max(x) of b by k)
//! ```
//!
//! A hash join visits every pair of rows with equal keys, although one match is enough here. With few distinct keys
//! that is quadratic. The rule does nothing where a key has few duplicates on either side.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, JoinType, Result as DfResult};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Expr, ExprSchemable, Join, LogicalPlan, Operator, Projection, SubqueryAlias, binary_expr,
};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use shoal_arrow::walk::Walk;

use super::estimate::PlanEstimate;
use super::null_safe_joins::as_key;

#[derive(Debug)]
pub(super) struct DistinctSemiJoin;

impl OptimizerRule for DistinctSemiJoin {
    fn name(&self) -> &str {
        "distinct_semi_join"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        let LogicalPlan::Join(join) = &plan else { return Ok(Transformed::no(plan)) };
        let reduced = match join.join_type {
            _ if join.null_aware || plan.expressions().iter().any(Expr::is_volatile) => None,
            JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => reduce_right(join, config)?,
            JoinType::RightSemi | JoinType::RightAnti => reduce_right(&mirror(join.clone()), config)?.map(mirror),
            _ => None,
        };
        Ok(reduced.map_or(Transformed::no(plan), |join| Transformed::yes(LogicalPlan::Join(join))))
    }
}

/// Swaps the sides of a semi or anti join, which keeps its schema.
fn mirror(join: Join) -> Join {
    let on = join.on.into_iter().map(|(left, right)| (right, left)).collect();
    Join { left: join.right, right: join.left, on, join_type: join.join_type.swap(), ..join }
}

fn reduce_right(join: &Join, config: &dyn OptimizerConfig) -> DfResult<Option<Join>> {
    let (mut keys, mut others) = (join.on.clone(), Vec::new());
    for condition in join.filter.iter().flat_map(split_conjunction) {
        match as_key(condition, Operator::IsNotDistinctFrom, join)? {
            Some(key) => keys.push(key),
            None => others.push(condition.clone()),
        }
    }
    let (of_left, of_right): (Vec<Expr>, Vec<Expr>) = keys.iter().cloned().unzip();
    if has_few_duplicates(&join.left, &of_left) || has_few_duplicates(&join.right, &of_right) {
        return Ok(None);
    }
    // A mark is qualified by the name of the right side.
    let alias = match (join.join_type, join.schema.iter().last()) {
        (JoinType::LeftMark, Some((Some(name), _))) => name.clone(),
        (JoinType::LeftMark, _) => return Ok(None),
        _ => config.alias_generator().next("__distinct").into(),
    };
    let prefix = config.alias_generator().next("__searched");
    let column = |at: usize| Column::new(Some(alias.clone()), format!("{prefix}_{at}"));

    let (mut groups, mut extremes) = (Vec::new(), Vec::new());
    let comparison = if let [only] = &others[..] { as_comparison(only, join) } else { None };
    let of_others = others.iter().filter(|_| comparison.is_none()).flat_map(|other| right_columns(other, join));
    for group in of_right.iter().cloned().chain(of_others) {
        if !groups.contains(&group) {
            groups.push(group);
        }
    }
    let is_flat = |expr: &Expr| expr.get_type(join.right.schema()).is_ok_and(|of| !of.is_nested());
    if groups.is_empty() && comparison.is_none() || !groups.iter().all(is_flat) || is_unique(&join.right, &groups) {
        return Ok(None);
    }
    let grouped = |expr: Expr| {
        let replaced = expr.transform_down(|expr| {
            let at = groups.iter().position(|group| *group == expr);
            Ok(at.map_or(Transformed::no(expr), |at| Transformed::yes(Expr::Column(column(at)))))
        });
        replaced.data()
    };
    let mut conditions = Vec::new();
    for (left, right) in &keys[join.on.len()..] {
        conditions.push(binary_expr(left.clone(), Operator::IsNotDistinctFrom, grouped(right.clone())?));
    }
    if let Some((left, op, right)) = comparison {
        let Some(functions) = config.function_registry() else { return Ok(None) };
        let mut either = Vec::new();
        for name in deciding_extremes(op) {
            either.push(binary_expr(left.clone(), op, Expr::Column(column(groups.len() + extremes.len()))));
            extremes.push(functions.udaf(name)?.call(vec![right.clone()]));
        }
        conditions.extend(either.into_iter().reduce(Expr::or));
    } else {
        conditions.extend(others.iter().cloned().map(grouped).collect::<DfResult<Vec<_>>>()?);
    }
    let on = join.on.iter().map(|(left, right)| Ok((left.clone(), grouped(right.clone())?)));
    let on = on.collect::<DfResult<_>>()?;

    let rows = LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(&join.right), groups, extremes)?);
    let items = rows.schema().columns().into_iter().enumerate();
    let items = items.map(|(at, item)| Expr::Column(item).alias(column(at).name)).collect();
    let rows = LogicalPlan::Projection(Projection::try_new(items, Arc::new(rows))?);
    let right = Arc::new(LogicalPlan::SubqueryAlias(SubqueryAlias::try_new(Arc::new(rows), alias)?));
    Ok(Some(Join { right, on, filter: conjunction(conditions), ..join.clone() }))
}

/// Returns the columns of the right side that a condition uses, in the order of that side.
fn right_columns(condition: &Expr, join: &Join) -> Vec<Expr> {
    let used = condition.column_refs();
    join.right.schema().columns().into_iter().filter(|column| used.contains(column)).map(Expr::Column).collect()
}

/// Reads a condition as an inequality between a value of the left side and one of the right side.
fn as_comparison<'a>(condition: &'a Expr, join: &Join) -> Option<(&'a Expr, Operator, &'a Expr)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
    let is_of = |expr: &Expr, side: &LogicalPlan| expr.column_refs().iter().all(|it| side.schema().has_column(it));
    let (left, op, right) = if is_of(left, &join.left) { (left, *op, right) } else { (right, op.swap()?, left) };
    let of = right.get_type(join.right.schema()).ok()?;
    let has_extremes = of.is_numeric() || of.is_string() || of.is_temporal() && !matches!(of, DataType::Interval(_));
    let is_split = is_of(left, &join.left) && is_of(right, &join.right);
    (is_split && has_extremes && !deciding_extremes(op).is_empty()).then_some((left.as_ref(), op, right.as_ref()))
}

/// Returns the extremes of `y` of which one satisfies `x op y` if any `y` does.
fn deciding_extremes(op: Operator) -> &'static [&'static str] {
    match op {
        Operator::Lt | Operator::LtEq => &["max"],
        Operator::Gt | Operator::GtEq => &["min"],
        Operator::NotEq => &["min", "max"],
        _ => &[],
    }
}

fn has_few_duplicates(plan: &LogicalPlan, keys: &[Expr]) -> bool {
    let is_like_row_number = |estimate: PlanEstimate| keys.iter().any(|key| estimate.is_like_row_number(key, plan));
    is_unique(plan, keys) || PlanEstimate::of(plan).is_some_and(is_like_row_number)
}

/// Whether no two rows agree in these expressions, because they are the keys of an aggregate.
fn is_unique(plan: &LogicalPlan, keys: &[Expr]) -> bool {
    let columns = keys.iter().filter_map(Expr::try_as_col);
    let positions: Vec<usize> = columns.filter_map(|column| plan.schema().maybe_index_of_column(column)).collect();
    match plan {
        LogicalPlan::Aggregate(it) => it.group_expr_len().is_ok_and(|all| (0..all).all(|at| positions.contains(&at))),
        LogicalPlan::Filter(it) => is_unique(&it.input, keys),
        LogicalPlan::Projection(it) => {
            is_unique(&it.input, &positions.iter().map(|at| it.expr[*at].clone().unalias()).collect::<Vec<_>>())
        }
        LogicalPlan::SubqueryAlias(it) => {
            let names = it.input.schema().columns();
            is_unique(&it.input, &positions.iter().map(|at| Expr::Column(names[*at].clone())).collect::<Vec<_>>())
        }
        _ => false,
    }
}
