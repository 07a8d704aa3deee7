//! Rewrites `LATERAL` joins, and joins with subqueries in `ON`.
//!
//! ```text
//! before:  a LEFT JOIN b ON b.x = (SELECT … a.k … b.k …)
//! between: a LEFT JOIN LATERAL (SELECT * FROM b WHERE b.x = (SELECT … a.k … b.k …)) ON true
//! ```

use std::cell::Cell;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, JoinType, Result as DfResult};
use datafusion::logical_expr::{Expr, Join, LogicalPlan};
use shoal_arrow::walk::Walk;

use super::domain::Domain;
use super::expressions::{is_joined, needs_join, used_columns};
use super::flatten_joins::{conditions, keeps_right};
use super::nodes::{
    UniqueNames, all_named, as_exprs, columns, extend, filter, join, named, outer_references, project, replace_columns,
    select,
};
use super::outer::OuterPlan;
use super::{rewrite_filter, rewrite_values, unsupported};

/// Whether a node is a join whose right side sees the columns of its left side.
///
/// DataFusion marks a `LATERAL` subquery with a `Subquery` node, unless only subqueries inside it have outer
/// references. The outer references of any other table belong to an enclosing query, whatever their names.
pub(super) fn is_lateral(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Join(join) if has_lateral_marker(&join.right) || outer_references(&join.right).is_empty())
}

fn has_lateral_marker(table: &LogicalPlan) -> bool {
    match table {
        LogicalPlan::Subquery(_) => true,
        LogicalPlan::SubqueryAlias(alias) => has_lateral_marker(&alias.input),
        LogicalPlan::Join(join) => has_lateral_marker(&join.left) || has_lateral_marker(&join.right),
        _ => false,
    }
}

pub(super) fn without_lateral_marker(table: LogicalPlan) -> LogicalPlan {
    match table {
        LogicalPlan::Subquery(marker) => Arc::unwrap_or_clone(marker.subquery),
        other => other,
    }
}

pub(super) fn rewrite(names: &UniqueNames, of: Join, is_lateral: bool) -> DfResult<LogicalPlan> {
    let is_lateral = is_lateral && refers_to(&of.right, &of.left);
    if !is_lateral && !of.filter.iter().any(needs_join) {
        return Ok(LogicalPlan::Join(of));
    }
    let (shown, mut kind) = (of.schema.columns(), of.join_type);
    let (joined, on): (Vec<_>, Vec<_>) = conditions(&of).into_iter().partition(needs_join);
    let mut sides = [of.left, of.right].map(Arc::unwrap_or_clone);
    if keeps_right(kind) && !is_lateral {
        sides.reverse();
        kind = kind.swap();
    }
    let finish = |[left, right]: [LogicalPlan; 2], on, is_lateral| match is_lateral {
        true => lateral_join(names, left, &right, kind, on),
        false => join(left, right, kind, on),
    };
    if kind == JoinType::Inner {
        return select(rewrite_filter(names, finish(sides, on, is_lateral)?, joined)?, &shown);
    }
    let joined = joined.into_iter().map(|condition| compute_on_one_side(names, condition, &mut sides));
    let (of_both, more): (Vec<_>, Vec<_>) = joined.collect::<DfResult<Vec<_>>>()?.into_iter().partition(needs_join);
    let on = [on, more].concat();
    if of_both.is_empty() {
        return select(finish(sides, on, is_lateral)?, &shown);
    }
    let [left, right] = sides;
    let fields = left.schema().fields().iter().cloned();
    let of_left = left.schema().columns();
    let references: Vec<_> =
        fields.zip(of_left.clone()).map(|(it, name)| Expr::OuterReferenceColumn(it, name)).collect();
    let all = on.into_iter().chain(of_both).map(|condition| replace_columns(condition, &of_left, &references));
    let matching = rewrite_filter(names, right, all.collect::<DfResult<_>>()?)?;
    select(finish([left, matching], Vec::new(), true)?, &shown)
}

fn refers_to(subquery: &LogicalPlan, rows: &LogicalPlan) -> bool {
    let references = outer_references(subquery);
    !references.is_empty() && columns(rows).iter().any(|column| references.contains(column))
}

/// Makes each subquery that uses only one side a column of that side.
fn compute_on_one_side(names: &UniqueNames, condition: Expr, sides: &mut [LogicalPlan; 2]) -> DfResult<Expr> {
    let rewritten = condition.transform_down(|expr| {
        if !is_joined(&expr) {
            return Ok(Transformed::no(expr));
        }
        let used = used_columns(&expr);
        let uses = |side: &LogicalPlan| columns(side).iter().any(|column| used.contains(column));
        let side = match (uses(&sides[0]), uses(&sides[1])) {
            (true, true) => return Ok(Transformed::no(expr)),
            (_, is_right) => &mut sides[usize::from(is_right)],
        };
        let name = names.column("value");
        *side = rewrite_values(names, extend(std::mem::take(side), vec![named(expr, &name)])?, &[])?;
        Ok(Transformed::new(Expr::Column(name), true, TreeNodeRecursion::Jump))
    });
    Ok(rewritten?.data)
}

fn lateral_join(
    names: &UniqueNames,
    left: LogicalPlan,
    right: &LogicalPlan,
    kind: JoinType,
    on: Vec<Expr>,
) -> DfResult<LogicalPlan> {
    if kind == JoinType::Full || keeps_right(kind) {
        let what = "a subquery that uses both sides of a FULL JOIN, or a LATERAL one in a RIGHT or FULL JOIN,";
        return Err(unsupported(what, "write a LEFT JOIN, and add the unmatched rows with UNION ALL"));
    }
    if kind == JoinType::Inner && reads_no_table(right) {
        return filter(expand_each_row(names, &left, right)?, on);
    }
    let (of_left, of_right) = (columns(&left), columns(right));
    let (plan, row) = OuterPlan::join_to(names, left, &[], |outer| {
        let row = if matches!(kind, JoinType::Inner | JoinType::Left) { outer.one_row(right)? } else { None };
        if row.is_none() {
            outer.join(right, kind, on.clone())?;
        }
        Ok(row)
    })?;
    let Some(mut row) = row else { return Ok(plan) };
    for condition in &on {
        let condition = row.evaluate(condition, &of_right)?;
        row.conditions.push(condition);
    }
    let plan = if kind == JoinType::Inner { filter(plan, std::mem::take(&mut row.conditions))? } else { plan };
    let values = row.values.iter().map(|value| row.or_null(value.clone())).collect::<DfResult<_>>()?;
    project(plan, [as_exprs(&of_left), all_named(values, &of_right)].concat())
}

/// Whether a subquery only computes and unnests values of the outer row.
fn reads_no_table(subquery: &LogicalPlan) -> bool {
    match subquery {
        LogicalPlan::EmptyRelation(_) => true,
        LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Unnest(_) => subquery.inputs().into_iter().all(reads_no_table),
        _ => false,
    }
}

/// Runs such a subquery on the outer rows themselves, as if they were its domain. No join back is needed.
fn expand_each_row(names: &UniqueNames, outer: &LogicalPlan, subquery: &LogicalPlan) -> DfResult<LogicalPlan> {
    let all: Vec<Column> = columns(outer);
    let (parameters, arguments, is_read) = (all.clone(), all.clone(), &Cell::new(false));
    let domain = Domain { names, parameters, outer, arguments, is_distinct: false, is_read };
    let (flat, values) = domain.bind(domain.flatten(subquery)?)?;
    project(flat.plan, [all_named(as_exprs(&values), &all), as_exprs(&columns(subquery))].concat())
}
