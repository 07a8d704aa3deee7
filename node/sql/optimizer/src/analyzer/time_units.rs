//! Brings dates, texts and timestamps that meet in an expression to a unit that holds them all.
//!
//! ```text
//! before:  coalesce(ends, DATE '9999-12-31')
//! after:   coalesce(ends, CAST(DATE '9999-12-31' AS TIMESTAMP))
//!
//! before:  seen < ends                          -- seen has nanoseconds
//! after:   seen < clamped_nanoseconds(ends)
//! ```
//!
//! DataFusion converts them all to nanoseconds, which overflow after the year 2262. Tables with
//! validity periods mark open ends with the year 9999. This rule picks microseconds, unless an
//! operand has nanoseconds. A number that is added to a date becomes days, not nanoseconds.

use std::sync::Arc;

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, Projection, Union, cast};
use shoal_arrow::walk::WalkPlan;
use shoal_functions::{
    TIMESTAMP, TIMESTAMP_CAST, clamped_nanoseconds, exact_microseconds, expand_timestamp_cast, scaled_interval,
    with_unit,
};

use super::operands::{Operand, compared, join_keys, merged, rewrite_in_subquery};
use super::rewrite_expressions::rewrite_node;

const NANOSECONDS: DataType = DataType::Timestamp(TimeUnit::Nanosecond, None);

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let mut is_changed = false;
    plan.dyn_transform_up_with_subqueries(|mut node| {
        for mut pair in join_keys(&mut node) {
            is_changed |= for_comparison(&mut pair);
        }
        let node = rewrite_node(node, rewrite)?.transform_data(unite_columns)?;
        is_changed |= node.transformed;
        // The type of a column below may have changed.
        Ok(if is_changed { Transformed::yes(node.data.recompute_schema()?) } else { node })
    })
    .data()
}

fn rewrite(mut expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let mut is_changed = match &mut expr {
        Expr::ScalarFunction(call) if call.name() == TIMESTAMP_CAST => {
            let from = call.args.first().map_or(Ok(DataType::Null), |value| value.get_type(inputs))?;
            expr = expand_timestamp_cast(std::mem::take(&mut call.args), &from)?;
            true
        }
        Expr::Cast(cast) if is_timestamp(cast.field.data_type()) => append_seconds(&mut cast.expr),
        Expr::TryCast(cast) if is_timestamp(cast.field.data_type()) => append_seconds(&mut cast.expr),
        Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::Plus | Operator::Minus), right }) => {
            let mut right = Operand::new(right, inputs);
            // The left operand of a long sum is deep, and its type costly.
            if right.of.is_integer()
                && !matches!(**left, Expr::BinaryExpr(_))
                && is_date(&Operand::new(left, inputs).of)
            {
                let day = Expr::Literal(ScalarValue::new_interval_mdn(0, 1, 0), None);
                right.wrap(|days| scaled_interval().call(vec![day, days]));
                true
            } else {
                *op == Operator::Minus
                    && is_timestamp(&right.of)
                    && for_merging(&mut [Operand::new(left, inputs), right])
            }
        }
        _ => false,
    };
    is_changed |= for_comparison(&mut compared(&mut expr, inputs));
    is_changed |= rewrite_in_subquery(&mut expr, inputs, |operands| Ok(for_comparison(operands)))?;
    is_changed |= for_merging(&mut merged(&mut expr, inputs));
    Ok(Transformed::new_transformed(expr, is_changed))
}

fn for_comparison(operands: &mut [Operand]) -> bool {
    let Some((microseconds, mut is_changed)) = prepare(operands) else { return false };
    if !operands.iter().any(has_nanoseconds) {
        return to_microseconds(operands, &microseconds) || is_changed;
    }
    for operand in operands.iter_mut().filter(|operand| !has_nanoseconds(operand) && !operand.of.is_null()) {
        if !operand.of.is_string() || is_far(operand.expr) {
            to_microseconds(std::slice::from_mut(operand), &microseconds);
            operand.wrap(|time| clamped_nanoseconds().call(vec![time]));
            is_changed = true;
        }
    }
    is_changed
}

/// Nanoseconds are given up only for a constant that they cannot hold.
fn for_merging(operands: &mut [Operand]) -> bool {
    let Some((microseconds, mut is_changed)) = prepare(operands) else { return false };
    if operands.iter().any(has_nanoseconds) && !operands.iter().any(|operand| is_far(operand.expr)) {
        return is_changed;
    }
    for operand in operands.iter_mut().filter(|operand| has_nanoseconds(operand)) {
        operand.wrap(|time| exact_microseconds().call(vec![time]));
        is_changed = true;
    }
    to_microseconds(operands, &microseconds) || is_changed
}

