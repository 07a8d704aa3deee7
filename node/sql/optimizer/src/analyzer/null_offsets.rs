//! Makes `lag` and `lead` by a NULL offset give NULL. DataFusion takes that offset as 0.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, lit};

use super::rewrite_expressions::rewrite_expressions;

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, |mut expr, inputs| {
        if let Expr::WindowFunction(window) = &mut expr
            && matches!(window.fun.name(), "lag" | "lead")
            && let [value, offset, ..] = &window.params.args[..]
            && is_null(offset)
        {
            window.params.args = vec![lit(ScalarValue::try_from(value.get_type(inputs)?)?)];
            return Ok(Transformed::yes(expr));
        }
        Ok(Transformed::no(expr))
    })
}

fn is_null(expr: &Expr) -> bool {
    match expr {
        Expr::Literal(value, _) => value.is_null(),
        Expr::Cast(cast) => is_null(&cast.expr),
        _ => false,
    }
}
