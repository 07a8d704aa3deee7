//! Checks the arguments and clauses of an aggregate's call, and builds it.

use std::sync::Arc;

use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{AggregateUDF, Expr};
use shoal_spark_plan::SparkType;

use crate::{FunctionCall, FunctionKind, SparkFunction, error};

pub(super) const fn aggregate(
    names: &'static [&'static str],
    build: fn(&mut FunctionCall<'_>) -> Result<Expr>,
) -> SparkFunction {
    SparkFunction::new(names, FunctionKind::Aggregate, build)
}

/// Calls an aggregate, with `DISTINCT` if Spark's call has it.
pub(super) fn call_of(function: Arc<AggregateUDF>, arguments: Vec<Expr>, call: &FunctionCall<'_>) -> Expr {
    let is_distinct = call.modifiers.is_distinct;
    Expr::AggregateFunction(AggregateFunction::new_udf(function, arguments, is_distinct, None, Vec::new(), None))
}

/// Checks the number of arguments, and that the call has neither `IGNORE NULLS` nor `WITHIN GROUP`.
pub(super) fn expect_plain(call: &FunctionCall<'_>, count: std::ops::RangeInclusive<usize>) -> Result<()> {
    refuse_ignore_nulls(call)?;
    refuse_within_group(call)?;
    call.expect(count)
}

pub(super) fn refuse_ignore_nulls(call: &FunctionCall<'_>) -> Result<()> {
    if call.modifiers.ignores_nulls { Err(unsupported_clause(call, "IGNORE NULLS")) } else { Ok(()) }
}

pub(super) fn refuse_within_group(call: &FunctionCall<'_>) -> Result<()> {
    match call.modifiers.within_group.is_empty() {
        true => Ok(()),
        false => Err(unsupported_clause(call, "WITHIN GROUP (ORDER BY ...)")),
    }
}

/// Adds `WITHIN GROUP` to the column's name, with the only key and no other direction than `DESC`.
pub(super) fn name_with_key(call: &mut FunctionCall<'_>, is_descending: bool) {
    let key = call.modifiers.key_names.first().and_then(|key| key.rsplitn(4, ' ').last()).unwrap_or_default();
    let direction = if is_descending { " DESC" } else { "" };
    call.shown = Some(format!("{} WITHIN GROUP (ORDER BY {key}{direction})", call.column_name()));
}

pub(super) fn unsupported_clause(call: &FunctionCall<'_>, clause: &str) -> DataFusionError {
    let what = format!("Invalid SQL syntax: The function `{}` does not support {clause}.", call.name);
    error("INVALID_SQL_SYNTAX.FUNCTION_WITH_UNSUPPORTED_SYNTAX", what)
}

pub(super) fn out_of_range(call: &FunctionCall<'_>, what: &str) -> DataFusionError {
    error("DATATYPE_MISMATCH.VALUE_OUT_OF_RANGE", format!("Cannot resolve \"{}\": {what}.", call.column_name()))
}

/// Returns the value of an argument as `wanted`, if it is constant.
pub(super) fn evaluate(call: &FunctionCall<'_>, index: usize, wanted: &SparkType) -> Result<Option<ScalarValue>> {
    Ok(call.context.value(call.argument(index, wanted)?, "")?.evaluate())
}

/// Returns an argument that must be constant and not NULL, as `wanted`.
pub(super) fn constant(call: &FunctionCall<'_>, index: usize, wanted: &SparkType) -> Result<ScalarValue> {
    match evaluate(call, index, wanted)? {
        None => Err(call.not_constant(index)),
        Some(value) if value.is_null() => {
            let what = format!("Cannot resolve \"{}\": parameter {} must not be NULL.", call.column_name(), index + 1);
            Err(error("DATATYPE_MISMATCH.UNEXPECTED_NULL", what))
        }
        Some(value) => Ok(value),
    }
}

pub(super) fn constant_integer(call: &FunctionCall<'_>, index: usize) -> Result<i64> {
    constant(call, index, &SparkType::Long)?.try_into()
}

/// Returns an optional constant flag, which the column's name leaves out.
pub(super) fn take_flag(call: &mut FunctionCall<'_>, index: usize) -> Result<bool> {
    let flag = call.arguments.len() > index && constant(call, index, &SparkType::Boolean)? == ScalarValue::from(true);
    call.arguments.truncate(index);
    Ok(flag)
}

/// Returns an argument whose values have an order.
pub(super) fn orderable(call: &FunctionCall<'_>, index: usize) -> Result<Expr> {
    let given = &call.arguments[index];
    if given.data_type.has_map() || given.data_type == SparkType::CalendarInterval {
        let (name, of) = (call.name, given.data_type.sql());
        let what =
            format!("Cannot resolve \"{}\": `{name}` does not support ordering on type \"{of}\".", call.column_name());
        return Err(error("DATATYPE_MISMATCH.INVALID_ORDERING_TYPE", what));
    }
    Ok(given.expr.clone())
}
