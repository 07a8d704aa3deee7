//! Float arithmetic that fails where PostgreSQL's does, instead of making an infinity or NaN of finite values.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array};
use arrow::compute::{binary, cast};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::logical_expr::Operator;
use shoal_arrow::error::external;
use shoal_optimizer::nearest_doubles;
use shoal_types::{Error, ErrorCode};

use super::kernel::{Kernel, constant, type_of_first};

/// Beyond these, `exp` overflows or underflows.
const EXP_ARGUMENTS: std::ops::RangeInclusive<f64> = -745.133_219_101_941_1..=709.782_712_893_384;

/// The functions whose arguments [`ARGUMENT`] checks.
pub(super) const PARTIAL_FUNCTIONS: [&str; 11] =
    ["ln", "log", "log10", "exp", "acos", "asin", "acosh", "atanh", "sin", "cos", "tan"];

/// Stands for a function in the check of the first argument of `log(base, x)`.
pub(super) const LOG_BASE: &str = "the base of log";

const ADD: Kernel = Kernel {
    name: "__float_add",
    arguments: 2,
    gives: result_type,
    compute: |args| compute(args, |a, b| a + b, |_, _| false),
};
const SUBTRACT: Kernel =
    Kernel { name: "__float_subtract", compute: |args| compute(args, |a, b| a - b, |_, _| false), ..ADD };
const MULTIPLY: Kernel = Kernel {
    name: "__float_multiply",
    compute: |args| compute(args, |a, b| a * b, |a, b| a != 0.0 && b != 0.0),
    ..ADD
};
const DIVIDE: Kernel =
    Kernel { name: "__float_divide_or_fail", compute: |args| compute(args, |a, b| a / b, |a, _| a != 0.0), ..ADD };
pub(super) const POWER: Kernel =
    Kernel { name: "__float_power_or_fail", compute: |args| compute(args, f64::powf, |a, _| a != 0.0), ..ADD };

/// Rounds a half to the even neighbour.
pub(super) const ROUND: Kernel = Kernel {
    name: "__float_round",
    arguments: 1,
    gives: |_| DataType::Float64,
    compute: |args| Ok(Arc::new(doubles(&args[0])?.unary::<_, Float64Type>(f64::round_ties_even))),
};

/// Returns its first argument, if the function that the second one names is defined for it.
pub(super) const ARGUMENT: Kernel =
    Kernel { name: "__argument_or_fail", arguments: 2, gives: type_of_first, compute: check_arguments };

pub(super) const KERNELS: [Kernel; 7] = [ADD, SUBTRACT, MULTIPLY, DIVIDE, POWER, ROUND, ARGUMENT];

pub(super) fn kernel_of(operator: Operator) -> Option<Kernel> {
    match operator {
        Operator::Plus => Some(ADD),
        Operator::Minus => Some(SUBTRACT),
        Operator::Multiply => Some(MULTIPLY),
        Operator::Divide => Some(DIVIDE),
        _ => None,
    }
}

/// A `real` stays one only beside another.
fn result_type(types: &[DataType]) -> DataType {
    if types.iter().all(|of| *of == DataType::Float32) { DataType::Float32 } else { DataType::Float64 }
}

fn doubles(values: &ArrayRef) -> DfResult<Float64Array> {
    Ok(nearest_doubles(values)?.as_primitive::<Float64Type>().clone())
}

/// `is_never_zero` tells the operands for which a result of zero is an underflow.
fn compute(
    args: &[ArrayRef],
    operation: impl Fn(f64, f64) -> f64,
    is_never_zero: impl Fn(f64, f64) -> bool,
) -> DfResult<ArrayRef> {
    let to = result_type(&[args[0].data_type().clone(), args[1].data_type().clone()]);
    let (left, right) = (doubles(&args[0])?, doubles(&args[1])?);
    let results = cast(&binary::<_, _, _, Float64Type>(&left, &right, operation)?, &to)?;
    let unusual = doubles(&results)?;
    for (row, result) in unusual.values().iter().enumerate().filter(|(_, result)| !result.is_normal()) {
        let (a, b) = (left.value(row), right.value(row));
        if results.is_null(row) || !a.is_finite() || !b.is_finite() {
            continue;
        }
        if !result.is_finite() && (a == 0.0 || b == 0.0) {
            let error = Error::invalid("division by zero", "let such rows become NULL: a / nullif(b, 0)");
            return Err(external(error.with_code(ErrorCode::DivisionByZero)));
        }
        if !result.is_finite() || *result == 0.0 && is_never_zero(a, b) {
            return Err(out_of_range(format!("the result for {a:?} and {b:?} is out of the range of floats")));
        }
    }
    Ok(results)
}

fn check_arguments(args: &[ArrayRef]) -> DfResult<ArrayRef> {
    let function = constant(&args[1])?.to_string();
    let is_defined: fn(f64) -> bool = match function.as_str() {
        LOG_BASE => |x| x > 0.0 && x != 1.0,
        "ln" | "log" | "log10" => |x| x > 0.0,
        "exp" => |x| x.is_infinite() || EXP_ARGUMENTS.contains(&x),
        "acos" | "asin" | "atanh" => |x| x.abs() <= 1.0,
        "acosh" => |x| x >= 1.0,
        _ => f64::is_finite,
    };
    match doubles(&args[0])?.iter().flatten().find(|x| !x.is_nan() && !is_defined(*x)) {
        Some(x) => Err(out_of_range(format!("{x:?} is out of range for {function}"))),
        None => Ok(Arc::clone(&args[0])),
    }
}

fn out_of_range(what: String) -> DataFusionError {
    external(Error::invalid(what, "leave such rows out with WHERE or CASE").with_code(ErrorCode::OutOfRange))
}
