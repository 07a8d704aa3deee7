//! Spark's casts, as expressions.
//!
//! A cast that cannot fail and gives Spark's value is DataFusion's own, so that the optimizer sees through it. Any
//! other calls the kernel of `arrays`.

mod arrays;
mod legacy;
pub(crate) mod numbers;
pub(crate) mod parse;
pub(crate) mod print;
mod rules;

use arrow::array::ArrayRef;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, cast as native_cast, lit};
use shoal_spark_plan::SparkType;

pub use arrays::cast_array;
pub(crate) use legacy::wrap;
pub(crate) use numbers::{out_of_range, power_of_ten, rescale};
pub(crate) use parse::{parse_decimal, parse_double};
pub(crate) use print::{decimal_text, double_text, float_text, hex_text};
pub use rules::CastMode;
pub(crate) use rules::decimal_shape;

use crate::datetime::{SparkTimeZone, count_difference, end_of_difference};
use crate::function::{FunctionFamily, SparkFunction};
use crate::{ExprContext, FunctionCall, Kernel, KernelArguments, TypedExpr};

pub(crate) const FAMILIES: &[FunctionFamily] = &[FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["boolean"], |call| cast_argument(call, SparkType::Boolean)),
        SparkFunction::scalar(&["tinyint"], |call| cast_argument(call, SparkType::Byte)),
        SparkFunction::scalar(&["smallint"], |call| cast_argument(call, SparkType::Short)),
        SparkFunction::scalar(&["int"], |call| cast_argument(call, SparkType::Integer)),
        SparkFunction::scalar(&["bigint"], |call| cast_argument(call, SparkType::Long)),
        SparkFunction::scalar(&["float"], |call| cast_argument(call, SparkType::Float)),
        SparkFunction::scalar(&["double"], |call| cast_argument(call, SparkType::Double)),
        SparkFunction::scalar(&["decimal"], |call| cast_argument(call, SparkType::Decimal { precision: 10, scale: 0 })),
        SparkFunction::scalar(&["string"], |call| cast_argument(call, SparkType::String)),
        SparkFunction::scalar(&["binary"], |call| cast_argument(call, SparkType::Binary)),
        SparkFunction::scalar(&["date"], |call| cast_argument(call, SparkType::Date)),
        SparkFunction::scalar(&["timestamp"], |call| cast_argument(call, SparkType::Timestamp)),
    ],
    kernels: &[CAST, CAST_OR_FAIL, TRY_CAST, LEGACY_CAST, SHOW],
}];

const CAST: Kernel = Kernel { name: "spark_ansi_cast", run: |arguments| run(arguments, CastMode::Ansi) };
const CAST_OR_FAIL: Kernel = Kernel { name: "spark_cast_or_fail", ..CAST };
const TRY_CAST: Kernel = Kernel { name: "spark_try_cast", run: |arguments| run(arguments, CastMode::Try) };
const LEGACY_CAST: Kernel = Kernel { name: "spark_legacy_cast", run: |arguments| run(arguments, CastMode::Legacy) };
const SHOW: Kernel = Kernel {
    name: "spark_show",
    run: |arguments| print::shown(&arguments.array(0)?, SparkTimeZone::named(arguments.constant_text(1)?)?),
};

/// Casts as Spark does, to the layout of [`SparkType::to_arrow`]. The name stays, and a literal gives a literal.
pub fn cast(value: TypedExpr, to: &SparkType, mode: CastMode, context: ExprContext<'_>) -> Result<TypedExpr> {
    if value.data_type == SparkType::DayTimeInterval
        && decimal_shape(to).is_some()
        && let Some(count) = count_difference(&value, !to.is_integral(), context)?
    {
        return cast(count, to, mode.for_intervals(), context);
    }
    rules::check(&value, to, mode)?;
    let (from, zone) = (&value.data_type, context.settings.time_zone.as_str());
    let to = &if mode == CastMode::Try { rules::with_nulls(from, to) } else { to.clone() };
    let target = to.to_arrow();
    if from == to && value.expr.get_type(context.schema)? == target {
        // The cast gives a difference of dates all fields, so it no longer counts days.
        if *to == SparkType::DayTimeInterval && end_of_difference(&value).is_some() {
            return context.value(datafusion::logical_expr::cast(value.expr, target), value.name);
        }
        return Ok(value);
    }
    // A literal that does not fit stays a call: it may be in a branch that no row takes.
    let fold = |constant: &ScalarValue| {
        ScalarValue::try_from_array(&cast_array(&constant.to_array()?, &target, mode, zone)?, 0)
    };
    let can_fail = *from == SparkType::String || decimal_shape(to).is_some();
    let kernel = match mode {
        CastMode::Legacy => LEGACY_CAST,
        _ if can_fail => CAST_OR_FAIL,
        _ => CAST,
    };
    let expr = match value.constant().map(fold) {
        Some(Ok(constant)) => lit(constant),
        None if rules::is_native(from, to) => native_cast(value.expr, target),
        _ if mode == CastMode::Try => TRY_CAST.call(vec![value.expr, lit(zone)], to),
        _ if rules::is_nullable(from, to) => kernel.call(vec![value.expr, lit(zone)], to),
        _ => kernel.call_strict(vec![value.expr, lit(zone)], to),
    };
    context.value(expr, value.name)
}

/// Returns the text that `show` prints for a value. It is never NULL.
pub fn shown_text(value: TypedExpr, context: ExprContext<'_>) -> Result<TypedExpr> {
    let arguments = vec![value.expr, lit(context.settings.time_zone.as_str())];
    context.value(SHOW.call_not_null(arguments, &SparkType::String), value.name)
}

fn cast_argument(call: &mut FunctionCall<'_>, to: SparkType) -> Result<Expr> {
    call.expect(1..=1)?;
    call.shown = Some(call.arguments[0].name.clone());
    Ok(cast(call.arguments[0].clone(), &to, call.context.cast_mode(), call.context)?.expr)
}

fn run(arguments: &KernelArguments<'_>, mode: CastMode) -> Result<ArrayRef> {
    cast_array(&arguments.array(0)?, arguments.returns, mode, arguments.constant_text(1)?)
}
