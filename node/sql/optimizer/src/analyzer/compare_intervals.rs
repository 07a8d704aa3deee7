//! Compares, sorts and groups intervals by their length.
//!
//! ```text
//! before:  pause > INTERVAL '25 hours'
//! after:   comparable(pause) > comparable(INTERVAL '25 hours')
//!
//! before:  Aggregate: group=[pause]
//! after:   Projection: min(pause) AS pause
//!            Aggregate: group=[comparable(pause)], aggr=[min(pause)]
//! ```
//!
//! DataFusion compares the months first, then the days, then the rest, so that a day is longer than
//! 25 hours. A duration that meets an interval becomes one.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::{Aggregate, Distinct, Expr, ExprSchemable, LogicalPlan, Projection, cast, col};
use shoal_arrow::walk::WalkPlan;
use shoal_functions::{INTERVAL, as_interval, is_span, longest_interval, min, normalize, shortest_interval};

use super::operands::{Operand, compared, join_keys, keys, merged, node_keys, rewrite_in_subquery};
use super::rewrite_expressions::rewrite_node;

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|mut node| {
        let mut is_changed = normalize_keys(node_keys(&mut node));
        for mut pair in join_keys(&mut node) {
            is_changed |= for_comparison(&mut pair);
        }
        let node = rewrite_node(node, rewrite)?.transform_data(group_by_length)?;
        Ok(Transformed::new_transformed(node.data, node.transformed || is_changed))
    })
    .data()
}

fn rewrite(mut expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let has_intervals = to_intervals(&mut merged(&mut expr, inputs));
    let mut is_changed = has_intervals | for_comparison(&mut compared(&mut expr, inputs));
    is_changed |= normalize_keys(keys(&mut expr, inputs));
    is_changed |= rewrite_in_subquery(&mut expr, inputs, |operands| Ok(for_comparison(operands)))?;
    match &mut expr {
        Expr::ScalarFunction(call) if has_intervals && call.name() == "greatest" => call.func = longest_interval(),
        Expr::ScalarFunction(call) if has_intervals && call.name() == "least" => call.func = shortest_interval(),
        Expr::Cast(cast) if *cast.field.data_type() == INTERVAL => {
            let mut value = Operand::new(&mut cast.expr, inputs);
            if let DataType::Duration(_) = value.of {
                value.wrap(|duration| as_interval().call(vec![duration]));
                is_changed = true;
            }
        }
        _ => {}
    }
    Ok(Transformed::new_transformed(expr, is_changed))
}

fn for_comparison(operands: &mut [Operand]) -> bool {
    let has_intervals = to_intervals(operands);
    if has_intervals {
        operands.iter_mut().for_each(|operand| operand.wrap(comparable));
    }
    has_intervals
}

fn normalize_keys(keys: Vec<Operand>) -> bool {
    let intervals = keys.into_iter().filter(|key| key.of == INTERVAL);
    intervals.map(|mut key| key.wrap(comparable)).count() > 0
}

fn comparable(interval: Expr) -> Expr {
    normalize().call(vec![interval])
}

/// Converts spans of time to intervals, unless all are durations of one unit. Returns whether they are intervals.
fn to_intervals(operands: &mut [Operand]) -> bool {
    let Some(first) = operands.iter().map(|operand| &operand.of).find(|of| is_span(of)) else { return false };
    let given = || operands.iter().filter(|operand| !operand.of.is_null());
    let are_alike = matches!(first, DataType::Duration(_)) && given().all(|operand| operand.of == *first);
    if are_alike || !given().all(|operand| is_span(&operand.of) || operand.text().is_some()) {
        return false;
    }
    for operand in operands.iter_mut().filter(|operand| operand.of != INTERVAL) {
        match operand.of {
            DataType::Duration(_) => operand.wrap(|duration| as_interval().call(vec![duration])),
            _ => operand.wrap(|other| cast(other, INTERVAL)),
        }
    }
    true
}

/// Groups by the length of intervals. A group shows one of its own intervals, so that a month stays a month.
fn group_by_length(node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    let has_intervals = node.schema().fields().iter().any(|field| *field.data_type() == INTERVAL);
    let (input, mut groups, mut aggregates) = match &node {
        LogicalPlan::Aggregate(aggregate) if has_intervals => {
            (&aggregate.input, aggregate.group_expr.clone(), aggregate.aggr_expr.clone())
        }
        LogicalPlan::Distinct(Distinct::All(input)) if has_intervals => {
            (input, input.schema().iter().map(Expr::from).collect(), Vec::new())
        }
        _ => return Ok(Transformed::no(node)),
    };
    let mut outputs: Vec<Expr> = node.schema().iter().map(Expr::from).collect();
    let computed = aggregates.len();
    for (at, group) in groups.iter_mut().enumerate() {
        if !matches!(group, Expr::GroupingSet(_)) && group.get_type(input.schema()).is_ok_and(|of| of == INTERVAL) {
            let (interval, shown) = (std::mem::take(group).unalias(), format!("__interval_{at}"));
            aggregates.push(min().call(vec![interval.clone()]).alias(&shown));
            *group = comparable(interval).alias(format!("__length_{at}"));
            let (table, field) = node.schema().qualified_field(at);
            outputs[at] = col(shown).alias_qualified(table.cloned(), field.name());
        }
    }
    if aggregates.len() == computed {
        return Ok(Transformed::no(node));
    }
    let grouped = LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(input), groups, aggregates)?);
    Ok(Transformed::yes(LogicalPlan::Projection(Projection::try_new(outputs, Arc::new(grouped))?)))
}
