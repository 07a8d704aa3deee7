//! Functions that choose among values, test them, or fail; and those that describe the session.

mod pinned;
mod session;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, NullArray};
use arrow::compute::kernels::zip::zip;
use arrow::compute::{is_not_null, nullif};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::core;
use datafusion::logical_expr::{Case, Expr, Operator, ScalarUDF, cast as logical_cast, lit};
use datafusion::physical_expr_common::datum::compare_with_eq;
use shoal_functions::{shared_value, with_value};
use shoal_spark_plan::{Literal, SparkType};

use crate::cast::cast_array;
use crate::collections::keys::keys;
use crate::function::{FunctionFamily, SparkFunction};
use crate::operators::{check_is_ordered, comparable_pair};
use crate::{CastMode, FunctionCall, Kernel, KernelArguments, TypedExpr, coerce_all, coercion, error};

pub(crate) const FAMILIES: &[FunctionFamily] = &[FAMILY, pinned::FAMILY, session::FAMILY];

const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["when"], when),
        SparkFunction::scalar(&["if"], if_else),
        SparkFunction::scalar(&["coalesce"], |call| call.expect(1..=usize::MAX).and_then(|()| coalesce(call))),
        SparkFunction::scalar(&["nvl", "ifnull"], |call| call.expect(2..=2).and_then(|()| coalesce(call))),
        SparkFunction::scalar(&["nvl2"], nvl2),
        SparkFunction::scalar(&["nullif"], |call| call.expect(2..=2).and_then(|()| null_if(call))),
        SparkFunction::scalar(&["nullifzero"], |call| null_if(with_zero(call)?)),
        SparkFunction::scalar(&["zeroifnull"], |call| coalesce(with_zero(call)?)),
        SparkFunction::scalar(&["nanvl"], nanvl),
        SparkFunction::scalar(&["isnan"], |call| call.expect(1..=1).and_then(|()| is_nan(call))),
        SparkFunction::scalar(&["isnull"], |call| Ok(tested(call, "IS NULL")?.is_null())),
        SparkFunction::scalar(&["isnotnull"], |call| Ok(tested(call, "IS NOT NULL")?.is_not_null())),
        SparkFunction::scalar(&["greatest"], |call| extreme(call, &core::greatest())),
        SparkFunction::scalar(&["least"], |call| extreme(call, &core::least())),
        SparkFunction::scalar(&["assert_true"], assert_true),
        SparkFunction::scalar(&["raise_error"], raise_error),
    ],
    kernels: &[COALESCE, LEAST, NULL_IF, IS_NAN, RAISE],
};

/// A function that uses an argument twice copies it up to this size.
const COPIED_PARTS_MAX: usize = 200;

const COALESCE: Kernel = Kernel { name: "spark_coalesce", run: run_coalesce };
const LEAST: Kernel = Kernel { name: "spark_least_nested", run: run_least };
const NULL_IF: Kernel = Kernel { name: "spark_null_if", run: run_null_if };
const IS_NAN: Kernel = Kernel {
    name: "spark_is_nan",
    run: |arguments| {
        let values = arguments.primitive::<Float64Type>(0)?;
        Ok(Arc::new(values.iter().map(|value| Some(value.is_some_and(f64::is_nan))).collect::<BooleanArray>()))
    },
};
const RAISE: Kernel = Kernel {
    name: "spark_raise_or_fail",
    run: |arguments| match arguments.text(0)?.iter().next() {
        Some(message) => Err(error("USER_RAISED_EXCEPTION", message.unwrap_or("null"))),
        None => Ok(Arc::new(NullArray::new(0))),
    },
};

fn when(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=usize::MAX)?;
    let part = |branch: &[TypedExpr]| match branch {
        [condition, value] => format!(" WHEN {} THEN {}", condition.name, value.name),
        _ => format!(" ELSE {}", branch[0].name),
    };
    call.shown = Some(format!("CASE{} END", call.arguments.chunks(2).map(part).collect::<String>()));
    branches(call)
}

fn if_else(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(3..=3)?;
    let [condition, one, other] = [0, 1, 2].map(|index| &call.arguments[index].name);
    call.shown = Some(format!("(IF({condition}, {one}, {other}))"));
    branches(call)
}

