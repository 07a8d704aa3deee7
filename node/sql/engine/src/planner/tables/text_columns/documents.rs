//! Compares and merges the texts of a `jsonb` column as documents.
//!
//! ```text
//! before:  settings || '{"mail": "off"}'
//! after:   json_merge(settings, '{"mail": "off"}')
//!
//! before:  SELECT settings, count(*) FROM t GROUP BY settings
//! after:   SELECT min(settings) AS settings, count(*) FROM t GROUP BY json_canonical(settings)
//! ```

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::functions_aggregate::expr_fn::min;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, Expr, JoinConstraint, LogicalPlan, Operator, Projection, Subquery, when,
};
use shoal_arrow::function_names::{JSON_CANONICAL, JSON_MERGE};
use shoal_optimizer::{compared_operands, without_alias};
use shoal_tables::json::documents::{function, is_document};

use super::origins::{Origin, OriginScope};
use super::stored_groups::stored_key;

/// Returns whether it has changed the expression.
pub(super) fn rewrite_expr(expr: &mut Expr, scope: &OriginScope) -> DfResult<bool> {
    use Operator::{Gt, GtEq, Lt, LtEq, StringConcat};
    Ok(match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: StringConcat, right }) if are_documents(&[left, right], scope) => {
            *expr = function(JSON_MERGE).call(vec![std::mem::take(left.as_mut()), std::mem::take(right.as_mut())]);
            true
        }
        Expr::BinaryExpr(BinaryExpr { op: Lt | LtEq | Gt | GtEq, .. }) | Expr::Between(_) => false,
        Expr::AggregateFunction(call) => {
            let counts_values =
                call.params.distinct && call.func.name() == "count" || call.func.name() == "approx_distinct";
            identify_keys(call.params.args.iter_mut().filter(|_| counts_values), scope)
        }
        Expr::WindowFunction(call) => {
            let counts_values = call.params.distinct && call.fun.name() == "count";
            let counted = call.params.args.iter_mut().filter(|_| counts_values);
            identify_keys(counted.chain(&mut call.params.partition_by), scope)
        }
        Expr::InSubquery(test) => compare_with_rows(&mut test.expr, &mut test.subquery, scope)?,
        Expr::SetComparison(test) if matches!(test.op, Operator::Eq | Operator::NotEq) => {
            compare_with_rows(&mut test.expr, &mut test.subquery, scope)?
        }
        Expr::ScalarFunction(call)
            if call.name() == "nullif"
                && let [text, other] = &call.args[..]
                && are_documents(&[text, other], scope) =>
        {
            *expr = when(canonical(text.clone()).eq(canonical(other.clone())).is_not_true(), text.clone()).end()?;
            true
        }
        _ => compare(compared_operands(expr), scope),
    })
}

/// Rewrites what a node itself compares, and returns whether it has changed anything.
pub(super) fn rewrite_node(node: &mut LogicalPlan, scope: &OriginScope) -> bool {
    match node {
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            // The keys must stay the same as the first of the order.
            let order = distinct.sort_expr.iter_mut().flatten().take(distinct.on_expr.len());
            identify_keys(order.map(|sort| &mut sort.expr).chain(&mut distinct.on_expr), scope)
        }
        LogicalPlan::Join(join) => {
            let changed = join.on.iter_mut().map(|(left, right)| compare(vec![left, right], scope));
            let is_changed = changed.filter(|is_changed| *is_changed).count() > 0;
            // The keys of USING must be columns.
            if is_changed {
                join.join_constraint = JoinConstraint::On;
            }
            is_changed
        }
        _ => false,
    }
}

