//! Comparisons, `IN` and `BETWEEN`. The engine gives NaN and -0.0 their place.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, Operator, binary_expr, lit};
use shoal_spark_plan::SparkType;

use super::operands::{different_operands, name_infix};
use crate::cast::decimal_shape;
use crate::coercion::{compared_type, different_types, first_type};
use crate::function::{FunctionFamily, SparkFunction};
use crate::{CastMode, ExprContext, FunctionCall, TypedExpr, cast, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["==", "="], |call| infix(call, "=", Operator::Eq)),
        SparkFunction::scalar(&["!=", "<>"], not_equal),
        SparkFunction::scalar(&["<"], |call| infix(call, "<", Operator::Lt)),
        SparkFunction::scalar(&["<="], |call| infix(call, "<=", Operator::LtEq)),
        SparkFunction::scalar(&[">"], |call| infix(call, ">", Operator::Gt)),
        SparkFunction::scalar(&[">="], |call| infix(call, ">=", Operator::GtEq)),
        SparkFunction::scalar(&["<=>"], |call| infix(call, "<=>", Operator::IsNotDistinctFrom)),
        SparkFunction::scalar(&["equal_null"], |call| compare(call, Operator::IsNotDistinctFrom)),
        SparkFunction::scalar(&["in"], is_in),
        SparkFunction::scalar(&["between"], between),
    ],
    kernels: &[],
};

fn infix(call: &mut FunctionCall<'_>, symbol: &str, operator: Operator) -> Result<Expr> {
    name_infix(call, symbol)?;
    if let "=" | "<=>" = symbol {
        call.shown = truth_test_name(&call.arguments, symbol).filter(|_| !call.context.is_ansi()).or(call.shown.take());
    }
    compare(call, operator)
}

/// With ANSI mode off, Spark names `flag = 1` as `flag`, and `flag = 0` as its negation.
fn truth_test_name(operands: &[TypedExpr], symbol: &str) -> Option<String> {
    let flag = &operands.iter().find(|operand| operand.data_type == SparkType::Boolean)?.name;
    let number = operands.iter().find(|operand| operand.data_type.is_numeric())?.constant()?;
    let test = match f64::try_from(number.cast_to(&SparkType::Double.to_arrow()).ok()?).ok()? {
        1.0 => flag.clone(),
        0.0 => format!("(NOT {flag})"),
        _ => return None,
    };
    Some(if symbol == "=" { test } else { format!("(({flag} IS NOT NULL) AND {test})") })
}

fn not_equal(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let expr = infix(call, "=", Operator::NotEq)?;
    call.shown = Some(format!("(NOT {})", call.column_name()));
    Ok(expr)
}

fn compare(call: &FunctionCall<'_>, operator: Operator) -> Result<Expr> {
    call.expect(2..=2)?;
    let [left, right] = pair(call, 1, operator)?;
    Ok(binary_expr(left, operator, right))
}

/// Returns the first argument and another, as one type.
fn pair(call: &FunctionCall<'_>, other: usize, operator: Operator) -> Result<[Expr; 2]> {
    let operands = comparable_pair(call, other, operator)?;
    operands.and_then(|operands| operands.try_into().ok()).ok_or_else(|| different_operands(call))
}

/// Like [`comparable`], for the first argument and another. With ANSI mode off, text takes the type of the other side,
/// and a boolean may equal a number.
pub(crate) fn comparable_pair(call: &FunctionCall<'_>, other: usize, operator: Operator) -> Result<Option<Vec<Expr>>> {
    use SparkType::{Array, Boolean, CalendarInterval, Decimal, Double, Map, Null, String, Struct};
    let is_equality = matches!(operator, Operator::Eq | Operator::NotEq | Operator::IsNotDistinctFrom);
    let operand = |own: usize, other: usize| {
        let value = call.arguments[own].clone();
        let to = match (&value.data_type, &call.arguments[other].data_type) {
            _ if call.context.is_ansi() => return Ok(value),
            (_, Null | String | CalendarInterval | Array { .. } | Map { .. } | Struct(_)) => return Ok(value),
            (String, Decimal { .. }) => &Double,
            (String, to) => to,
            (Boolean, to) if is_equality && to.is_numeric() => to,
            _ => return Ok(value),
        };
        cast(value, to, CastMode::Legacy, call.context)
    };
    comparable(vec![operand(0, other)?, operand(other, 0)?], call)
}

