//! The functions that Spark has only for its pandas API, as far as they are built of others.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{Float64Type, Int32Type};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit, when};
use shoal_spark_plan::SparkType;

use super::calls::{aggregate, constant_integer, expect_plain, take_flag};
use super::folds::WRAPPED_PRODUCT;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, TypedExpr};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["pandas_var"], |call| Ok(variance(call)?.expr)),
        aggregate(&["pandas_stddev"], |call| Ok(call.context.call("sqrt", vec![variance(call)?])?.expr)),
        aggregate(&["pandas_covar"], |call| {
            expect_plain(call, 3..=3)?;
            let pair = vec![call.arguments[1].clone(), call.arguments[0].clone()];
            Ok(covariance(call, pair, constant_integer(call, 2)?)?.expr)
        }),
        aggregate(&["pandas_product"], product),
        aggregate(&["collect_top_k"], top),
        SparkFunction::scalar(&["array_binary_search"], |call| {
            let arguments = call.arguments_as([SparkType::array(SparkType::Double), SparkType::Double])?;
            Ok(BINARY_SEARCH.call_strict(arguments.into(), &SparkType::Integer))
        }),
    ],
    kernels: &[BINARY_SEARCH],
};

const BINARY_SEARCH: Kernel = Kernel { name: "spark_array_binary_search", run: binary_search };

/// Takes values, and the degrees of freedom that are lost.
fn variance(call: &FunctionCall<'_>) -> Result<TypedExpr> {
    expect_plain(call, 2..=2)?;
    let value = call.arguments[0].clone();
    match constant_integer(call, 1)? {
        0 => call.context.call("var_pop", vec![value]),
        1 => call.context.call("var_samp", vec![value]),
        lost => covariance(call, vec![value.clone(), value], lost),
    }
}

fn covariance(call: &FunctionCall<'_>, pair: Vec<TypedExpr>, lost_degrees: i64) -> Result<TypedExpr> {
    let context = call.context;
    let degrees = context.value(context.call("regr_count", pair.clone())?.expr - lit(lost_degrees), "")?;
    context.call("try_divide", vec![context.call("regr_sxy", pair)?, degrees])
}

/// Takes values, and whether to skip NULL. A product of integers is exact.
fn product(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 2..=2)?;
    let (skips_nulls, value, context) = (take_flag(call, 1)?, call.arguments[0].clone(), call.context);
    let rounded = context.call("product", vec![value.clone()])?;
    let mut product = rounded.expr.clone();
    if value.data_type.is_integral() {
        product = WRAPPED_PRODUCT.call(vec![call.argument(0, &SparkType::Long)?], call);
    }
    if value.data_type.is_integral() && context.is_ansi() {
        // An overflow moves the product by 2^64 at least. Negating the least BIGINT then raises the error.
        let distance = context.call("-", vec![rounded, context.value(product.clone(), "")?])?;
        let has_wrapped = context.call("abs", vec![distance])?.expr.gt(lit(i64::MAX as f64));
        let excess = context.value(when(has_wrapped, lit(i64::MIN)).otherwise(lit(0_i64))?, "")?;
        product = product + context.call("negative", vec![excess])?.expr;
    }
    if skips_nulls {
        return Ok(product);
    }
    let nulls = context.call("count_if", vec![context.call("isnull", vec![value])?])?;
    when(nulls.expr.eq(lit(0_i64)), product).end()
}

/// Takes values, how many to keep, and whether those are the least.
fn top(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 3..=3)?;
    let (function, context) = (if take_flag(call, 2)? { "min_by" } else { "max_by" }, call.context);
    let kept = context.call(function, [0, 0, 1].map(|at| call.arguments[at].clone()).into())?;
    Ok(context.call("coalesce", vec![kept, context.call("array", Vec::new())?])?.expr)
}

/// Finds the bins of a histogram. A number that is missing gives -1 minus the place where it would be.
fn binary_search(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (lists, wanted) = (arguments.array(0)?, arguments.primitive::<Float64Type>(1)?);
    arguments.number_by_row::<Int32Type>(|row| {
        let list = lists.as_list::<i32>().value(row);
        let found = list.as_primitive::<Float64Type>().values().binary_search_by(|it| it.total_cmp(&wanted.value(row)));
        Ok(Some(found.map_or_else(|place| -1 - place as i32, |place| place as i32)))
    })
}
