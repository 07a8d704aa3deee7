//! Rewrites computed intervals as calls of `scaled_interval`.
//!
//! ```text
//! before:  INTERVAL (n) DAY                        n * INTERVAL '1 day'
//! after:   scaled_interval(INTERVAL '1' DAY, n)    scaled_interval(INTERVAL '1 day', n)
//! ```

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Interval, Value};
use shoal_arrow::function_names::SCALED_INTERVAL;

/// Replaces a computed interval by a function call.
pub(super) fn desugar(expr: &mut Expr) {
    match expr {
        Expr::Interval(Interval { value, leading_field, .. }) => {
            if let Expr::Value(number) = value.as_mut()
                && let Value::Number(digits, _) = &number.value
            {
                // Window frames accept only string intervals.
                number.value = Value::SingleQuotedString(digits.clone());
            } else if !matches!(value.as_ref(), Expr::Value(_)) && leading_field.is_some() {
                let one = Box::new(Expr::value(Value::SingleQuotedString("1".to_owned())));
                let count = std::mem::replace(value, one);
                *expr = super::call(SCALED_INTERVAL, [expr.clone(), *count]);
            }
        }
        Expr::BinaryOp { left, op: BinaryOperator::Multiply, right } => {
            let (interval, count) = if is_interval(left) {
                (left, right)
            } else if is_interval(right) {
                (right, left)
            } else {
                return;
            };
            *expr = super::call(SCALED_INTERVAL, [interval.as_ref().clone(), count.as_ref().clone()]);
        }
        _ => {}
    }
}

fn is_interval(expr: &Expr) -> bool {
    match expr {
        Expr::Interval(_) => true,
        Expr::Nested(inner) => is_interval(inner),
        Expr::Function(call) => call.name.to_string() == SCALED_INTERVAL,
        _ => false,
    }
}
