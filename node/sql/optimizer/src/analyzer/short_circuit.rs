//! Keeps calls that can fail away from the rows for which `AND` or `OR` is decided already.
//!
//! ```text
//! before:  b <> 0 AND divide_or_fail(a, b) > 1
//! after:   b <> 0 AND CASE WHEN b <> 0 IS NOT FALSE THEN divide_or_fail(a, b) > 1 ELSE false END
//! ```
//!
//! DataFusion computes both sides for a whole batch. The rule runs on the optimized plan, where filters are merged
//! and join keys are found. The guards stay outside too, so that scans can skip data by them.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::split_binary_owned;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator, lit, when};
use shoal_arrow::walk::{Walk, WalkPlan};

use crate::long_conditions::join;

/// A function of a front end asks for guards by a name that ends so.
const SUFFIX: &str = "_or_fail";

/// So many terms that can fail are guarded by each other, which nests them.
const NESTING_MAX: usize = 8;

pub(super) fn guard_node(node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    if matches!(node, LogicalPlan::TableScan(_)) {
        return Ok(Transformed::no(node));
    }
    let (names, is_filter) = (NamePreserver::new(&node), matches!(node, LogicalPlan::Filter(_)));
    let guard = |expr: Expr| {
        if !can_fail(&expr) {
            return Ok(Transformed::no(expr));
        }
        let name = names.save(&expr);
        let guarded = match expr {
            Expr::BinaryExpr(BinaryExpr { op: Operator::And, .. }) if is_filter => {
                Transformed::yes(guard_chain(expr, Operator::And, Expr::is_true)?)
            }
            _ => guard_chains(expr)?,
        };
        Ok(guarded.update_data(|expr| name.restore(expr)))
    };
    node.dyn_map_expressions(
        |expr| if matches!(expr, Expr::GroupingSet(_)) { expr.map_children(guard) } else { guard(expr) },
    )
}

pub(crate) fn can_fail(expr: &Expr) -> bool {
    expr.exists(|expr| Ok(matches!(expr, Expr::ScalarFunction(call) if call.name().ends_with(SUFFIX)))).unwrap_or(false)
}

fn guard_chains(expr: Expr) -> DfResult<Transformed<Expr>> {
    expr.transform_down(|expr| match expr {
        Expr::BinaryExpr(BinaryExpr { op: op @ (Operator::And | Operator::Or), .. }) => {
            if !can_fail(&expr) {
                return Ok(Transformed::new(expr, false, TreeNodeRecursion::Jump));
            }
            let is_open = if op == Operator::And { Expr::is_not_false } else { Expr::is_not_true };
            Ok(Transformed::new(guard_chain(expr, op, is_open)?, true, TreeNodeRecursion::Jump))
        }
        _ => Ok(Transformed::no(expr)),
    })
}

/// `is_open` tests whether the terms so far leave the result undecided.
fn guard_chain(chain: Expr, op: Operator, is_open: fn(Expr) -> Expr) -> DfResult<Expr> {
    let (risky, safe): (Vec<_>, Vec<_>) = split_binary_owned(chain, op).into_iter().partition(can_fail);
    let mut risky = risky.into_iter().map(guard_chains).collect::<DfResult<Vec<_>>>()?;
    let mut levels = vec![safe.into_iter().map(Transformed::no).collect()];
    let last = risky.split_off(NESTING_MAX.min(risky.len().saturating_sub(1)));
    levels.extend(risky.into_iter().map(|term| vec![term]));
    let mut result = join(last.into_iter().map(|term| term.data).collect(), op);
    for level in levels.into_iter().rev() {
        // A term with guards of its own is not copied: that would double with each level.
        let guards = level.iter().filter(|term| !term.transformed && !term.data.is_volatile());
        let guards: Vec<Expr> = guards.map(|term| term.data.clone()).collect();
        if !guards.is_empty() {
            result = when(is_open(join(guards, op)), result).otherwise(lit(op == Operator::Or))?;
        }
        result = join(level.into_iter().map(|term| term.data).chain([result]).collect(), op);
    }
    Ok(result)
}
