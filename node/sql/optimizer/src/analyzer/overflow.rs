//! Makes integer `+`, `-` and `*` fail on overflow instead of wrapping.
//!
//! ```text
//! before:  -x
//! after:   0 - x
//!
//! before:  9223372036854775807 + 1
//! error:   a result is too large for its type
//! ```
//!
//! DataFusion can check for overflow, but its planner never enables the check. Shoal enables it
//! when a stage is decoded and before constants are folded. Single-task plans get it from
//! `checked_arithmetic`.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchema, DataFusionError, Result as DfResult, ScalarValue};
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{BinaryExpr as LogicalBinary, Expr, ExprSchemable, LogicalPlan, Operator};
use datafusion::optimizer::AnalyzerRule;
use datafusion::physical_expr::expressions::BinaryExpr;
use datafusion::physical_expr::{PhysicalExpr, create_physical_expr};
use shoal_arrow::walk::{Walk, WalkPlan};

use super::rewrite_expressions::rewrite_expressions;

pub(super) fn can_wrap(op: &Operator) -> bool {
    matches!(op, Operator::Plus | Operator::Minus | Operator::Multiply)
}

/// Enables the overflow check on an operator and on a left-hand chain of the same operator. Other
/// operands stay unchanged.
pub fn fail_on_overflow(expr: Arc<dyn PhysicalExpr>) -> Arc<dyn PhysicalExpr> {
    let Some(binary) = expr.downcast_ref::<BinaryExpr>().filter(|binary| can_wrap(binary.op())) else { return expr };
    let mut left = Arc::clone(binary.left());
    // The decoder builds a whole chain at once.
    if left.downcast_ref::<BinaryExpr>().is_some_and(|left| left.op() == binary.op()) {
        left = fail_on_overflow(left);
    }
    Arc::new(BinaryExpr::new(left, *binary.op(), Arc::clone(binary.right())).with_fail_on_overflow(true))
}

fn enable_overflow_checks(expr: &Arc<dyn PhysicalExpr>) -> DfResult<Arc<dyn PhysicalExpr>> {
    Arc::clone(expr)
        .transform_up(|expr| match expr.downcast_ref::<BinaryExpr>() {
            Some(binary) if can_wrap(binary.op()) => {
                let binary = binary.clone().with_fail_on_overflow(true);
                Ok(Transformed::yes(Arc::new(binary) as Arc<dyn PhysicalExpr>))
            }
            _ => Ok(Transformed::no(expr)),
        })
        .data()
}

/// Rewrites `-x` as `0 - x`, because negation has no overflow check.
pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, |expr, inputs| match expr {
        Expr::Negative(value) => match value.get_type(inputs) {
            Ok(number) if number.is_signed_integer() => {
                let zero = Expr::Literal(ScalarValue::new_zero(&number)?, None);
                Ok(Transformed::yes(Expr::BinaryExpr(LogicalBinary::new(Box::new(zero), Operator::Minus, value))))
            }
            _ => Ok(Transformed::no(Expr::Negative(value))),
        },
        other => Ok(Transformed::no(other)),
    })
}

/// Refuses constant expressions that overflow, before constant folding wraps them.
#[derive(Debug)]
pub struct CheckConstantOverflow;

impl AnalyzerRule for CheckConstantOverflow {
    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> DfResult<LogicalPlan> {
        plan.dyn_apply_with_subqueries(|node| {
            node.dyn_apply_expressions(|expr| {
                expr.apply(|expr| {
                    let arithmetic = matches!(expr, Expr::BinaryExpr(binary) if can_wrap(&binary.op));
                    if !arithmetic || !is_constant(expr) {
                        return Ok(TreeNodeRecursion::Continue);
                    }
                    match evaluate_constant(expr) {
                        Err(error) if is_overflow(&error) => Err(error),
                        _ => Ok(TreeNodeRecursion::Jump),
                    }
                })
            })
        })?;
        Ok(plan)
    }

    fn name(&self) -> &'static str {
        "check_constant_overflow"
    }
}

fn is_constant(expr: &Expr) -> bool {
    let other = expr.exists(|expr| {
        let known = matches!(expr, Expr::Literal(_, _) | Expr::Cast(_) | Expr::BinaryExpr(_) | Expr::Alias(_));
        Ok(!known)
    });
    other.is_ok_and(|other| !other)
}

fn evaluate_constant(expr: &Expr) -> DfResult<()> {
    let expr =
        create_physical_expr(expr, &DFSchema::empty(), &ExecutionProps::new(), &PhysicalPlanningContext::default())?;
    let options = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &options)?;
    enable_overflow_checks(&expr)?.evaluate(&row)?;
    Ok(())
}

fn is_overflow(error: &DataFusionError) -> bool {
    matches!(error.find_root(), DataFusionError::ArrowError(error, _) if matches!(**error, ArrowError::ArithmeticOverflow(_)))
}
