//! Functions of doubles, with Java's results at the edges.

use std::f64::consts::{E, LN_2, PI};
use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, Int64Array};
use arrow::datatypes::{Float64Type, Int32Type, Int64Type};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType::{Double, Integer, Long};

use super::names::name_in_capitals;
use crate::function::{FunctionFamily, SparkFunction};
use crate::{FunctionCall, Kernel, KernelArguments};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["sin", "cos", "tan", "cot", "sec", "csc", "asin", "acos", "atan"], unary),
        SparkFunction::scalar(&["sinh", "cosh", "tanh", "asinh", "acosh", "atanh", "degrees", "radians"], unary),
        SparkFunction::scalar(&["exp", "expm1", "ln", "log2", "log10", "log1p", "sqrt", "cbrt"], unary),
        SparkFunction::scalar(&["rint", "signum", "sign"], unary),
        SparkFunction::scalar(&["power", "pow", "atan2", "hypot"], binary),
        SparkFunction::scalar(&["log"], logarithm),
        SparkFunction::scalar(&["e"], |call| constant(call, E)),
        SparkFunction::scalar(&["pi"], |call| constant(call, PI)),
        SparkFunction::scalar(&["factorial"], |call| Ok(FACTORIAL.call(call.arguments_as([Integer])?.into(), &Long))),
        SparkFunction::scalar(&["width_bucket"], |call| {
            Ok(WIDTH_BUCKET.call(call.arguments_as([Double, Double, Double, Long])?.into(), &Long))
        }),
    ],
    kernels: &[UNARY, BINARY, FACTORIAL, WIDTH_BUCKET],
};

/// Takes the function's name first, like [`BINARY`].
const UNARY: Kernel = Kernel { name: "spark_unary_math", run: run_unary };
const BINARY: Kernel = Kernel { name: "spark_binary_math", run: run_binary };
const WIDTH_BUCKET: Kernel = Kernel { name: "spark_bucket_of_width", run: run_width_bucket };
const FACTORIAL: Kernel = Kernel {
    name: "spark_factorial_of",
    run: |arguments| {
        let factorial = |number: i32| (0..=20).contains(&number).then(|| (1..=i64::from(number)).product());
        Ok(Arc::new(arguments.primitive::<Int32Type>(0)?.unary_opt::<_, Int64Type>(factorial)))
    },
};

fn unary(call: &mut FunctionCall<'_>) -> Result<Expr> {
    if !matches!(call.name, "ln" | "rint" | "sign") {
        name_in_capitals(call);
    }
    let [value] = call.arguments_as([Double])?;
    Ok(UNARY.call(vec![lit(call.name), value], &Double))
}

fn binary(call: &mut FunctionCall<'_>) -> Result<Expr> {
    if call.name != "pow" {
        name_in_capitals(call);
    }
    let [left, right] = call.arguments_as([Double, Double])?;
    let arguments = vec![lit(call.name), left, right];
    Ok(if call.name == "log" { BINARY.call(arguments, &Double) } else { BINARY.call_strict(arguments, &Double) })
}

fn logarithm(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    if call.arguments.len() == 1 {
        call.arguments.insert(0, call.context.call("e", Vec::new())?);
    }
    binary(call)
}

fn constant(call: &mut FunctionCall<'_>, value: f64) -> Result<Expr> {
    call.expect(0..=0)?;
    name_in_capitals(call);
    Ok(lit(value))
}

fn run_unary(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (name, values) = (arguments.constant_text(0)?, arguments.primitive::<Float64Type>(1)?);
    let function: fn(f64) -> f64 = match name {
        "sin" => f64::sin,
        "cos" => f64::cos,
        "tan" => f64::tan,
        "cot" => |x| 1.0 / x.tan(),
        "sec" => |x| 1.0 / x.cos(),
        "csc" => |x| 1.0 / x.sin(),
        "asin" => f64::asin,
        "acos" => f64::acos,
        "atan" => f64::atan,
        "sinh" => f64::sinh,
        "cosh" => f64::cosh,
        "tanh" => f64::tanh,
        "asinh" => f64::asinh,
        "acosh" => f64::acosh,
        "atanh" => |x| 0.5 * (x.ln_1p() - (-x).ln_1p()),
        "degrees" => f64::to_degrees,
        "radians" => f64::to_radians,
        "exp" => f64::exp,
        "expm1" => f64::exp_m1,
        "ln" => f64::ln,
        "log2" => |x| x.ln() / LN_2,
        "log10" => f64::log10,
        "log1p" => f64::ln_1p,
        "sqrt" => f64::sqrt,
        "cbrt" => f64::cbrt,
        "rint" => f64::round_ties_even,
        "signum" | "sign" => |x| if x == 0.0 { x } else { x.signum() },
        _ => return internal_err!("there is no function {name}"),
    };
    // At its pole and below, a logarithm is NULL.
    let pole = match name {
        "ln" | "log2" | "log10" => 0.0,
        "log1p" => -1.0,
        _ => return Ok(Arc::new(values.unary::<_, Float64Type>(function))),
    };
    Ok(Arc::new(values.unary_opt::<_, Float64Type>(|x| if x <= pole { None } else { Some(function(x)) })))
}

fn run_binary(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let function: fn(f64, f64) -> Option<f64> = match arguments.constant_text(0)? {
        "power" | "pow" => |x, y| Some(if x.abs() == 1.0 && !y.is_finite() { f64::NAN } else { x.powf(y) }),
        // Adding zero drops the sign of -0.0.
        "atan2" => |y, x| Some((y + 0.0).atan2(x + 0.0)),
        "hypot" => |x, y| Some(x.hypot(y)),
        "log" => |base, x| if base <= 0.0 || x <= 0.0 { None } else { Some(x.ln() / base.ln()) },
        name => return internal_err!("there is no function {name}"),
    };
    let (left, right) = (arguments.primitive::<Float64Type>(1)?, arguments.primitive::<Float64Type>(2)?);
    Ok(Arc::new(left.iter().zip(&right).map(|(left, right)| function(left?, right?)).collect::<Float64Array>()))
}

fn run_width_bucket(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let doubles = |index| arguments.primitive::<Float64Type>(index);
    let (values, starts, ends, counts) = (doubles(0)?, doubles(1)?, doubles(2)?, arguments.primitive::<Int64Type>(3)?);
    let rows = values.iter().zip(&starts).zip(&ends).zip(&counts);
    let buckets = rows.map(|(((value, start), end), count)| bucket(value?, start?, end?, count?));
    Ok(Arc::new(buckets.collect::<Int64Array>()))
}

fn bucket(value: f64, start: f64, end: f64, count: i64) -> Option<i64> {
    if count <= 0 || count == i64::MAX || value.is_nan() || start == end || !start.is_finite() || !end.is_finite() {
        return None;
    }
    let [value, start, end] = [value, start, end].map(|x| if start < end { x } else { -x });
    Some(match value {
        _ if value < start => 0,
        _ if value >= end => count + 1,
        _ => ((count as f64 * (value - start) / (end - start)) as i64).saturating_add(1),
    })
}
