//! Makes -0.0 equal 0.0, and every NaN equal to the others and greater than all numbers.
//!
//! ```text
//! before:  Sort: x                  Filter: x < 2
//! after:   Sort: comparable(x)      Filter: comparable(x) < 2
//! ```
//!
//! The rule runs on the optimized plan, so that the optimizer still sees plain columns. Constants
//! are folded before that, so [`analyze`] normalizes their NaN.

use std::sync::Arc;

use datafusion::catalog::Session;
use datafusion::common::float_semantics::has_float_leaf;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::execution::context::QueryPlanner;
use datafusion::logical_expr::expr_rewriter::{NamePreserver, normalize_col};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};
use shoal_arrow::async_method;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_functions::{normalize, normalize_nan};

use super::count_nested::flatten_counted;
use super::operands::{Operand, compared, join_keys, keys, node_keys};
use super::rewrite_expressions::{rewrite_expressions, rewrite_node};
use super::short_circuit::guard_node;

/// The scalar functions that compare their arguments, or the elements of lists.
const COMPARING: [&str; 9] = [
    "greatest",
    "least",
    "nullif",
    "array_sort",
    "array_min",
    "array_max",
    "array_distinct",
    "array_has",
    "array_position",
];

/// DataFusion's physical planner, after normalizing the floats that a plan compares and guarding calls that can fail.
#[derive(Debug)]
pub struct CompareFloats;

impl CompareFloats {
    /// Does to an optimized plan what this planner does before DataFusion's, for another physical planner.
    pub fn rewrite(plan: &LogicalPlan) -> DfResult<LogicalPlan> {
        let plan = plan
            .clone()
            .dyn_transform_up_with_subqueries(|node| normalize_node(node)?.transform_data(flatten_counted))
            .data()?;
        plan.dyn_transform_up_with_subqueries(guard_node).data()
    }

    async fn plan_query(&self, plan: &LogicalPlan, session: &dyn Session) -> DfResult<Arc<dyn ExecutionPlan>> {
        DefaultPhysicalPlanner::default().create_physical_plan(&Self::rewrite(plan)?, session).await
    }
}

impl QueryPlanner for CompareFloats {
    async_method! {
        fn create_physical_plan<'a, 'b>(
            self: &CompareFloats,
            plan: &'a LogicalPlan,
            session: &'b dyn Session,
        ) -> DfResult<Arc<dyn ExecutionPlan>> = CompareFloats::plan_query
    }
}

/// Normalizes the NaN that a computation over constants may give.
pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, |expr, inputs| {
        let computes = |expr: &Expr| matches!(expr, Expr::BinaryExpr(_) | Expr::Negative(_) | Expr::ScalarFunction(_));
        let varies = |expr: &Expr| Ok(!computes(expr) && !matches!(expr, Expr::Literal(..) | Expr::Cast(_)));
        let is_constant = computes(&expr) && !expr.exists(varies)? && !expr.is_volatile();
        Ok(match is_constant && expr.get_type(inputs).is_ok_and(|of| of.is_floating()) {
            true => Transformed::yes(normalize_nan().call(vec![expr])),
            false => Transformed::no(expr),
        })
    })
}

fn normalize_node(mut node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    normalize_all(node_keys(&mut node));
    if normalize_all(join_keys(&mut node).into_iter().flatten())
        && let LogicalPlan::Join(join) = &mut node
    {
        // The physical planner finds a computed key by its name, in which columns are qualified.
        for (left, right) in &mut join.on {
            *left = normalize_col(std::mem::take(left), &join.left)?;
            *right = normalize_col(std::mem::take(right), &join.right)?;
        }
    }
    if let LogicalPlan::Aggregate(aggregate) = &mut node {
        let inputs = Arc::clone(aggregate.input.schema());
        let named = |mut key: Expr| {
            let name = NamePreserver::new_for_projection().save(&key);
            normalize_all([Operand::new(&mut key, &inputs)]);
            Ok(Transformed::yes(name.restore(key)))
        };
        for group in &mut aggregate.group_expr {
            *group = match std::mem::take(group) {
                set @ Expr::GroupingSet(_) => set.map_children(named)?.data,
                key => named(key)?.data,
            };
        }
    }
    Ok(Transformed::yes(rewrite_node(node, normalize_operands)?.data))
}

fn normalize_operands(mut expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let mut is_changed = normalize_all(keys(&mut expr, inputs));
    if !tests_for_plain_number(&expr) {
        is_changed |= normalize_all(compared(&mut expr, inputs));
    }
    if let Expr::ScalarFunction(call) = &mut expr
        && COMPARING.contains(&call.name())
    {
        is_changed |= normalize_all(call.args.iter_mut().map(|arg| Operand::new(arg, inputs)));
    }
    Ok(Transformed::new_transformed(expr, is_changed))
}

/// Whether an expression tests equality with a number that has one form. A Bloom filter can answer that.
fn tests_for_plain_number(expr: &Expr) -> bool {
    let Expr::BinaryExpr(BinaryExpr { op: Operator::Eq | Operator::NotEq, right, .. }) = expr else { return false };
    matches!(right.as_literal(), Some(ScalarValue::Float64(Some(number))) if number.is_normal())
}

fn normalize_all<'a>(operands: impl IntoIterator<Item = Operand<'a>>) -> bool {
    let mut is_changed = false;
    for mut operand in operands.into_iter().filter(|operand| has_float_leaf(&operand.of)) {
        match &mut *operand.expr {
            // A constant stays one, so that a list of them is still searched as a set.
            Expr::Literal(ScalarValue::Float64(Some(x)), _) => *x = if x.is_nan() { f64::NAN } else { *x + 0.0 },
            Expr::Literal(ScalarValue::Float32(Some(x)), _) => *x = if x.is_nan() { f32::NAN } else { *x + 0.0 },
            Expr::Literal(..) => {}
            _ => operand.wrap(|float| normalize().call(vec![float.unalias()])),
        }
        is_changed = true;
    }
    is_changed
}