/// Builds a `CASE` of the arguments `condition, value, …, otherwise`.
fn branches(call: &FunctionCall<'_>) -> Result<Expr> {
    let condition = |branch: usize| match call.arguments[2 * branch].data_type {
        SparkType::Boolean | SparkType::Null => call.argument(2 * branch, &SparkType::Boolean),
        _ => Err(call.mismatch(2 * branch, "\"BOOLEAN\"")),
    };
    let conditions = (0..call.arguments.len() / 2).map(condition).collect::<Result<_>>()?;
    let values = call.arguments.chunks(2).filter_map(|branch| branch.last().cloned()).collect();
    Ok(case(conditions, coerced(values, call)?))
}

/// A value beyond the last condition is for the remaining rows.
fn case(conditions: Vec<Expr>, values: Vec<Expr>) -> Expr {
    let mut values = values.into_iter().map(Box::new);
    let branches = conditions.into_iter().map(Box::new).zip(values.by_ref()).collect();
    Expr::Case(Case::new(None, branches, values.next()))
}

fn coerced(values: Vec<TypedExpr>, call: &FunctionCall<'_>) -> Result<Vec<Expr>> {
    Ok(coerce_all(values, &call.column_name(), call.context)?.into_iter().map(|value| value.expr).collect())
}

fn nvl2(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(3..=3)?;
    Ok(case(vec![call.arguments[0].expr.clone().is_not_null()], coerced(call.arguments[1..].to_vec(), call)?))
}

fn coalesce(call: &FunctionCall<'_>) -> Result<Expr> {
    let values = coerce_all(call.arguments.clone(), &call.column_name(), call.context)?;
    let (of, is_nullable) = (values[0].data_type.clone(), values.iter().all(|value| value.is_nullable));
    let exprs: Vec<Expr> = values.into_iter().map(|value| value.expr).collect();
    // The kernel computes all arguments, each once. DataFusion computes only those that it needs, but twice.
    if exprs[1..].iter().all(is_plain) {
        return Ok(if is_nullable { COALESCE.call(exprs, &of) } else { COALESCE.call_not_null(exprs, &of) });
    }
    if (0..exprs.len() - 1).any(|index| call.has_more_parts(index, COPIED_PARTS_MAX)) {
        // The optimizer copies its arguments only where that does not multiply.
        return Ok(core::coalesce().call(exprs));
    }
    let exprs: Vec<Expr> = exprs.into_iter().flat_map(alternatives).collect();
    Ok(case(exprs[..exprs.len() - 1].iter().cloned().map(Expr::is_not_null).collect(), exprs))
}

/// Takes apart the `CASE` of an inner `coalesce`, so that a chain of them does not double with each link.
fn alternatives(expr: Expr) -> Vec<Expr> {
    let is_tested = |(test, value): &(Box<Expr>, Box<Expr>)| matches!(&**test, Expr::IsNotNull(of) if of == value);
    match expr {
        Expr::Case(Case { expr: None, when_then_expr, else_expr }) if when_then_expr.iter().all(is_tested) => {
            when_then_expr.into_iter().map(|(_, value)| *value).chain(else_expr.map(|last| *last)).collect()
        }
        other => vec![other],
    }
}

/// Whether an expression costs next to nothing, and cannot fail.
fn is_plain(expr: &Expr) -> bool {
    match expr {
        Expr::Cast(cast) => is_plain(&cast.expr),
        _ => matches!(expr, Expr::Column(_) | Expr::Literal(..)),
    }
}

fn run_coalesce(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let mut result = arguments.array(0)?;
    for index in 1..arguments.values.len() {
        if result.logical_null_count() > 0 {
            result = zip(&is_not_null(&result)?, &result, &arguments.array(index)?)?;
        }
    }
    Ok(result)
}

/// Adds a zero as the second argument. It does not show in the name.
fn with_zero<'a, 'b>(call: &'a mut FunctionCall<'b>) -> Result<&'a FunctionCall<'b>> {
    call.expect(1..=1)?;
    call.shown = Some(call.column_name());
    call.default(1, Literal::Integer(0))?;
    Ok(call)
}

fn null_if(call: &FunctionCall<'_>) -> Result<Expr> {
    let Some(mut operands) = comparable_pair(call, 1, Operator::Eq)? else {
        let what = format!("Cannot resolve \"{}\": its arguments cannot be compared.", call.column_name());
        return Err(error("DATATYPE_MISMATCH.BINARY_OP_DIFF_TYPES", what));
    };
    let value = &call.arguments[0];
    Ok(NULL_IF
        .call(call.with_leniency(vec![value.expr.clone(), operands.remove(1), call.time_zone()]), &value.data_type))
}

