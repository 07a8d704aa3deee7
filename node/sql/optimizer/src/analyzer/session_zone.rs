//! Makes a plan mean what it does in a session's time zone.
//!
//! ```text
//! before:  CAST(seen AS DATE)                                  seen + INTERVAL '1 day'
//! after:   CAST(__in_zone(seen, …, 'Asia/Tokyo') AS DATE)      __add_in_zone(seen, INTERVAL '1 day', 'Asia/Tokyo')
//! ```
//!
//! The zone is a constant in the plan, so no task needs a setting. No expression changes its type, so filters still
//! reach the scans, and rows are stored as in any other session.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::expr::{ScalarFunction, WindowFunction};
use datafusion::logical_expr::{
    BinaryExpr, Cast, Expr, ExprSchemable, LogicalPlan, Operator, Projection, TryCast, WindowFrameBound,
    WindowFunctionDefinition, cast, lit,
};
use shoal_arrow::walk::WalkPlan;
use shoal_functions::{INTERVAL, add_in_zone, depends_on_zone, in_zone};

use super::range_overflow::split_by_order;
use super::rewrite_expressions::rewrite_node;

/// The functions that read a moment in the zone of its type.
const OF_CALENDAR: [&str; 14] = [
    "date_part",
    "date_trunc",
    "date_diff",
    "strftime",
    "format_time",
    "to_char",
    "to_local_time",
    "generate_series",
    "range",
    "format",
    "printf",
    "to_json",
    "pg_text",
    "array_to_string",
];

/// Rewrites a plan in which type coercion has made every cast explicit. The function `assign` casts its first argument.
pub fn compute_in_zone(plan: LogicalPlan, zone: &str, assign: &str) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| {
        let node = rewrite_node(node, |expr, inputs| rewrite(expr, inputs, zone, assign).map(Transformed::yes))?;
        split_by_order(node.data)?.recompute_schema().map(Transformed::yes)
    })
    .data()
}

/// Gives the moments in an answer the zone.
pub fn show_in_zone(plan: LogicalPlan, zone: &str) -> DfResult<LogicalPlan> {
    let schema = Arc::clone(plan.schema());
    let (mut columns, mut has_moments) = (Vec::new(), false);
    for (table, field) in schema.iter() {
        let mut column = Expr::from((table, field));
        if prepare(&mut column, &DataType::Utf8, &schema, zone)? {
            (column, has_moments) = (column.alias_qualified(table.cloned(), field.name()), true);
        }
        columns.push(column);
    }
    if has_moments { Projection::try_new(columns, Arc::new(plan)).map(LogicalPlan::Projection) } else { Ok(plan) }
}

