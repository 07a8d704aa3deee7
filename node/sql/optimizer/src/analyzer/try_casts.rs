//! Keeps a `try_cast` that can give NULL from being removed from a comparison.
//!
//! ```text
//! before:  try_cast(rate AS DECIMAL(5, 4)) > 5              -- would become rate > 5, which 12 passes
//! after:   opaque(try_cast(rate AS DECIMAL(5, 4))) > 5
//! ```

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use shoal_functions::{exact_digits, opaque};

use super::rewrite_expressions;

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, rewrite)
}

fn rewrite(expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    Ok(match &expr {
        Expr::TryCast(cast) if cast.expr.get_type(inputs).is_ok_and(|of| may_not_fit(&of, cast.field.data_type())) => {
            Transformed::yes(opaque().call(vec![expr]))
        }
        _ => Transformed::no(expr),
    })
}

/// Whether a cast can overflow, among those that DataFusion removes: of exact numbers, and of times.
fn may_not_fit(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        _ if from == to => false,
        (DataType::Dictionary(_, values), _) => may_not_fit(values, to),
        _ if from.is_integer() && to.is_integer() => {
            from.primitive_width() >= to.primitive_width() || from.is_signed_integer() && to.is_unsigned_integer()
        }
        (_, DataType::Timestamp(TimeUnit::Nanosecond, _)) if from.is_temporal() => true,
        _ => match (exact_digits(from), exact_digits(to)) {
            (Some(_), Some(_)) if to.is_integer() => true,
            (Some(from), Some(to)) => from.1 > to.1 || whole_digits(from) > whole_digits(to),
            (Some(_), None) => to.is_temporal(),
            (None, Some(_)) => from.is_temporal(),
            (None, None) => false,
        },
    }
}

fn whole_digits((digits, scale): (u8, i8)) -> i16 {
    i16::from(digits) - i16::from(scale)
}