fn run_null_if(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (values, others) = (arguments.array(0)?, arguments.array(1)?);
    let mode = if arguments.is_lenient() { CastMode::Legacy } else { CastMode::Ansi };
    let alike = cast_array(&values, others.data_type(), mode, arguments.constant_text(2)?)?;
    let is_equal = if others.data_type().is_floating() {
        let doubles = |array| cast_array(array, &SparkType::Double.to_arrow(), CastMode::Ansi, "UTC");
        let (alike, others) = (doubles(&alike)?, doubles(&others)?);
        let (alike, others) = (alike.as_primitive::<Float64Type>(), others.as_primitive::<Float64Type>());
        BooleanArray::from_binary(alike, others, |one, other| one == other || (one.is_nan() && other.is_nan()))
    } else {
        compare_with_eq(&alike, &others, others.data_type().is_nested())?
    };
    Ok(nullif(&values, &is_equal)?)
}

fn is_nan(call: &FunctionCall<'_>) -> Result<Expr> {
    Ok(IS_NAN.call_not_null(vec![call.argument(0, &SparkType::Double)?], &SparkType::Boolean))
}

fn nanvl(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    let are_floats = call.arguments.iter().all(|argument| argument.data_type == SparkType::Float);
    let of = if are_floats { SparkType::Float } else { SparkType::Double };
    if call.has_more_parts(0, COPIED_PARTS_MAX) {
        let value = shared_value(of.to_arrow());
        let is_nan = IS_NAN.call_not_null(vec![logical_cast(value.clone(), DataType::Float64)], &SparkType::Boolean);
        return Ok(with_value(call.argument(0, &of)?, case(vec![is_nan], vec![call.argument(1, &of)?, value])));
    }
    Ok(case(vec![is_nan(call)?], vec![call.argument(1, &of)?, call.argument(0, &of)?]))
}

fn tested(call: &mut FunctionCall<'_>, test: &str) -> Result<Expr> {
    call.expect(1..=1)?;
    call.shown = Some(format!("({} {test})", call.arguments[0].name));
    Ok(call.arguments[0].expr.clone())
}

fn extreme(call: &FunctionCall<'_>, function: &ScalarUDF) -> Result<Expr> {
    call.expect(2..=usize::MAX)?;
    let values = coerce_all(call.arguments.clone(), &call.column_name(), call.context)?;
    let of = &values[0].data_type;
    // Here text is neither parsed nor printed.
    let is_text = |of: &SparkType| *of == SparkType::String;
    if call.arguments.iter().any(|given| given.data_type != SparkType::Null && is_text(&given.data_type) != is_text(of))
    {
        return Err(coercion::different_types(&call.arguments, &call.column_name()));
    }
    check_is_ordered(of, call)?;
    if *of == SparkType::Null {
        return Ok(lit(ScalarValue::Null));
    }
    let (of, exprs) = (of.clone(), values.into_iter().map(|value| value.expr).collect());
    // Inside a value, DataFusion's `least` takes NULL for the greatest.
    let is_ours = call.name == "least" && of.to_arrow().is_nested();
    Ok(if is_ours { LEAST.call(exprs, &of) } else { function.call(exprs) })
}

fn run_least(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let mut least = arguments.array(0)?;
    for index in 1..arguments.values.len() {
        let other = arguments.array(index)?;
        let (old, new) = (keys(&least)?, keys(&other)?);
        let is_less = |row| other.is_valid(row) && (least.is_null(row) || new.row(row) < old.row(row));
        least = zip(&(0..arguments.rows).map(|row| Some(is_less(row))).collect(), &other, &least)?;
    }
    Ok(least)
}

fn assert_true(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    let message = Literal::String(format!("'{}' is not true!", call.arguments[0].name));
    call.default(1, message)?;
    let [condition, message] = call.arguments_as([SparkType::Boolean, SparkType::String])?;
    Ok(case(vec![condition], vec![lit(ScalarValue::Null), RAISE.call(vec![message], &SparkType::Null)]))
}

fn raise_error(call: &mut FunctionCall<'_>) -> Result<Expr> {
    Ok(RAISE.call(call.arguments_as([SparkType::String])?.into(), &SparkType::Null))
}
