//! Normalizes the NaN of a constant before the optimizer folds the expression around it.
//!
//! ```text
//! before:  0e0 / 0e0 > 1
//! after:   comparable_nan(0e0 / 0e0) > 1
//! ```

use datafusion::common::float_semantics::has_float_leaf;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, LogicalPlan, TryCast};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_functions::normalize_nan;

use super::rewrite_expressions::{rewrite_expressions, rewrite_node};

/// Normalizes the constants that arise when the optimizer inlines columns. Its next pass folds them.
#[derive(Debug)]
pub struct NormalizeInlinedNans;

impl OptimizerRule for NormalizeInlinedNans {
    fn name(&self) -> &'static str {
        "normalize_inlined_nans"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(&self, node: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        let search = node.dyn_apply_expressions(|expr| {
            expr.apply(|part| {
                Ok(match part {
                    // This constant could not be folded, and is normalized already.
                    Expr::ScalarFunction(call) if call.name() == "comparable_nan" => TreeNodeRecursion::Jump,
                    _ if may_give_other_nan(part)? => TreeNodeRecursion::Stop,
                    _ => TreeNodeRecursion::Continue,
                })
            })
        })?;
        match search {
            TreeNodeRecursion::Stop => rewrite_node(node, normalize_constant),
            _ => Ok(Transformed::no(node)),
        }
    }
}

/// Normalizes the constants of an unoptimized plan.
pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, normalize_constant)
}

fn normalize_constant(expr: Expr, _: &DFSchema) -> DfResult<Transformed<Expr>> {
    Ok(match may_give_other_nan(&expr)? {
        true => Transformed::yes(normalize_nan().call(vec![expr])),
        false => Transformed::no(expr),
    })
}

/// Whether an expression is a constant whose value may have a NaN other than the normal one.
fn may_give_other_nan(expr: &Expr) -> DfResult<bool> {
    let computes = |expr: &Expr| matches!(expr, Expr::BinaryExpr(_) | Expr::Negative(_) | Expr::ScalarFunction(_));
    let varies = |expr: &Expr| {
        Ok(!computes(expr) && !matches!(expr, Expr::Literal(..) | Expr::Cast(_) | Expr::TryCast(_) | Expr::Alias(_)))
    };
    let data_type = || expr.get_type(&DFSchema::empty());
    Ok(match expr {
        Expr::Literal(ScalarValue::Float64(Some(x)), _) => x.is_nan() && x.to_bits() != f64::NAN.to_bits(),
        Expr::Literal(ScalarValue::Float32(Some(x)), _) => x.is_nan() && x.to_bits() != f32::NAN.to_bits(),
        Expr::Cast(Cast { expr: from, .. }) | Expr::TryCast(TryCast { expr: from, .. }) => {
            let text = from.as_literal().and_then(|value| value.try_as_str()?);
            text.is_some_and(|text| text.to_ascii_lowercase().contains("-nan"))
                && data_type().is_ok_and(|of| has_float_leaf(&of))
        }
        _ => {
            computes(expr)
                && !expr.exists(varies)?
                && !expr.is_volatile()
                && data_type().is_ok_and(|of| of.is_floating())
        }
    })
}
