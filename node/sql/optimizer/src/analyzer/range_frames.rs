//! Gives a unit to the plain numbers of a `RANGE` frame over times.
//!
//! ```text
//! before:  OVER (ORDER BY day RANGE 30 PRECEDING)
//! after:   OVER (ORDER BY day RANGE INTERVAL '30 days' PRECEDING)
//! ```
//!
//! DataFusion reads the number as seconds. Over dates it counts days, as in `day - 30`. Over
//! timestamps it has no unit, and is refused.

use arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, WindowFrameBound, WindowFrameUnits};
use shoal_arrow::error::external;
use shoal_types::Error;

use super::rewrite_expressions::rewrite_expressions;

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, |mut expr, inputs| {
        let Expr::WindowFunction(window) = &mut expr else { return Ok(Transformed::no(expr)) };
        let key = window.params.order_by.first().and_then(|sort| sort.expr.get_type(inputs).ok());
        let frame = &mut window.params.window_frame;
        let is_date = match key.filter(|_| frame.units == WindowFrameUnits::Range) {
            Some(DataType::Date32 | DataType::Date64) => true,
            Some(DataType::Timestamp(..)) => false,
            _ => return Ok(Transformed::no(expr)),
        };
        for bound in [&mut frame.start_bound, &mut frame.end_bound] {
            if let WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) = bound
                && let ScalarValue::Utf8(Some(text)) = offset
                && let Ok(number) = text.parse::<f64>()
            {
                if number != 0.0 && (!is_date || number.fract() != 0.0) {
                    return Err(external(Error::invalid(
                        format!("the offset {text} of a RANGE over times has no unit"),
                        format!("write it as an interval: RANGE INTERVAL '{text} days' PRECEDING"),
                    )));
                }
                *text = format!("{number} days");
            }
        }
        Ok(Transformed::yes(expr))
    })
}
