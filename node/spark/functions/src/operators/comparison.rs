//! Comparisons, `IN` and `BETWEEN`. The engine gives NaN and -0.0 their place.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, Operator, binary_expr, lit};
use shoal_spark_plan::SparkType;

use super::operands::{different_operands, name_infix};
use crate::cast::decimal_shape;
use crate::coercion::{compared_type, different_types};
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
    compare(call, operator)
}

fn not_equal(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let expr = infix(call, "=", Operator::NotEq)?;
    call.shown = Some(format!("(NOT {})", call.column_name()));
    Ok(expr)
}

fn compare(call: &FunctionCall<'_>, operator: Operator) -> Result<Expr> {
    call.expect(2..=2)?;
    let [left, right] = pair(call, 1)?;
    Ok(binary_expr(left, operator, right))
}

/// Returns the first argument and another, as one type.
fn pair(call: &FunctionCall<'_>, other: usize) -> Result<[Expr; 2]> {
    let operands = comparable(vec![call.arguments[0].clone(), call.arguments[other].clone()], call)?;
    operands.and_then(|operands| operands.try_into().ok()).ok_or_else(|| different_operands(call))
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
    call.check_can_repeat(0)?;
    let ([value, low], [again, high]) = (pair(call, 1)?, pair(call, 2)?);
    Ok(if value == again { value.between(low, high) } else { value.gt_eq(low).and(again.lt_eq(high)) })
}

/// Casts values to the type in which they are compared. Returns `None` if there is none.
pub(crate) fn comparable(values: Vec<TypedExpr>, call: &FunctionCall<'_>) -> Result<Option<Vec<Expr>>> {
    let common = values.iter().try_fold(SparkType::Null, |common, value| compared_type(&common, &value.data_type));
    let Some(mut common) = common else { return Ok(None) };
    check_is_ordered(&common, call)?;
    if common == SparkType::Null {
        common = SparkType::Boolean;
    }
    let exprs = |values: Vec<TypedExpr>| Some(values.into_iter().map(|value| value.expr).collect());
    if let Some(narrow) = in_type_of_column(&values, &common, call.context) {
        return Ok(exprs(narrow));
    }
    let wide = values.into_iter().map(|value| cast(value, &common, CastMode::Ansi, call.context));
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
