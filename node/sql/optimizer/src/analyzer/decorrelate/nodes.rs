//! Builds plan nodes and unique column names.
//!
//! `LogicalPlanBuilder` looks names up again, and may find another table's column. These functions take them as given.

use std::cell::Cell;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, JoinConstraint, JoinType, NullEquality, Result as DfResult};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, Filter, Join, LogicalPlan, LogicalPlanBuilder, Operator, Projection, SubqueryAlias, Union, Values,
    binary_expr, cast, lit,
};
use shoal_arrow::walk::Walk;

/// Gives out names that occur once in a query.
#[derive(Default)]
pub(super) struct UniqueNames(Cell<usize>);

impl UniqueNames {
    pub(super) fn column(&self, stem: &str) -> Column {
        self.0.set(self.0.get() + 1);
        Column::new_unqualified(format!("__{stem}_{}", self.0.get()))
    }

    pub(super) fn columns(&self, stem: &str, count: usize) -> Vec<Column> {
        (0..count).map(|_| self.column(stem)).collect()
    }

    /// Renames a plan and all its columns, so that it can be joined with any other.
    pub(super) fn hide(&self, plan: LogicalPlan) -> DfResult<LogicalPlan> {
        let shown = columns(&plan);
        let mut items = all_named(as_exprs(&shown), &self.columns("value", shown.len()));
        if items.is_empty() {
            items.push(named(lit(true), &self.column("value")));
        }
        self.alias(project(plan, items)?)
    }

    pub(super) fn alias(&self, plan: LogicalPlan) -> DfResult<LogicalPlan> {
        SubqueryAlias::try_new(Arc::new(plan), self.column("subquery").name).map(LogicalPlan::SubqueryAlias)
    }
}

/// Returns a plan's columns, but not the id of grouping sets: DataFusion drops that when it resolves `grouping()`.
pub(super) fn columns(plan: &LogicalPlan) -> Vec<Column> {
    let mut columns = plan.schema().columns();
    columns.retain(|column| column.name != Aggregate::INTERNAL_GROUPING_ID);
    columns
}

/// Returns the columns of enclosing queries that a plan refers to.
pub(super) fn outer_references(plan: &LogicalPlan) -> Vec<Column> {
    let mut found = Vec::new();
    for reference in plan.all_out_ref_exprs() {
        if let Expr::OuterReferenceColumn(_, column) = reference
            && !found.contains(&column)
        {
            found.push(column);
        }
    }
    found
}

pub(super) fn as_exprs(columns: &[Column]) -> Vec<Expr> {
    columns.iter().cloned().map(Expr::Column).collect()
}

pub(super) fn named(expr: Expr, name: &Column) -> Expr {
    match expr.unalias() {
        Expr::Column(column) if column == *name => Expr::Column(column),
        expr => expr.alias_qualified(name.relation.clone(), &name.name),
    }
}

pub(super) fn all_named(exprs: Vec<Expr>, names: &[Column]) -> Vec<Expr> {
    exprs.into_iter().zip(names).map(|(expr, name)| named(expr, name)).collect()
}

/// Changes an expression without changing the names of the columns that it makes.
pub(super) fn keep_name(expr: Expr, change: &mut dyn FnMut(Expr) -> DfResult<Expr>) -> DfResult<Expr> {
    if matches!(expr, Expr::GroupingSet(_)) {
        return expr.map_children(|expr| keep_name(expr, change).map(Transformed::yes)).data();
    }
    let name = NamePreserver::new_for_projection().save(&expr);
    Ok(name.restore(change(expr)?))
}

/// Replaces each column of `from` with the expression at its position in `to`.
pub(super) fn replace_columns(expr: Expr, from: &[Column], to: &[Expr]) -> DfResult<Expr> {
    expr.transform_up(|expr| {
        let at = expr.try_as_col().and_then(|column| from.iter().position(|known| known == column));
        Ok(at.and_then(|at| to.get(at)).map_or(Transformed::no(expr), |new| Transformed::yes(new.clone())))
    })
    .data()
}

pub(super) fn not_distinct(left: &[Column], right: &[Column]) -> Vec<Expr> {
    let pairs = as_exprs(left).into_iter().zip(as_exprs(right));
    pairs.map(|(left, right)| binary_expr(left, Operator::IsNotDistinctFrom, right)).collect()
}

pub(super) fn project(input: LogicalPlan, items: Vec<Expr>) -> DfResult<LogicalPlan> {
    Projection::try_new(items, Arc::new(input)).map(LogicalPlan::Projection)
}

/// Keeps only these columns.
pub(super) fn select(input: LogicalPlan, shown: &[Column]) -> DfResult<LogicalPlan> {
    if columns(&input) == shown { Ok(input) } else { project(input, as_exprs(shown)) }
}

/// Adds columns.
pub(super) fn extend(input: LogicalPlan, more: Vec<Expr>) -> DfResult<LogicalPlan> {
    if more.is_empty() {
        return Ok(input);
    }
    let items = [as_exprs(&columns(&input)), more].concat();
    project(input, items)
}

pub(super) fn filter(input: LogicalPlan, conditions: Vec<Expr>) -> DfResult<LogicalPlan> {
    match conjunction(conditions) {
        Some(predicate) => Filter::try_new(predicate, Arc::new(input)).map(LogicalPlan::Filter),
        None => Ok(input),
    }
}

pub(super) fn aggregate(input: LogicalPlan, keys: Vec<Expr>, aggregates: Vec<Expr>) -> DfResult<LogicalPlan> {
    Aggregate::try_new(Arc::new(input), keys, aggregates).map(LogicalPlan::Aggregate)
}

pub(super) fn join(left: LogicalPlan, right: LogicalPlan, kind: JoinType, on: Vec<Expr>) -> DfResult<LogicalPlan> {
    let on = conjunction(on).or_else(|| (kind != JoinType::Inner).then(|| lit(true)));
    let on = on.map(|on| on.unalias_nested().data);
    let (left, right, nulls) = (Arc::new(left), Arc::new(right), NullEquality::NullEqualsNothing);
    Join::try_new(left, right, Vec::new(), on, kind, JoinConstraint::On, nulls, false).map(LogicalPlan::Join)
}

/// Unites plans by position, and gives the columns these names.
pub(super) fn union(mut inputs: Vec<LogicalPlan>, names: &[Column]) -> DfResult<LogicalPlan> {
    let all = match inputs.len() {
        1 => inputs.remove(0),
        _ => LogicalPlan::Union(Union::try_new_with_loose_types(inputs.into_iter().map(Arc::new).collect())?),
    };
    let items = all_named(as_exprs(&columns(&all)), names);
    project(all, items)
}

/// Writes `VALUES` as a union of one `SELECT` for each row, which passes through `finish`.
pub(super) fn values_as_union(
    values: &Values,
    finish: impl Fn(LogicalPlan) -> DfResult<LogicalPlan>,
) -> DfResult<LogicalPlan> {
    let names = values.schema.columns();
    let rows = values.values.iter().map(|row| {
        let cells = row.iter().zip(values.schema.fields());
        let cells = cells.map(|(cell, field)| cast(cell.clone(), field.data_type().clone())).collect();
        finish(project(LogicalPlanBuilder::empty(true).build()?, all_named(cells, &names))?)
    });
    union(rows.collect::<DfResult<_>>()?, &names)
}
