//! Finds the merges whose common type changes what some of their values mean.

use std::collections::BTreeSet;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_functions::without_alias;

use crate::analyzer::operands::{Operand, merged};

const NUMBERS_AS_STRINGS: &str = "a quoted number beside numbers makes the whole column text, which sorts '9' after \
                                  '100'; write it without quotes, or cast the other values to VARCHAR";

const FLOATS_AS_DECIMALS: &str = "floats that share a column with a DECIMAL become DECIMAL and are rounded to its \
                                  places; cast the DECIMAL to DOUBLE to keep them, or the floats to DECIMAL";

/// A merge keeps at least this many places of a DOUBLE.
const KEPT_PLACES: usize = 15;

/// Returns the warnings about a plan that has not been analyzed.
pub fn conversion_warnings(plan: &LogicalPlan) -> DfResult<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    plan.dyn_apply_with_subqueries(|node| {
        if let LogicalPlan::Union(union) = node {
            for at in 0..union.schema.fields().len() {
                let mut columns: Vec<_> = union.inputs.iter().filter_map(|input| column_of(input, at)).collect();
                let operands = columns.iter_mut().map(|(expr, of)| Operand { expr, of: of.clone() });
                found.extend(warning(&operands.collect::<Vec<_>>(), true));
            }
        }
        let mut inputs = None;
        node.dyn_apply_expressions(|expr| {
            expr.apply(|part| {
                if let Some(makes_text) = kind_of_merge(part) {
                    let inputs = inputs.get_or_insert_with(|| input_schema(node));
                    found.extend(warning(&merged(&mut part.clone(), inputs), makes_text));
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok(found.into_iter().map(str::to_owned).collect())
}

/// Returns whether a string makes text of the numbers beside it; `None` if the expression merges no values.
fn kind_of_merge(expr: &Expr) -> Option<bool> {
    match expr {
        Expr::Case(_) => Some(true),
        Expr::ScalarFunction(call) if call.name() == "nvl" => Some(true),
        Expr::ScalarFunction(call) if matches!(call.name(), "coalesce" | "greatest" | "least" | "make_array") => {
            Some(false)
        }
        _ => None,
    }
}

fn warning(operands: &[Operand], makes_text: bool) -> Option<&'static str> {
    let is_quoted_number = |it: &Operand| it.text().is_some_and(|text| text.trim().parse::<f64>().is_ok());
    let mut strings = operands.iter().filter(|it| it.of.is_string()).peekable();
    if makes_text && strings.peek().is_some() {
        let has_numbers = operands.iter().any(|it| it.of.is_numeric());
        return (has_numbers && strings.all(is_quoted_number)).then_some(NUMBERS_AS_STRINGS);
    }
    let may_be_rounded = |it: &Operand| match it.expr.as_literal() {
        Some(ScalarValue::Float64(float)) => {
            float.is_some_and(|it| it.to_string().split_once('.').is_some_and(|(_, it)| it.len() > KEPT_PLACES))
        }
        _ => it.of.is_floating(),
    };
    (operands.iter().any(|it| it.of.is_decimal()) && operands.iter().any(may_be_rounded)).then_some(FLOATS_AS_DECIMALS)
}

/// Returns a column of a union's input with its type: its constant if it is one.
fn column_of(input: &LogicalPlan, at: usize) -> Option<(Expr, arrow::datatypes::DataType)> {
    let constant = match input {
        LogicalPlan::Projection(it) => it.expr.get(at).map(without_alias).filter(|it| it.as_literal().is_some()),
        _ => None,
    };
    Some((constant.cloned().unwrap_or_default(), input.schema().fields().get(at)?.data_type().clone()))
}

fn input_schema(node: &LogicalPlan) -> DFSchema {
    let mut inputs = DFSchema::empty();
    node.inputs().into_iter().for_each(|input| inputs.merge(input.schema()));
    inputs
}
