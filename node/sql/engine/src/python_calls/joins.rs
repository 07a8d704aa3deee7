//! Computes the calls in a join's keys on its sides, so that it stays a hash join.
//!
//! ```text
//! before                     after
//! Filter: f(a.x) = b.y       Join: result = b.y
//!   Cross Join                 Pipe: result = f(a.x)
//!     a                          a
//!     b                        b
//! ```

use std::cell::Cell;
use std::mem::take;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{BinaryExpr, Expr, Filter, Join, JoinType, LogicalPlan, Operator};
use shoal_arrow::walk::Walk;

use super::extraction::Extraction;
use super::filter;
use super::marker::{call_of, has_call, misplaced};

/// Moves the terms of a WHERE that are keys with calls into the inner joins below it.
pub(super) fn push_keys(node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    let (mut input, mut terms) = match node {
        LogicalPlan::Filter(it) if has_call(&it.predicate) => (it.input, split_conjunction_owned(it.predicate)),
        node => return Ok(Transformed::no(node)),
    };
    terms.retain(|term| !has_call(term) || !push_key(term, &mut input));
    Ok(Transformed::yes(match conjunction(terms) {
        Some(rest) => LogicalPlan::Filter(Filter::try_new(rest, input)?),
        None => Arc::unwrap_or_clone(input),
    }))
}

fn push_key(term: &Expr, plan: &mut Arc<LogicalPlan>) -> bool {
    match Arc::make_mut(plan) {
        LogicalPlan::Join(join) if join.join_type == JoinType::Inner && is_key(term, join) => {
            join.filter = conjunction(join.filter.take().into_iter().chain([term.clone()]));
            true
        }
        LogicalPlan::Join(join) if join.join_type == JoinType::Inner => {
            push_key(term, &mut join.left) || push_key(term, &mut join.right)
        }
        _ => false,
    }
}

pub(super) fn extract_from(mut join: Join, names: &Cell<usize>) -> DfResult<LogicalPlan> {
    let mut sides = [&join.left, &join.right].map(|side| Extraction::over(LogicalPlan::clone(side), names));
    for (left, right) in &mut join.on {
        (*left, *right) = (sides[0].rewrite(take(left), None)?, sides[1].rewrite(take(right), None)?);
    }
    let (mut kept, mut above) = (Vec::new(), Vec::new());
    for term in join.filter.take().map(split_conjunction_owned).unwrap_or_default() {
        if join.join_type == JoinType::Inner && has_call(&term) && !is_key(&term, &join) {
            above.push(term);
        } else {
            kept.push(on_sides(term, &join, &mut sides)?);
        }
    }
    let [left, right] = sides;
    (join.left, join.right, join.filter) = (Arc::new(left.finish()?), Arc::new(right.finish()?), conjunction(kept));
    filter(LogicalPlan::Join(join).recompute_schema()?, above, names)
}

fn on_sides(expr: Expr, join: &Join, sides: &mut [Extraction<'_>; 2]) -> DfResult<Expr> {
    match (side_of(&expr, join), expr) {
        (_, expr) if !has_call(&expr) => Ok(expr),
        (Some(side), expr) => sides[side].rewrite(expr, None),
        (None, Expr::Lambda(_)) => Err(misplaced("in a lambda")),
        (None, expr) if call_of(&expr).is_none() => {
            expr.map_children(|part| on_sides(part, join, sides).map(Transformed::yes)).data()
        }
        _ => Err(misplaced("on both sides of an outer join or a correlated subquery at once")),
    }
}

/// Whether a term equates a value of one side with one of the other.
fn is_key(term: &Expr, join: &Join) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq | Operator::IsNotDistinctFrom, right }) = term else {
        return false;
    };
    side_of(term, join).is_none() && side_of(left, join).is_some() && side_of(right, join).is_some()
}

/// Returns the side that has all columns of an expression.
fn side_of(expr: &Expr, join: &Join) -> Option<usize> {
    let read = expr.column_refs();
    [&join.left, &join.right].iter().position(|side| read.iter().all(|column| side.schema().has_column(column)))
}