fn is_in(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=usize::MAX)?;
    let names: Vec<&str> = call.arguments.iter().map(|argument| argument.name.as_str()).collect();
    call.shown = Some(format!("({} IN ({}))", names[0], names[1..].join(", ")));
    let mut list = comparable(call.arguments.clone(), call)?
        .ok_or_else(|| different_types(&call.arguments, &call.column_name()))?;
    let value = list.remove(0);
    Ok(if list.is_empty() { lit(false) } else { value.in_list(list, false) })
}

fn between(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(3..=3)?;
    let ([value, low], [again, high]) = (pair(call, 1, Operator::GtEq)?, pair(call, 2, Operator::LtEq)?);
    if value == again {
        return Ok(value.between(low, high));
    }
    call.check_can_repeat(0)?;
    Ok(value.gt_eq(low).and(again.lt_eq(high)))
}

/// Casts values to the type in which they are compared. Returns `None` if there is none.
fn comparable(values: Vec<TypedExpr>, call: &FunctionCall<'_>) -> Result<Option<Vec<Expr>>> {
    let first = first_type(values.iter().map(|value| &value.data_type), call.context);
    let common = values.iter().try_fold(first, |common, value| compared_type(&common, &value.data_type, call.context));
    let Some(mut common) = common else { return Ok(None) };
    check_is_ordered(&common, call)?;
    if common == SparkType::Null {
        common = SparkType::Boolean;
    }
    let exprs = |values: Vec<TypedExpr>| Some(values.into_iter().map(|value| value.expr).collect());
    if let Some(narrow) = in_type_of_column(&values, &common, call.context) {
        return Ok(exprs(narrow));
    }
    let wide = values.into_iter().map(|value| cast(value, &common, call.context.cast_mode(), call.context));
    Ok(exprs(wide.collect::<Result<_>>()?))
}

/// Casts literals to the type of the one value that is none, if that compares the same. Scans can then skip data.
fn in_type_of_column(values: &[TypedExpr], common: &SparkType, context: ExprContext<'_>) -> Option<Vec<TypedExpr>> {
    let mut columns = values.iter().filter(|value| value.constant().is_none());
    let narrow = &columns.next()?.data_type;
    // Widening must keep different values apart.
    let keeps_order = match (narrow, common) {
        (SparkType::Float, SparkType::Double) | (SparkType::Date, SparkType::TimestampNtz) => true,
        (_, SparkType::Double) => decimal_shape(narrow).is_some_and(|(precision, _)| precision <= 15),
        _ => decimal_shape(narrow).is_some() && decimal_shape(common).is_some(),
    };
    if columns.next().is_some() || !keeps_order {
        return None;
    }
    let to = |value: &TypedExpr, to| cast(value.clone(), to, CastMode::Ansi, context).ok();
    let narrowed = |value: &TypedExpr| {
        if value.constant().is_none() {
            return to(value, narrow);
        }
        let wide = to(value, common)?;
        let narrowed = to(&wide, narrow)?;
        (to(&narrowed, common)?.constant()? == wide.constant()?).then_some(narrowed)
    };
    values.iter().map(narrowed).collect()
}

/// Fails for maps and calendar intervals, at any depth.
pub(crate) fn check_is_ordered(of: &SparkType, call: &FunctionCall<'_>) -> Result<()> {
    match of {
        SparkType::Array { element, .. } => check_is_ordered(element, call),
        SparkType::Struct(fields) => fields.iter().try_for_each(|field| check_is_ordered(&field.data_type, call)),
        SparkType::Map { .. } | SparkType::CalendarInterval => {
            let what = format!("Cannot resolve \"{}\": the type \"{}\" has no order.", call.column_name(), of.sql());
            Err(error("DATATYPE_MISMATCH.INVALID_ORDERING_TYPE", what))
        }
        _ => Ok(()),
    }
}
