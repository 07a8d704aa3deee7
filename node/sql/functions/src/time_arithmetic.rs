//! Plans the arithmetic of dates, durations and intervals that DataFusion truncates or lacks.
//!
//! ```text
//! before:  day + INTERVAL '90 minutes'                       n * pause
//! after:   CAST(day AS TIMESTAMP) + INTERVAL '90 minutes'    scaled_interval(pause, n)
//! ```
//!
//! A date plus a constant interval of whole days, months or years stays a date.

use arrow::datatypes::{DataType, IntervalMonthDayNano, TimeUnit};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use crate::clock::TIMESTAMP;
use crate::intervals::{INTERVAL, as_interval, is_span, scaled_interval};

#[derive(Debug)]
pub(crate) struct TimeArithmeticPlanner;

impl ExprPlanner for TimeArithmeticPlanner {
    fn plan_binary_op(&self, expr: RawBinaryExpr, schema: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        use BinaryOperator::{Divide, Eq, Gt, GtEq, Lt, LtEq, Minus, Multiply, NotEq, Plus};
        if matches!(expr.op, Eq | NotEq | Lt | LtEq | Gt | GtEq) {
            let is = |side: &Expr, wanted: fn(&DataType) -> bool| side.get_type(schema).is_ok_and(|of| wanted(&of));
            let RawBinaryExpr { op, mut left, mut right } = expr;
            if is(&right, DataType::is_string) && is(&left, is_span) {
                right = cast(right, INTERVAL);
            } else if is(&right, is_span) && is(&left, DataType::is_string) {
                left = cast(left, INTERVAL);
            }
            return Ok(PlannerResult::Original(RawBinaryExpr { op, left, right }));
        }
        let is_sum = matches!(expr.op, Plus | Minus);
        if !is_sum && !matches!(expr.op, Multiply | Divide) {
            return Ok(PlannerResult::Original(expr));
        }
        // The right operand is asked first, because the left one of a long sum is deep.
        let right_type = expr.right.get_type(schema).ok().filter(|of| !is_sum || of.is_temporal());
        let types = right_type.and_then(|right| Some((expr.left.get_type(schema).ok()?, right)));
        let Some((left_type, right_type)) = types else { return Ok(PlannerResult::Original(expr)) };
        let RawBinaryExpr { op, left, right } = expr;
        Ok(match op {
            Multiply if is_span(&left_type) => PlannerResult::Planned(scaled_interval().call(vec![left, right])),
            Multiply if is_span(&right_type) => PlannerResult::Planned(scaled_interval().call(vec![right, left])),
            Divide if is_span(&left_type) && !is_span(&right_type) => {
                PlannerResult::Planned(scaled_interval().call(vec![left, lit(1.0), right]))
            }
            Plus | Minus => {
                let (is_left_whole, is_right_whole) = (is_whole_days(&left), is_whole_days(&right));
                let left = widen(left, &left_type, &right_type, is_right_whole);
                let right = widen(right, &right_type, &left_type, is_left_whole);
                PlannerResult::Original(RawBinaryExpr { op, left, right })
            }
            op => PlannerResult::Original(RawBinaryExpr { op, left, right }),
        })
    }
}

/// Converts an operand of a sum or difference to a type that loses nothing of the other operand.
fn widen(operand: Expr, of: &DataType, other: &DataType, is_other_whole_days: bool) -> Expr {
    use DataType::{Date32, Date64, Duration, Interval, Time32, Time64, Timestamp};
    match (of, other) {
        (_, Interval(_)) if is_other_whole_days && !is_span(of) => operand,
        (Date32 | Date64, Interval(_) | Duration(_) | Time32(_) | Time64(_) | Timestamp(..)) => {
            cast(operand, TIMESTAMP)
        }
        (Timestamp(TimeUnit::Second | TimeUnit::Millisecond, zone), Interval(_) | Duration(_)) => {
            cast(operand, Timestamp(TimeUnit::Microsecond, zone.clone()))
        }
        (Time32(_) | Time64(_), Date32 | Date64) | (Duration(_), Interval(_)) => as_interval().call(vec![operand]),
        _ => operand,
    }
}

/// Whether an expression is a constant interval without hours or anything smaller.
fn is_whole_days(expr: &Expr) -> bool {
    let is_whole = |value: &ScalarValue| {
        matches!(value, ScalarValue::IntervalMonthDayNano(None | Some(IntervalMonthDayNano { nanoseconds: 0, .. })))
    };
    match expr {
        Expr::Literal(value, _) => is_whole(value),
        Expr::Cast(cast) if *cast.field.data_type() == INTERVAL => {
            cast.expr.as_literal().and_then(|text| text.cast_to(&INTERVAL).ok()).is_some_and(|value| is_whole(&value))
        }
        Expr::Negative(interval) => is_whole_days(interval),
        Expr::BinaryExpr(sum) if matches!(sum.op, Operator::Plus | Operator::Minus) => {
            is_whole_days(&sum.right) && is_whole_days(&sum.left)
        }
        _ => false,
    }
}
