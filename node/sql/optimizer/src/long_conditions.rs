//! Keeps planning from taking quadratic time in the length of a filter.
//!
//! ```text
//! before:  Filter: ((a OR b) OR c) OR d       after:  Filter: (a OR b) OR (c OR d)
//! before:  Filter: x IN (1, 2, …, 8000)       after:  Filter: NOT (x NOT IN (1, 2, …, 8000))
//! ```
//!
//! Filter pushdown rebuilds each chain with one level for each term, and the simplifier then searches the rest of
//! the chain at each level. A physical filter counts the distinct values of an `IN` list by comparing each with all
//! before it, whenever it is asked for statistics; it skips a negated list.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::utils::{split_binary, split_binary_owned};
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator, binary_expr};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use shoal_arrow::walk::WalkPlan;

/// Chains and lists up to this length stay as they are.
const SHORT_MAX: usize = 200;

/// Balances long chains in filters, and negates long `IN` lists twice. It must be the last rule: others undo it.
#[derive(Debug)]
pub struct ReshapeLongConditions;

impl OptimizerRule for ReshapeLongConditions {
    fn name(&self) -> &'static str {
        "reshape_long_conditions"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        match &plan {
            LogicalPlan::Filter(filter) if is_long(&filter.predicate) => {
                plan.dyn_map_expressions(|predicate| Ok(Transformed::yes(reshape(predicate))))
            }
            _ => Ok(Transformed::no(plan)),
        }
    }
}

fn is_long(condition: &Expr) -> bool {
    match condition {
        Expr::BinaryExpr(BinaryExpr { op: op @ (Operator::And | Operator::Or), .. }) => {
            let terms = split_binary(condition, *op);
            terms.len() > SHORT_MAX || terms.into_iter().any(is_long)
        }
        Expr::InList(list) => !list.negated && list.list.len() > SHORT_MAX,
        _ => false,
    }
}

fn reshape(condition: Expr) -> Expr {
    let hide = |term| match term {
        Expr::InList(list) if !list.negated && list.list.len() > SHORT_MAX => {
            Expr::Not(Box::new(Expr::InList(InList { negated: true, ..list })))
        }
        other => balance(other),
    };
    join(split_binary_owned(condition, Operator::And).into_iter().map(hide).collect(), Operator::And)
}

fn balance(condition: Expr) -> Expr {
    match condition {
        Expr::BinaryExpr(BinaryExpr { op: op @ (Operator::And | Operator::Or), .. }) => {
            join(split_binary_owned(condition, op).into_iter().map(balance).collect(), op)
        }
        other => other,
    }
}

/// Joins terms to a balanced chain.
pub(crate) fn join(mut terms: Vec<Expr>, op: Operator) -> Expr {
    if terms.len() < 2 {
        return terms.pop().unwrap_or_default();
    }
    let right = terms.split_off(terms.len().div_ceil(2));
    binary_expr(join(terms, op), op, join(right, op))
}