/// Returns a plan with the columns of a `GROUP BY` or a `DISTINCT`, if one of its keys has an identity apart from its text.
pub(super) fn with_equal_keys_merged(node: &LogicalPlan, scope: &OriginScope) -> DfResult<Option<LogicalPlan>> {
    let (input, mut keys, mut calls) = match node {
        LogicalPlan::Aggregate(it) => (&it.input, it.group_expr.clone(), it.aggr_expr.clone()),
        LogicalPlan::Distinct(Distinct::All(input)) => (input, input.schema().iter().map(Expr::from).collect(), vec![]),
        _ => return Ok(None),
    };
    // The place of each of the node's columns among those of the new aggregate.
    let mut places: Vec<usize> = (0..keys.len() + calls.len()).collect();
    let key_count = keys.len();
    for (at, key) in keys.iter_mut().enumerate() {
        let identity = match is_declared(key, scope) {
            true => Some(canonical(without_alias(key).clone())),
            false => stored_key(without_alias(key), scope)?,
        };
        let Some(identity) = identity.map(|it| it.alias(format!("__shoal_identity_{at}"))) else { continue };
        places[at] = key_count + calls.len();
        calls.push(min(std::mem::replace(key, identity).unalias()).alias(format!("__shoal_text_{at}")));
    }
    if key_count + calls.len() == places.len() {
        return Ok(None);
    }
    let groups = LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(input), keys, calls)?);
    let columns = places.into_iter().zip(node.schema().iter()).map(|(at, (table, field))| {
        Expr::from(groups.schema().qualified_field(at)).alias_qualified(table.cloned(), field.name())
    });
    Ok(Some(LogicalPlan::Projection(Projection::try_new(columns.collect(), Arc::new(groups))?)))
}

fn identify_keys<'e>(keys: impl Iterator<Item = &'e mut Expr>, scope: &OriginScope) -> bool {
    let documents = keys.filter(|key| is_declared(key, scope));
    documents.map(|key| *key = canonical(without_alias(key).clone())).count() > 0
}

fn compare(operands: Vec<&mut Expr>, scope: &OriginScope) -> bool {
    let is_changed = are_documents(&operands.iter().map(|operand| &**operand).collect::<Vec<_>>(), scope);
    operands.into_iter().filter(|_| is_changed).for_each(|text| *text = canonical(std::mem::take(text)));
    is_changed
}

fn compare_with_rows(value: &mut Expr, rows: &mut Subquery, scope: &OriginScope) -> DfResult<bool> {
    let plan = Arc::clone(&rows.subquery);
    // The scope knows the origins of a subquery, so that stands for its column.
    if plan.schema().fields().len() != 1 || !compare(vec![value, &mut Expr::ScalarSubquery(rows.clone())], scope) {
        return Ok(false);
    }
    let column = canonical(Expr::from(plan.schema().qualified_field(0))).alias(plan.schema().field(0).name());
    rows.subquery = Arc::new(LogicalPlan::Projection(Projection::try_new(vec![column], plan)?));
    Ok(true)
}

fn canonical(text: Expr) -> Expr {
    function(JSON_CANONICAL).call(vec![text])
}

/// Whether one operand is declared as `jsonb`, and each other one is JSON too.
fn are_documents(operands: &[&Expr], scope: &OriginScope) -> bool {
    let is_made = |name: &str| name.contains("json") && !name.ends_with("string");
    let is_json = |operand: &Expr| match without_text_casts(operand) {
        Expr::ScalarFunction(call) if is_made(call.name()) => scope.data_type(operand).is_string(),
        Expr::Literal(value, _) => value.try_as_str().flatten().is_some_and(is_document),
        other => is_declared(other, scope),
    };
    operands.iter().any(|operand| is_declared(operand, scope)) && operands.iter().all(|operand| is_json(operand))
}

fn is_declared(operand: &Expr, scope: &OriginScope) -> bool {
    scope.origins(operand).contains(&Origin::Document) && scope.data_type(operand).is_string()
}

fn without_text_casts(mut operand: &Expr) -> &Expr {
    while let Expr::Cast(given) = operand
        && given.field.data_type().is_string()
    {
        operand = &given.expr;
    }
    operand
}
