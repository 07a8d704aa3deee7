//! Rewrites computed intervals as calls of `scaled_interval`.
//!
//! ```text
//! before:  INTERVAL (n) DAY
//! after:   scaled_interval(INTERVAL '1' DAY, n)
//! ```

use datafusion::sql::sqlparser::ast::{Expr, Interval, Value};
use shoal_arrow::function_names::SCALED_INTERVAL;

/// Replaces a computed interval by a function call.
pub(super) fn desugar(expr: &mut Expr) {
    let Expr::Interval(Interval { value, leading_field, .. }) = expr else { return };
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
