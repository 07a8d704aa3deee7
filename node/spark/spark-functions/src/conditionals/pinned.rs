//! The calls of a cached DataFrame that draw or read the clock. They give the same values in each action.

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_arrow::walk::Walk;
use shoal_spark_plan::{DRAWS, PINNED_CALL};

use crate::FunctionCall;
use crate::function::{FunctionFamily, SparkFunction};

pub(super) const FAMILY: FunctionFamily =
    FunctionFamily { functions: &[SparkFunction::scalar(&[PINNED_CALL], pinned)], kernels: &[] };

fn pinned(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(3..=usize::MAX)?;
    let (name, mut arguments) = (call.constant_text(0)?.to_owned(), call.arguments[3..].to_vec());
    let Some(&ScalarValue::Int64(Some(time))) = call.arguments[1].constant() else { return Err(call.not_constant(1)) };
    let unpinned = call.context.call(&name, arguments.clone())?;
    call.shown = Some(unpinned.name);
    if DRAWS.iter().any(|(draw, _)| *draw == name) {
        arguments.push(call.arguments[2].clone());
        return Ok(call.context.call(&name, arguments)?.expr);
    }
    let stop_clock = |part: Expr| match &part {
        Expr::ScalarFunction(clock) if clock.name() == "now" => {
            let time = ScalarValue::TimestampNanosecond(Some(time.saturating_mul(1000)), Some("UTC".into()));
            Ok(Transformed::yes(lit(time)))
        }
        _ => Ok(Transformed::no(part)),
    };
    unpinned.expr.transform_up(stop_clock).data()
}
