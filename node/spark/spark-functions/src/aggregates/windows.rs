//! Window functions: DataFusion's, with Spark's types and checks.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::functions_window::cume_dist::cume_dist_udwf;
use datafusion::functions_window::lead_lag::{lag_udwf, lead_udwf};
use datafusion::functions_window::nth_value::nth_value_udwf;
use datafusion::functions_window::ntile::ntile_udwf;
use datafusion::functions_window::rank::{dense_rank_udwf, percent_rank_udwf, rank_udwf};
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction};
use datafusion::logical_expr::{Expr, WindowUDF, cast, lit, when};
use shoal_spark_plan::{Literal, SparkType};

use super::calls::{
    constant_integer, evaluate, expect_plain, out_of_range, refuse_within_group, take_flag, unsupported_clause,
};
use crate::function::FunctionFamily;
use crate::{FunctionCall, FunctionKind, SparkFunction};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        window(&["row_number"], |call| position(call, row_number_udwf()).map(as_integer)),
        window(&["rank"], |call| rank(call, rank_udwf()).map(as_integer)),
        window(&["dense_rank"], |call| rank(call, dense_rank_udwf()).map(as_integer)),
        window(&["percent_rank"], |call| rank(call, percent_rank_udwf())),
        window(&["cume_dist"], |call| position(call, cume_dist_udwf())),
        window(&["ntile"], ntile),
        window(&["lag", "lead"], shift),
        window(&["nth_value"], nth_value),
        // The client sends it for `zipWithIndex`, without a window. The resolver gives it the order of the rows.
        SparkFunction::scalar(&["distributed_sequence_id"], |call| {
            // The pandas API says whether Spark should cache the rows for it.
            call.arguments.clear();
            Ok(cast(position(call, row_number_udwf())?, DataType::Int64) - lit(1_i64))
        }),
    ],
    kernels: &[],
};

const fn window(names: &'static [&'static str], build: fn(&mut FunctionCall<'_>) -> Result<Expr>) -> SparkFunction {
    SparkFunction::new(names, FunctionKind::Window, build)
}

fn over(function: Arc<WindowUDF>, arguments: Vec<Expr>, call: &FunctionCall<'_>) -> Result<Expr> {
    refuse_within_group(call)?;
    if call.modifiers.is_distinct {
        return Err(unsupported_clause(call, "DISTINCT"));
    }
    let mut window = WindowFunction::new(function, arguments);
    window.params.null_treatment = call.modifiers.ignores_nulls.then_some(NullTreatment::IgnoreNulls);
    Ok(window.into())
}

fn as_integer(position: Expr) -> Expr {
    cast(position, DataType::Int32)
}

fn position(call: &FunctionCall<'_>, function: Arc<WindowUDF>) -> Result<Expr> {
    expect_plain(call, 0..=0)?;
    over(function, Vec::new(), call)
}

fn rank(call: &mut FunctionCall<'_>, function: Arc<WindowUDF>) -> Result<Expr> {
    call.shown = Some(format!("{}()", call.name.to_uppercase()));
    position(call, function)
}

fn positive(call: &FunctionCall<'_>, index: usize, what: &str) -> Result<Expr> {
    match constant_integer(call, index)? {
        number if number > 0 && i32::try_from(number).is_ok() => Ok(lit(number)),
        _ => Err(out_of_range(call, &format!("the {what} must be between 1 and {}", i32::MAX))),
    }
}

fn ntile(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 0..=1)?;
    call.default(0, Literal::Integer(1))?;
    over(ntile_udwf(), vec![positive(call, 0, "buckets")?], call).map(as_integer)
}

fn nth_value(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=3)?;
    call.modifiers.ignores_nulls |= take_flag(call, 2)?;
    if call.modifiers.ignores_nulls {
        call.shown = Some(format!("{} ignore nulls", call.column_name()));
    }
    over(nth_value_udwf(), vec![call.arguments[0].expr.clone(), positive(call, 1, "offset")?], call)
}

fn shift(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=4)?;
    call.default(1, Literal::Integer(1))?;
    call.default(2, Literal::Null(SparkType::Null))?;
    call.modifiers.ignores_nulls |= take_flag(call, 3)?;
    let offset = constant_integer(call, 1)?;
    if i32::try_from(offset).is_err() {
        return Err(out_of_range(call, "the offset must be an integer"));
    }
    let (value, default) = (call.arguments[0].clone(), call.arguments[2].clone());
    let of = if value.data_type == SparkType::Null { default.data_type } else { value.data_type.clone() };
    let (value, default) =
        (crate::cast(value, &of, call.context.cast_mode(), call.context)?.expr, call.argument(2, &of)?);
    let function = if (call.name == "lag") == (offset >= 0) { lag_udwf } else { lead_udwf };
    let shifted = |value, default: Option<ScalarValue>| {
        over(function(), [value, lit(offset.abs())].into_iter().chain(default.map(lit)).collect(), call)
    };
    match evaluate(call, 2, &of)? {
        Some(constant) => shifted(value, (!constant.is_null()).then_some(constant)),
        // DataFusion takes only a constant for the rows beyond the partition.
        None => {
            let witness = if call.modifiers.ignores_nulls { value.clone() } else { lit(true) };
            when(shifted(witness, None)?.is_null(), default).otherwise(shifted(value, None)?)
        }
    }
}
