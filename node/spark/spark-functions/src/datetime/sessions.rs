//! `session_window`: the session that a row would have by itself. The resolver merges those that touch.

use std::sync::Arc;

use arrow::array::StructArray;
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::Expr;
use shoal_spark_plan::{SparkType, StructField};

use super::arguments::ZonedArgument;
use crate::function::FunctionFamily;
use crate::{CastMode, FunctionCall, Kernel, SparkFunction};

pub(super) const FAMILY: FunctionFamily =
    FunctionFamily { functions: &[SparkFunction::scalar(&["session_window"], session_window)], kernels: &[SESSION] };

const SESSION: Kernel = Kernel {
    name: "spark_session",
    run: |arguments| {
        let DataType::Struct(fields) = arguments.returns else { return internal_err!("a session is no struct") };
        let bounds = fields.iter().enumerate().map(|(at, field)| Ok(cast(&arguments.array(at)?, field.data_type())?));
        Ok(Arc::new(StructArray::try_new(fields.clone(), bounds.collect::<Result<_>>()?, None)?))
    },
};

/// Builds a session from its bounds, which are of the type `time`.
pub fn session_between(start: Expr, end: Expr, time: &SparkType) -> Expr {
    let session = SparkType::Struct(["start", "end"].map(|name| StructField::new(name, time.clone())).into());
    SESSION.call_not_null(vec![start, end], &session)
}

fn session_window(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    call.check_can_repeat(0)?;
    call.shown = Some("session_window".into());
    let start = call.context.value(ZonedArgument::of(call, 0)?.expr, "start")?;
    let gap = call.arguments[1].clone();
    let gap = match gap.data_type {
        SparkType::String => crate::cast(gap, &SparkType::CalendarInterval, CastMode::Ansi, call.context)?,
        SparkType::CalendarInterval | SparkType::DayTimeInterval => gap,
        _ => return Err(call.mismatch(1, "\"INTERVAL\"")),
    };
    let end = call.context.call("+", vec![start.clone(), gap])?;
    Ok(session_between(start.expr, end.expr, &start.data_type))
}
