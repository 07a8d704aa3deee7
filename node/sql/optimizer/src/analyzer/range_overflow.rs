//! Keeps the bounds of a `RANGE` frame from overflowing the type of its key.
//!
//! ```text
//! before:  OVER (ORDER BY k RANGE BETWEEN CURRENT ROW AND 5 FOLLOWING)
//! after:   OVER (ORDER BY range_key(CAST(k AS BIGINT), 5, true) RANGE BETWEEN CURRENT ROW AND 5 FOLLOWING)
//! ```
//!
//! DataFusion takes a bound that overflows as the end of the partition, so the frame gets the rows whose key is NULL.
//! It takes an unsigned bound below 0 as 0. Narrow and unsigned integers are therefore widened, and a bound that may
//! still overflow towards the NULLs is checked.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::expr::{Sort, WindowFunctionParams};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, Window, WindowFrameBound, WindowFrameUnits, cast, lit,
};
use shoal_arrow::walk::WalkPlan;
use shoal_functions::{INTERVAL, range_key, without_alias};

use super::rewrite_expressions::rewrite_node;

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| match node {
        LogicalPlan::Window(_) => {
            let guarded = rewrite_node(node, guard_key)?;
            if guarded.transformed { guarded.map_data(split_by_order) } else { Ok(guarded) }
        }
        _ => Ok(Transformed::no(node)),
    })
    .data()
}

fn guard_key(mut expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let Expr::WindowFunction(call) = &mut expr else { return Ok(Transformed::no(expr)) };
    let WindowFunctionParams { order_by, window_frame: frame, .. } = &mut call.params;
    let ([key], WindowFrameUnits::Range) = (&mut order_by[..], frame.units) else { return Ok(Transformed::no(expr)) };
    let Ok(own_type) = key.expr.get_type(inputs) else { return Ok(Transformed::no(expr)) };
    let Some((key_type, offset_type)) = wide_types(&own_type) else { return Ok(Transformed::no(expr)) };
    let (before, has_nulls) = (key.expr.clone(), key.expr.nullable(inputs)?);
    for bound in [&mut frame.start_bound, &mut frame.end_bound] {
        let (offset, follows) = match bound {
            WindowFrameBound::Preceding(offset) if !offset.is_null() => (offset, false),
            WindowFrameBound::Following(offset) if !offset.is_null() => (offset, true),
            _ => continue,
        };
        // DataFusion reports an offset that does not suit its key.
        let Ok(typed) = offset.cast_to(&offset_type) else { continue };
        if key.expr == before && own_type != key_type {
            key.expr = cast(before.clone(), key_type.clone());
        }
        if !matches!(offset, ScalarValue::Utf8(_)) {
            *offset = typed.clone();
        }
        if has_nulls && follows != key.nulls_first {
            key.expr = range_key().call(vec![key.expr.clone(), lit(typed), lit(follows == key.asc)]);
        }
    }
    let is_changed = key.expr != before;
    Ok(Transformed::new_transformed(expr, is_changed))
}

/// Returns the types in which a key and its offsets are computed, if their sum can overflow.
fn wide_types(key: &DataType) -> Option<(DataType, DataType)> {
    let both = |of: DataType| Some((of.clone(), of));
    match key {
        DataType::Dictionary(_, values) => wide_types(values),
        DataType::UInt64 => both(DataType::Decimal128(38, 0)),
        _ if key.is_integer() => both(DataType::Int64),
        DataType::Decimal128(precision, _) if *precision < 38 => None,
        _ if key.is_decimal() => both(key.clone()),
        DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => Some((key.clone(), INTERVAL)),
        _ => None,
    }
}

/// Stacks one window for each run of calls with the same order, since the calls of a window share their sort.
pub(super) fn split_by_order(node: LogicalPlan) -> DfResult<LogicalPlan> {
    let LogicalPlan::Window(Window { input, window_expr: calls, .. }) = node else { return Ok(node) };
    calls.chunk_by(|one, next| order(one) == order(next)).try_fold(Arc::unwrap_or_clone(input), |below, run| {
        Window::try_new(run.to_vec(), Arc::new(below)).map(LogicalPlan::Window)
    })
}

fn order(call: &Expr) -> &[Sort] {
    match without_alias(call) {
        Expr::WindowFunction(call) => &call.params.order_by,
        _ => &[],
    }
}
