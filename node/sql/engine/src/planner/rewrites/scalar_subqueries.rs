//! Runs each uncorrelated scalar subquery as its own job, and substitutes its value.
//!
//! ```text
//! before                                 after
//! Filter: x > (SELECT avg(x) FROM t)     Filter: x > 12.5
//!   TableScan: t                           TableScan: t
//! ```

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::expr::Expr;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, Subquery};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_optimizer::several_rows_error;
use shoal_types::{Error, Result};

use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

/// A query with more scalar subqueries than this runs in one task.
const SUBQUERIES_MAX: usize = 64;

/// At most this many scalar subqueries of one query run at once.
const SUBQUERIES_AT_ONCE: usize = 4;

/// Replaces a plan's uncorrelated scalar subqueries with their values.
pub(crate) async fn evaluate_scalar_subqueries(
    context: &PlanningContext<'_>,
    plan: LogicalPlan,
) -> Result<LogicalPlan, Fallback> {
    let mut found = Vec::new();
    collect(&plan, &mut found).map_err(planning_error)?;
    if found.is_empty() {
        return Ok(plan);
    }
    // A job of its own could not read the rows that such a node keeps.
    let keeps_rows =
        |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::MaterializedCte(_) | LogicalPlan::RecursiveQuery(_)));
    if plan.exists(keeps_rows).map_err(planning_error)? {
        return Err(Fallback::SingleTask("it keeps rows to read them again".into()));
    }
    if found.len() > SUBQUERIES_MAX {
        return Err(Fallback::SingleTask(format!("it has more than {SUBQUERIES_MAX} scalar subqueries")));
    }
    let mut distinct: Vec<Subquery> = Vec::with_capacity(found.len());
    for subquery in found {
        if !distinct.contains(&subquery) {
            distinct.push(subquery);
        }
    }
    let values = stream::iter(distinct).map(async |subquery| {
        let value = value_of(context, &subquery).await?;
        Ok::<_, Fallback>((subquery, value))
    });
    let values: Vec<(Subquery, ScalarValue)> = values.buffered(SUBQUERIES_AT_ONCE).try_collect().await?;
    Ok(substitute_values(plan, &values).map_err(planning_error)?)
}

/// Collects the outermost uncorrelated scalar subqueries. Nested ones are evaluated when their parent is planned.
fn collect(plan: &LogicalPlan, found: &mut Vec<Subquery>) -> DfResult<()> {
    plan.apply(|node| {
        node.dyn_apply_expressions(|expr| {
            expr.apply(|expr| match expr {
                Expr::ScalarSubquery(subquery) if is_uncorrelated(subquery) => {
                    found.push(subquery.clone());
                    Ok(TreeNodeRecursion::Jump)
                }
                Expr::ScalarSubquery(subquery) => {
                    collect(&subquery.subquery, found)?;
                    Ok(TreeNodeRecursion::Continue)
                }
                Expr::InSubquery(within) => {
                    collect(&within.subquery.subquery, found)?;
                    Ok(TreeNodeRecursion::Continue)
                }
                Expr::Exists(exists) => {
                    collect(&exists.subquery.subquery, found)?;
                    Ok(TreeNodeRecursion::Continue)
                }
                _ => Ok(TreeNodeRecursion::Continue),
            })
        })
    })?;
    Ok(())
}

fn is_uncorrelated(subquery: &Subquery) -> bool {
    subquery.outer_ref_columns.is_empty() && subquery.subquery.all_out_ref_exprs().is_empty()
}

async fn value_of(context: &PlanningContext<'_>, subquery: &Subquery) -> Result<ScalarValue, Fallback> {
    // A second row is read only to report it as an error.
    let plan = LogicalPlanBuilder::from(LogicalPlan::clone(&subquery.subquery))
        .limit(0, Some(2))
        .and_then(LogicalPlanBuilder::build)
        .map_err(planning_error)?;
    evaluate_value(context, plan).await
}

/// Runs a plan of one column and at most one row as a job. The value is NULL if there is no row.
pub(super) async fn evaluate_value(context: &PlanningContext<'_>, plan: LogicalPlan) -> Result<ScalarValue, Fallback> {
    let wanted = match &plan.schema().fields()[..] {
        [one] => one.data_type().clone(),
        several => {
            let what = format!("a subquery used as a value has {} columns", several.len());
            return Err(Error::invalid(what, "select one column in it").into());
        }
    };
    let planned = context.job(plan).await?;
    let frames = context.planning.evaluate(planned.job).await?;
    let (_, batches) = read_frames(frames)?;
    let mut rows = batches.iter().filter(|batch| batch.num_rows() > 0);
    let value = match (rows.next(), rows.next()) {
        (None, _) => ScalarValue::try_from(&wanted),
        (Some(batch), None) if batch.num_rows() == 1 => {
            ScalarValue::try_from_array(batch.column(0), 0).and_then(|value| value.cast_to(&wanted))
        }
        _ => {
            return Err(several_rows_error().into());
        }
    };
    Ok(value.map_err(planning_error)?)
}

fn substitute_values(plan: LogicalPlan, values: &[(Subquery, ScalarValue)]) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| {
        let names = NamePreserver::new(&node);
        node.dyn_map_expressions(|expr| {
            let name = names.save(&expr);
            let replaced = expr.transform_down(|expr| match &expr {
                Expr::ScalarSubquery(subquery) => match values.iter().find(|(known, _)| known == subquery) {
                    Some((_, value)) => Ok(Transformed::yes(Expr::Literal(value.clone(), None))),
                    None => Ok(Transformed::no(expr)),
                },
                _ => Ok(Transformed::no(expr)),
            })?;
            Ok(replaced.update_data(|expr| name.restore(expr)))
        })?
        .map_data(LogicalPlan::recompute_schema)
    })
    .data()
}
