//! Turns a join with the elements of a row's own list into one unnest, without any join.
//!
//! ```text
//! before                               after
//! Cross Join                           Unnest: tags
//!   TableScan: t                         Projection: t.*, t.tags AS tags
//!   Subquery                               TableScan: t
//!     Unnest: tags
//!       Projection: outer(t.tags)
//!         one row
//! ```

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, JoinType, Result as DfResult, internal_err};
use datafusion::logical_expr::builder::unnest_with_options;
use datafusion::logical_expr::{Expr, Filter, Join, LogicalPlan, Projection};
use shoal_arrow::walk::{Walk, WalkPlan};

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| match node {
        LogicalPlan::Join(join)
            if join.join_type == JoinType::Inner && join.on.is_empty() && is_lateral_unnest(&join.right) =>
        {
            unnest_left_side(join).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    })
    .data()
}

/// Whether a plan is a lateral subquery without FROM that unnests.
fn is_lateral_unnest(mut plan: &LogicalPlan) -> bool {
    let (mut is_lateral, mut unnests) = (false, false);
    loop {
        plan = match plan {
            LogicalPlan::EmptyRelation(rows) => return rows.produce_one_row && is_lateral && unnests,
            LogicalPlan::SubqueryAlias(alias) if !unnests => &alias.input,
            LogicalPlan::Subquery(subquery) => {
                is_lateral = true;
                &subquery.subquery
            }
            LogicalPlan::Unnest(unnest) if is_lateral => {
                unnests = true;
                &unnest.input
            }
            LogicalPlan::Projection(projection) if !projection.expr.iter().any(has_correlated_subquery) => {
                &projection.input
            }
            _ => return false,
        };
    }
}

fn has_correlated_subquery(expr: &Expr) -> bool {
    let is_correlated = |part: &Expr| match part {
        Expr::ScalarSubquery(subquery) => !subquery.outer_ref_columns.is_empty(),
        Expr::Exists(_) | Expr::InSubquery(_) | Expr::SetComparison(_) => true,
        _ => false,
    };
    expr.exists(|part| Ok(is_correlated(part))).unwrap_or(true)
}

fn unnest_left_side(join: Join) -> DfResult<LogicalPlan> {
    let Join { left, right, filter, schema, .. } = join;
    // The columns of the left side pass through the subquery under names that it cannot have.
    let renamed = left
        .schema()
        .columns()
        .into_iter()
        .enumerate()
        .map(|(at, column)| Expr::Column(column).alias(passing(at).name));
    let rows = LogicalPlan::Projection(Projection::try_new(renamed.collect(), Arc::clone(&left))?);
    let unnested = graft(&right, rows, left.schema())?;
    let restored = unnested.schema().columns().into_iter().zip(schema.columns());
    let restored = restored.map(|(column, name)| Expr::Column(column).alias_qualified(name.relation, name.name));
    let joined = LogicalPlan::Projection(Projection::try_new(restored.collect(), Arc::new(unnested))?);
    match filter {
        Some(condition) => Filter::try_new(condition, Arc::new(joined)).map(LogicalPlan::Filter),
        None => Ok(joined),
    }
}

fn passing(at: usize) -> Column {
    Column::new_unqualified(format!("__left_{at}"))
}

/// Rebuilds a subquery over `rows` instead of its one empty row. The columns of `rows` come first in the result.
fn graft(subquery: &LogicalPlan, rows: LogicalPlan, left: &DFSchema) -> DfResult<LogicalPlan> {
    match subquery {
        LogicalPlan::EmptyRelation(_) => Ok(rows),
        LogicalPlan::SubqueryAlias(alias) => graft(&alias.input, rows, left),
        LogicalPlan::Subquery(lateral) => graft(&lateral.subquery, rows, left),
        LogicalPlan::Unnest(unnest) => {
            unnest_with_options(graft(&unnest.input, rows, left)?, unnest.exec_columns.clone(), unnest.options.clone())
        }
        LogicalPlan::Projection(projection) => {
            let mut exprs: Vec<Expr> = (0..left.fields().len()).map(|at| Expr::Column(passing(at))).collect();
            for (expr, field) in projection.expr.iter().zip(projection.schema.fields()) {
                let expr = expr.clone().unalias().transform_up(|part| {
                    Ok(match &part {
                        Expr::OuterReferenceColumn(_, column) => match left.maybe_index_of_column(column) {
                            Some(at) => Transformed::yes(Expr::Column(passing(at))),
                            None => Transformed::no(part),
                        },
                        // The aliases of tables are gone.
                        Expr::Column(column) => Transformed::yes(Expr::Column(Column::new_unqualified(&column.name))),
                        _ => Transformed::no(part),
                    })
                });
                exprs.push(expr.data()?.alias(field.name()));
            }
            Projection::try_new(exprs, Arc::new(graft(&projection.input, rows, left)?)).map(LogicalPlan::Projection)
        }
        other => internal_err!("a lateral unnest has {}", other.display()),
    }
}
