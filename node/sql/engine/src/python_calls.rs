//! Moves the calls of SQL's Python functions into pipes below the operators that have them.
//!
//! ```text
//! before                         after
//! Projection: f(a + 1) * 2       Projection: result * 2
//!                                  Pipe: result = f(argument)
//!                                    Projection: a, a + 1 AS argument
//! ```
//!
//! Correlated subqueries are joins by now. The optimizer runs later, so it neither copies a call nor moves one.

mod extraction;
mod joins;
mod marker;
mod process;

use std::cell::Cell;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Aggregate, Case, Distinct, Expr, Filter, LogicalPlan, LogicalPlanBuilder, Projection, Values, lit,
};
use shoal_arrow::walk::{Walk, WalkPlan};

use self::extraction::{ADDED_PREFIX, Extraction};
pub(crate) use self::marker::with_markers;
use self::marker::{has_call, misplaced};

/// Replaces all marked calls of a plan. Each node keeps its columns.
pub(crate) fn extract_python_calls(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let names = Cell::new(0);
    let extract = |node: LogicalPlan| {
        if !node.expressions().iter().any(has_call) {
            let is_window = matches!(node, LogicalPlan::Window(_));
            // It passes on the columns of its input, which may have lost the number of a grouping set.
            return if is_window { node.recompute_schema().map(Transformed::yes) } else { Ok(Transformed::no(node)) };
        }
        let schema = Arc::clone(node.schema());
        with_columns_of(&schema, extract_from(node, &names)?).map(Transformed::yes)
    };
    plan.dyn_transform_down_with_subqueries(joins::push_keys).data()?.dyn_transform_up_with_subqueries(extract).data()
}

fn extract_from(node: LogicalPlan, names: &Cell<usize>) -> DfResult<LogicalPlan> {
    match node {
        LogicalPlan::Filter(it) => filter(Arc::unwrap_or_clone(it.input), split_conjunction_owned(it.predicate), names),
        LogicalPlan::Join(join) => joins::extract_from(join, names),
        LogicalPlan::Values(values) => extract_from(as_projection(values)?, names),
        LogicalPlan::Projection(projection) => {
            let mut extraction = Extraction::over(Arc::unwrap_or_clone(projection.input), names);
            let exprs = projection.expr.into_iter().map(|it| extraction.rewrite(it, None)).collect::<DfResult<_>>()?;
            project(extraction.finish()?, exprs)
        }
        LogicalPlan::Aggregate(_)
        | LogicalPlan::Window(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Distinct(Distinct::On(_)) => {
            let mut extraction = Extraction::over(node.inputs()[0].clone(), names);
            let mut exprs = Vec::new();
            for expr in node.expressions() {
                exprs.push(extraction.rewrite(expr, None)?);
            }
            // A node derives its schema from new expressions, so it needs their input first.
            let (input, mut exprs) = (extraction.finish()?, exprs.into_iter());
            let node = node.map_children(|_| Ok(Transformed::yes(input.clone()))).data()?;
            node.dyn_map_expressions(|old| Ok(Transformed::yes(exprs.next().unwrap_or(old)))).data()?.recompute_schema()
        }
        _ => Err(misplaced("in this place")),
    }
}

/// Filters by the terms without calls, and then by each other one. So a function gets only the rows that are left.
fn filter(mut plan: LogicalPlan, terms: Vec<Expr>, names: &Cell<usize>) -> DfResult<LogicalPlan> {
    let (calling, plain): (Vec<_>, Vec<_>) = terms.into_iter().partition(has_call);
    for term in conjunction(plain).into_iter().chain(calling) {
        let mut extraction = Extraction::over(plan, names);
        let term = extraction.rewrite(term, None)?;
        plan = LogicalPlan::Filter(Filter::try_new(term, Arc::new(extraction.finish()?))?);
    }
    Ok(plan)
}

/// Numbers the rows of VALUES, and computes the cells with calls above them: `CASE number WHEN 2 THEN f(1) …`.
fn as_projection(Values { schema, mut values }: Values) -> DfResult<LogicalPlan> {
    let mut branches = vec![Vec::new(); schema.fields().len()];
    for (number, row) in (0_u64..).zip(&mut values) {
        for (at, cell) in row.iter_mut().enumerate().filter(|(_, cell)| has_call(cell)) {
            let null = lit(ScalarValue::try_from(schema.field(at).data_type())?);
            branches[at].push((Box::new(lit(number)), Box::new(std::mem::replace(cell, null))));
        }
        row.push(lit(number));
    }
    let rows = LogicalPlanBuilder::values(values)?.build()?;
    let mut columns = rows.schema().columns();
    let number = columns.pop().map(|column| Box::new(Expr::Column(column)));
    let exprs = columns.into_iter().map(Expr::Column).zip(branches).map(|(column, branches)| {
        if branches.is_empty() { column } else { Expr::Case(Case::new(number.clone(), branches, Some(column.into()))) }
    });
    project(rows, exprs.collect())
}

/// Drops the added columns that a node passes on, and gives the others their former names.
fn with_columns_of(former: &DFSchema, plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let (mut columns, former) = (columns_of(plan.schema()), columns_of(former));
    if columns.len() > former.len() {
        columns.retain(|column| !column.name.starts_with(ADDED_PREFIX) || former.contains(column));
    }
    let exprs = columns.into_iter().zip(former).map(|(now, former)| match now == former {
        true => Expr::Column(now),
        false => Expr::Column(now).alias_qualified(former.relation, former.name),
    });
    project(plan, exprs.collect())
}

/// Leaves out the number of a grouping set, which DataFusion removes when it resolves `grouping()`.
fn columns_of(schema: &DFSchema) -> Vec<Column> {
    schema.columns().into_iter().filter(|column| column.name != Aggregate::INTERNAL_GROUPING_ID).collect()
}

fn project(input: LogicalPlan, exprs: Vec<Expr>) -> DfResult<LogicalPlan> {
    Projection::try_new(exprs, Arc::new(input)).map(LogicalPlan::Projection)
}
