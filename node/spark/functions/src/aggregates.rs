//! Aggregates and window functions.
//!
//! Counts, sums and extremes are the engine's own, so the optimizer knows them. Each of the others is a
//! [`Method`](method::Method): a state for one group, which is filled row by row, encoded, merged and finished. The
//! accumulators for groups, `DISTINCT` and sliding frames are the same for all methods.

mod accumulators;
mod approx_count_distinct;
mod distinct;
mod folds;
mod keyed;
mod lists;
mod method;
mod mode;
mod moments;
mod percentiles;
mod picks;
mod quantile_summary;
mod row_format;
mod totals;
mod windows;

use std::sync::Arc;

use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{AggregateUDF, Expr, WindowUDF};
use shoal_spark_plan::SparkType;

use crate::function::Family;
use crate::{Call, Function, Kind, error};

pub(crate) const FAMILIES: &[Family] = &[
    approx_count_distinct::FAMILY,
    folds::FAMILY,
    lists::FAMILY,
    mode::FAMILY,
    moments::FAMILY,
    percentiles::FAMILY,
    picks::FAMILY,
    totals::FAMILY,
    windows::FAMILY,
];

pub(crate) fn implementations() -> Vec<Arc<AggregateUDF>> {
    let definitions = [
        approx_count_distinct::DEFINITIONS,
        folds::DEFINITIONS,
        lists::DEFINITIONS,
        mode::DEFINITIONS,
        moments::DEFINITIONS,
        percentiles::DEFINITIONS,
        picks::DEFINITIONS,
    ];
    definitions.into_iter().flatten().map(method::Definition::function).collect()
}

pub(crate) fn window_implementations() -> Vec<Arc<WindowUDF>> {
    Vec::new()
}

/// Whether a call gives another value if its rows come in another order. Its `order_by` then says which.
pub fn depends_on_order(call: &AggregateFunction) -> bool {
    let name = call.func.name();
    let follows_order = [picks::FIRST, picks::LAST, lists::LIST, lists::LIST_WITH_NULLS, lists::JOINED]
        .iter()
        .any(|known| known.name == name);
    follows_order && !call.params.distinct && call.params.order_by.is_empty()
}

const fn aggregate(names: &'static [&'static str], build: fn(&mut Call<'_>) -> Result<Expr>) -> Function {
    Function::new(names, Kind::Aggregate, build)
}

/// Calls an aggregate, with `DISTINCT` if Spark's call has it.
fn call_of(function: Arc<AggregateUDF>, arguments: Vec<Expr>, call: &Call<'_>) -> Expr {
    let is_distinct = call.modifiers.is_distinct;
    Expr::AggregateFunction(AggregateFunction::new_udf(function, arguments, is_distinct, None, Vec::new(), None))
}

/// Checks the number of arguments, and that the call has neither `IGNORE NULLS` nor `WITHIN GROUP`.
fn expect_plain(call: &Call<'_>, count: std::ops::RangeInclusive<usize>) -> Result<()> {
    refuse_ignore_nulls(call)?;
    refuse_within_group(call)?;
    call.expect(count)
}

fn refuse_ignore_nulls(call: &Call<'_>) -> Result<()> {
    if call.modifiers.ignores_nulls { Err(unsupported_clause(call, "IGNORE NULLS")) } else { Ok(()) }
}

fn refuse_within_group(call: &Call<'_>) -> Result<()> {
    match call.modifiers.within_group.is_empty() {
        true => Ok(()),
        false => Err(unsupported_clause(call, "WITHIN GROUP (ORDER BY ...)")),
    }
}

/// Adds `WITHIN GROUP` to the column's name, with the only key and no other direction than `DESC`.
fn name_with_key(call: &mut Call<'_>, is_descending: bool) {
    let key = call.modifiers.key_names.first().and_then(|key| key.rsplitn(4, ' ').last()).unwrap_or_default();
    let direction = if is_descending { " DESC" } else { "" };
    call.shown = Some(format!("{} WITHIN GROUP (ORDER BY {key}{direction})", call.column_name()));
}

fn unsupported_clause(call: &Call<'_>, clause: &str) -> DataFusionError {
    let what = format!("Invalid SQL syntax: The function `{}` does not support {clause}.", call.name);
    error("INVALID_SQL_SYNTAX.FUNCTION_WITH_UNSUPPORTED_SYNTAX", what)
}

fn out_of_range(call: &Call<'_>, what: &str) -> DataFusionError {
    error("DATATYPE_MISMATCH.VALUE_OUT_OF_RANGE", format!("Cannot resolve \"{}\": {what}.", call.column_name()))
}

/// Returns the value of an argument as `wanted`, if it is constant.
fn evaluate(call: &Call<'_>, index: usize, wanted: &SparkType) -> Result<Option<ScalarValue>> {
    Ok(call.context.value(call.argument(index, wanted)?, "")?.evaluate())
}

/// Returns an argument that must be constant and not NULL, as `wanted`.
fn constant(call: &Call<'_>, index: usize, wanted: &SparkType) -> Result<ScalarValue> {
    match evaluate(call, index, wanted)? {
        None => Err(call.not_constant(index)),
        Some(value) if value.is_null() => {
            let what = format!("Cannot resolve \"{}\": parameter {} must not be NULL.", call.column_name(), index + 1);
            Err(error("DATATYPE_MISMATCH.UNEXPECTED_NULL", what))
        }
        Some(value) => Ok(value),
    }
}

fn constant_integer(call: &Call<'_>, index: usize) -> Result<i64> {
    constant(call, index, &SparkType::Long)?.try_into()
}

/// Returns an optional constant flag, which the column's name leaves out.
fn take_flag(call: &mut Call<'_>, index: usize) -> Result<bool> {
    let flag = call.arguments.len() > index && constant(call, index, &SparkType::Boolean)? == ScalarValue::from(true);
    call.arguments.truncate(index);
    Ok(flag)
}

/// Returns an argument whose values have an order.
fn orderable(call: &Call<'_>, index: usize) -> Result<Expr> {
    let given = &call.arguments[index];
    if given.data_type.has_map() || given.data_type == SparkType::CalendarInterval {
        let (name, of) = (call.name, given.data_type.sql());
        let what =
            format!("Cannot resolve \"{}\": `{name}` does not support ordering on type \"{of}\".", call.column_name());
        return Err(error("DATATYPE_MISMATCH.INVALID_ORDERING_TYPE", what));
    }
    Ok(given.expr.clone())
}