fn rewrite(mut expr: Expr, inputs: &DFSchema, zone: &str, assign: &str) -> DfResult<Expr> {
    let type_of = |expr: &Expr| expr.get_type(inputs).unwrap_or(DataType::Null);
    let is_moment = |of: &DataType| matches!(of, DataType::Timestamp(_, Some(_)));
    if let Expr::ScalarFunction(call) = &mut expr
        && counts_time(call)
        && !call.args.iter().any(|argument| is_moment(&type_of(argument)))
    {
        call.args.iter_mut().for_each(|argument| keep_offset(argument, inputs));
    }
    let result = match &expr {
        Expr::ScalarFunction(call)
            if OF_CALENDAR.contains(&call.name()) || [assign, "to_date", "to_time"].contains(&call.name()) =>
        {
            Some(type_of(&expr))
        }
        _ => None,
    };
    match (&mut expr, result) {
        (Expr::Cast(Cast { expr: value, field }) | Expr::TryCast(TryCast { expr: value, field }), _) => {
            // A number counts from 1970 in UTC.
            let is_number = |cast: &Cast| is_seconds(cast.field.data_type()) && type_of(&cast.expr).is_integer();
            if !matches!(&**value, Expr::Cast(cast) if is_number(cast)) {
                prepare(value, field.data_type(), inputs, zone)?;
            }
        }
        (Expr::ScalarFunction(call), Some(result)) if OF_CALENDAR.contains(&call.name()) => {
            let moment = call.args.iter().map(type_of).find(is_moment).filter(|_| call.name() == "date_diff");
            for (at, argument) in call.args.iter_mut().enumerate() {
                if let Some(moment) = moment.as_ref().filter(|_| at > 0) {
                    prepare(argument, moment, inputs, zone)?;
                }
                prepare(argument, &DataType::Utf8, inputs, zone)?;
            }
            return if result.is_null() { Ok(expr) } else { expr.cast_to(&result, inputs) };
        }
        (Expr::ScalarFunction(call), Some(result)) => {
            call.args.first_mut().map(|value| prepare(value, &result, inputs, zone)).transpose()?;
        }
        (Expr::WindowFunction(call), _) if ["lag", "lead"].contains(&call.fun.name()) => {
            if let [value, _, default] = &mut call.params.args[..] {
                prepare(default, &type_of(value), inputs, zone)?;
            }
        }
        (Expr::WindowFunction(call), _) if has_frame_of_days(call) => {
            if let [key] = &mut call.params.order_by[..]
                && let DataType::Timestamp(unit, Some(_)) = type_of(&key.expr)
            {
                prepare(&mut key.expr, &DataType::Timestamp(unit, None), inputs, zone)?;
            }
        }
        (Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::Plus | Operator::Minus), right }), _) => {
            let (time, interval) = if is_moment(&type_of(right)) { (right, left) } else { (left, right) };
            if matches!(type_of(interval), DataType::Interval(_)) && is_moment(&type_of(time)) {
                let interval = cast(std::mem::take(interval.as_mut()), INTERVAL);
                let interval = if *op == Operator::Minus { -interval } else { interval };
                return Ok(add_in_zone().call(vec![std::mem::take(time.as_mut()), interval, lit(zone)]));
            }
        }
        _ => {}
    }
    Ok(expr)
}

/// Whether a call reads a `RANGE` frame of days or months, which the local clock measures.
fn has_frame_of_days(call: &WindowFunction) -> bool {
    let has_days = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => {
            matches!(offset, ScalarValue::IntervalMonthDayNano(Some(it)) if (it.months, it.days) != (0, 0))
        }
        WindowFrameBound::CurrentRow => false,
    };
    let frame = &call.params.window_frame;
    let reads_frame =
        matches!(call.fun, WindowFunctionDefinition::AggregateUDF(_)) || call.fun.name().ends_with("_value");
    reads_frame && (has_days(&frame.start_bound) || has_days(&frame.end_bound))
}

/// Whether a call counts time that passes, and reads no calendar.
fn counts_time(call: &ScalarFunction) -> bool {
    let unit = call.args.first().and_then(|unit| unit.as_literal()?.try_as_str()?).unwrap_or_default().to_lowercase();
    match call.name() {
        "date_part" => unit == "epoch",
        "date_diff" => unit.contains("sec") || unit.starts_with('h') || unit.starts_with("min"),
        name => name.starts_with("epoch_"),
    }
}

/// Lets a text such as `'2026-01-31T08:30:00Z'` stay the moment that it names, where it was made a local time.
fn keep_offset(time: &mut Expr, inputs: &DFSchema) {
    if let Expr::Cast(Cast { expr: value, field }) = time
        && matches!(field.data_type(), DataType::Timestamp(_, None))
        && let Expr::ScalarFunction(call) = value.as_mut()
        && call.name() == in_zone().name()
        && call.args.first().is_some_and(|text| text.get_type(inputs).is_ok_and(|of| of.is_string()))
    {
        **value = call.args.swap_remove(0);
    }
}

fn is_seconds(of: &DataType) -> bool {
    *of == DataType::Timestamp(arrow::datatypes::TimeUnit::Second, None)
}

/// Prepares a value for a cast, and returns whether that depends on the zone.
fn prepare(value: &mut Expr, to: &DataType, inputs: &DFSchema, zone: &str) -> DfResult<bool> {
    let depends = value.get_type(inputs).is_ok_and(|from| depends_on_zone(&from, to));
    if depends {
        // DataFusion compares constants without their zones, and would compute the casts to both types as one.
        let is_moment = matches!(to, DataType::Timestamp(_, Some(_)));
        let sample = if is_moment { ScalarValue::new_zero(to)? } else { ScalarValue::try_from(to)? };
        *value = in_zone().call(vec![std::mem::take(value), lit(sample), lit(zone)]);
    }
    Ok(depends)
}
