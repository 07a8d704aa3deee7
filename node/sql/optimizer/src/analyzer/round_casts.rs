//! Rounds fractions that a query casts to an integer.
//!
//! ```text
//! before:  CAST(2.7 AS INTEGER)
//! after:   CAST(round(2.7) AS INTEGER)
//! ```
//!
//! The standard allows rounding or truncation. PostgreSQL and DuckDB round; DataFusion truncates.

use arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::functions::math::round;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};

use super::rewrite_expressions::rewrite_expressions;

/// Wraps the operand of each fraction-to-integer cast in `round`.
pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, |mut expr, inputs| {
        let is_changed = match &mut expr {
            Expr::Cast(cast) => round_operand(&mut cast.expr, cast.field.data_type(), inputs),
            Expr::TryCast(cast) => round_operand(&mut cast.expr, cast.field.data_type(), inputs),
            Expr::ScalarFunction(call) if matches!(call.name(), "cast_to_type" | "try_cast_to_type") => {
                match &mut call.args[..] {
                    [value, like] => like.get_type(inputs).is_ok_and(|to| round_operand(value, &to, inputs)),
                    _ => false,
                }
            }
            _ => false,
        };
        Ok(Transformed::new_transformed(expr, is_changed))
    })
}

fn round_operand(value: &mut Expr, to: &DataType, around: &DFSchema) -> bool {
    let has_fraction = match value.get_type(around) {
        Ok(DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale)) => scale > 0,
        Ok(of) => of.is_floating(),
        Err(_) => false,
    };
    if has_fraction && to.is_integer() {
        *value = round().call(vec![std::mem::take(value)]);
        return true;
    }
    false
}