/// Completes the texts among operands that are all times, one at least a timestamp. Returns the
/// type of that timestamp in microseconds, and whether a text has changed.
fn prepare(operands: &mut [Operand]) -> Option<(DataType, bool)> {
    let timestamp = operands.iter().find(|operand| is_timestamp(&operand.of))?;
    let microseconds = with_unit(&timestamp.of, TimeUnit::Microsecond);
    let is_time = |of: &DataType| is_timestamp(of) || is_date(of) || of.is_string() || of.is_null();
    let are_times = operands.iter().all(|operand| is_time(&operand.of));
    are_times.then(|| (microseconds, operands.iter_mut().fold(false, |any, time| any | append_seconds(time.expr))))
}

/// Casts dates and texts. A date, and a text without an offset, are read in the zone of `microseconds`.
fn to_microseconds(operands: &mut [Operand], microseconds: &DataType) -> bool {
    let is_local =
        matches!(microseconds, DataType::Timestamp(_, Some(zone)) if !["UTC", "+00:00"].contains(&zone.as_ref()));
    let mut is_changed = false;
    for operand in operands.iter_mut().filter(|operand| is_date(&operand.of) || operand.of.is_string()) {
        match is_date(&operand.of) {
            true if is_local => operand.wrap(|day| cast(cast(day, DataType::Utf8), microseconds.clone())),
            true => operand.wrap(|day| cast(day, TIMESTAMP)),
            false => operand.wrap(|text| cast(text, microseconds.clone())),
        }
        is_changed = true;
    }
    is_changed
}

/// Casts the dates of a union's column that has timestamps without nanoseconds too.
fn unite_columns(node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    let LogicalPlan::Union(union) = &node else { return Ok(Transformed::no(node)) };
    let is_mixed = |at: usize| {
        let types = || union.inputs.iter().filter_map(|input| Some(input.schema().fields().get(at)?.data_type()));
        let is_microseconds = |of: &DataType| is_timestamp(of) && !is_nanoseconds(of);
        let planned = union.schema.field(at).data_type();
        types().any(is_microseconds)
            && !types().any(is_nanoseconds)
            && (types().any(is_date) || is_nanoseconds(planned))
    };
    let mixed: Vec<bool> = (0..union.schema.fields().len()).map(is_mixed).collect();
    if !mixed.contains(&true) {
        return Ok(Transformed::no(node));
    }
    let widen = |input: &Arc<LogicalPlan>| {
        let columns = input.schema().iter().zip(&mixed).map(|((table, field), is_mixed)| {
            let column = Expr::from((table, field));
            match *is_mixed && is_date(field.data_type()) {
                true => cast(column, TIMESTAMP).alias_qualified(table.cloned(), field.name()),
                false => column,
            }
        });
        Ok(Arc::new(LogicalPlan::Projection(Projection::try_new(columns.collect(), Arc::clone(input))?)))
    };
    let inputs = union.inputs.iter().map(widen).collect::<DfResult<_>>()?;
    Ok(Transformed::yes(LogicalPlan::Union(Union::try_new_with_loose_types(inputs)?)))
}

fn is_timestamp(of: &DataType) -> bool {
    matches!(of, DataType::Timestamp(..))
}

fn is_nanoseconds(of: &DataType) -> bool {
    matches!(of, DataType::Timestamp(TimeUnit::Nanosecond, _))
}

fn is_date(of: &DataType) -> bool {
    matches!(of, DataType::Date32 | DataType::Date64)
}

fn has_nanoseconds(operand: &Operand) -> bool {
    let fraction = operand.text().and_then(|text| text.split_once('.')).map_or("", |(_, fraction)| fraction);
    is_nanoseconds(&operand.of) || fraction.bytes().take_while(u8::is_ascii_digit).skip(6).any(|digit| digit != b'0')
}

/// Whether an expression is a constant time that nanoseconds cannot hold.
fn is_far(expr: &Expr) -> bool {
    match expr {
        Expr::Cast(cast) => is_far(&cast.expr),
        Expr::Literal(value, _) => value.cast_to(&NANOSECONDS).is_err() && value.cast_to(&TIMESTAMP).is_ok(),
        _ => false,
    }
}

/// Appends seconds to `'2026-01-31 08:30'`, because Arrow requires them.
fn append_seconds(constant: &mut Expr) -> bool {
    let Expr::Literal(value, _) = constant else { return false };
    let Some(Some(text)) = value.try_as_str() else { return false };
    let shape: Vec<u8> = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte }).collect();
    let is_short = matches!(&shape[..], b"0000-00-00 00:00" | b"0000-00-00T00:00");
    if is_short {
        *value = ScalarValue::from(format!("{text}:00"));
    }
    is_short
}
