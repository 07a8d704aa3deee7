//! Gives keys to the anti join of `(a, b) NOT IN (SELECT x, y …)`, which would compare all pairs of rows.
//!
//! ```text
//! before:  LeftAnti Join: Filter: (a = x AND b = y) IS NOT FALSE
//! after:   LeftAnti Join: a = x, b = y, null-aware
//! ```
//!
//! A null-aware join runs in one task. Keys that cannot be NULL need only an ordinary join.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{JoinType, NullEquality, Result as DfResult};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, ExprSchemable, Join, LogicalPlan, Operator};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use super::null_safe_joins::as_key;

#[derive(Debug)]
pub(super) struct NullAwareAntiJoin;

impl OptimizerRule for NullAwareAntiJoin {
    fn name(&self) -> &str {
        "null_aware_anti_join"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        let LogicalPlan::Join(join) = &plan else { return Ok(Transformed::no(plan)) };
        Ok(with_keys(join)?.map_or(Transformed::no(plan), |join| Transformed::yes(LogicalPlan::Join(join))))
    }
}

fn with_keys(join: &Join) -> DfResult<Option<Join>> {
    let (JoinType::LeftAnti, [], Some(Expr::IsNotFalse(equal))) = (join.join_type, &join.on[..], &join.filter) else {
        return Ok(None);
    };
    let (mut on, mut null_aware) = (Vec::new(), false);
    for condition in split_conjunction(equal) {
        let Some((left, right)) = as_key(condition, Operator::Eq, join)? else { return Ok(None) };
        null_aware |= left.nullable(join.left.schema())? || right.nullable(join.right.schema())?;
        on.push((left, right));
    }
    let (null_aware_value_keys, null_equality) =
        (if null_aware { on.len() } else { 0 }, NullEquality::NullEqualsNothing);
    Ok(Some(Join { on, filter: None, null_equality, null_aware, null_aware_value_keys, ..join.clone() }))
}
