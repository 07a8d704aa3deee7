//! Casts each text that meets a date, a time of day or an interval, so that it is read as an explicit cast reads it.
//!
//! ```text
//! before:  day = '2026-01-05T23:30:00-05:00'
//! after:   day = CAST('2026-01-05T23:30:00-05:00' AS DATE)
//! ```
//!
//! DataFusion adds the same casts, but only after the front end has given those of texts their meaning.

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::{Expr, LogicalPlan, cast};
use shoal_arrow::walk::WalkPlan;

use super::operands::{Operand, compared, join_keys, merged, rewrite_in_subquery, rewrite_union};
use super::rewrite_expressions::rewrite_node;

/// Makes the conversions of texts to dates, times of day and intervals explicit. It changes the type of no column.
pub fn cast_time_texts(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|mut node| {
        let mut is_changed = false;
        for mut pair in join_keys(&mut node) {
            is_changed |= cast_texts(&mut pair);
        }
        if let LogicalPlan::Union(union) = &mut node {
            is_changed |= rewrite_union(union, |operands| Ok(cast_texts(operands)))?;
        }
        let node = rewrite_node(node, rewrite)?;
        Ok(Transformed::new_transformed(node.data, node.transformed || is_changed))
    })
    .data()
}

fn rewrite(mut expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let mut is_changed = cast_texts(&mut compared(&mut expr, inputs));
    is_changed |= rewrite_in_subquery(&mut expr, inputs, |operands| Ok(cast_texts(operands)))?;
    match &mut expr {
        // It makes text of the time instead.
        Expr::ScalarFunction(call) if call.name() == "nvl" => {}
        Expr::WindowFunction(call) if matches!(call.fun.name(), "lag" | "lead") => {
            if let [value, _, default] = &mut call.params.args[..] {
                let mut both = [Operand::new(value, inputs), Operand::new(default, inputs)];
                is_changed |= !both[0].of.is_string() && cast_texts(&mut both);
            }
        }
        other => is_changed |= cast_texts(&mut merged(other, inputs)),
    }
    Ok(Transformed::new_transformed(expr, is_changed))
}

fn cast_texts(operands: &mut [Operand]) -> bool {
    let mut others = operands.iter().map(|operand| &operand.of).filter(|of| !of.is_string() && !of.is_null());
    let Some(to) = others.next().filter(|first| others.all(|other| other == *first)).cloned() else { return false };
    let is_plain: fn(&str) -> bool = match to {
        DataType::Date32 => |text| text.len() <= "2026-01-31".len(),
        DataType::Time32(_) | DataType::Time64(_) => |text| text.contains(':'),
        DataType::Interval(_) => |_| false,
        _ => return false,
    };
    let mut is_changed = false;
    for text in operands.iter_mut().filter(|operand| operand.of.is_string() && !operand.text().is_some_and(is_plain)) {
        text.wrap(|text| cast(text, to.clone()));
        is_changed = true;
    }
    is_changed
}
