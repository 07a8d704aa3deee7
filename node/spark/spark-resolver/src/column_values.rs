//! Finds the values that become columns: those of `pivot`, `crosstab` and `transpose`.
//!
//! The service runs [`values_query`] and gives its answer to [`fill_values`], until no values are missing.

use std::sync::Arc;

use arrow::array::RecordBatch;
use shoal_arrow::error::planning_error;
use shoal_spark_functions::literal_at;
use shoal_spark_plan::{
    Expression, Grouping, Literal, Pivot, Plan, Query, Relation, RelationId, RelationKind, SortOrder, Statistic,
    spark_error, with_stack,
};
use shoal_types::{Error, Result};

use crate::relations::crosstab_label;

/// The defaults of `spark.sql.pivotMaxValues` and `spark.sql.transposeMaxValues`.
const PIVOT_VALUES_MAX: usize = 10_000;
const TRANSPOSED_ROWS_MAX: usize = 500;

const VALUE: &str = "value";

/// Returns the query for the first values that `query` lacks, if it lacks any. Its root has their DataFrame's id.
pub fn values_query(query: &Query) -> Result<Option<Query>> {
    query.plan.all_relations()?;
    let Some((plan, lacking)) = first_lacking(&query.plan) else { return Ok(None) };
    let mut plan = plan.clone();
    let input = add_values(&mut plan, &lacking.kind)?;
    let root = plan.add_with_plan_id(RelationKind::Same { input }, lacking.plan_id)?;
    let title = format!("the columns of {}", query.title);
    Ok(Some(Query { plan, root, settings: query.settings.clone(), write: None, title }))
}

/// Puts the answer of [`values_query`] into `query`.
///
/// # Errors
/// [`Error::Invalid`] if there are more than 10,000 values, or more than 500 for `transpose`.
pub fn fill_values(query: &mut Query, answer: &[RecordBatch]) -> Result<()> {
    let columns = answer.iter().filter_map(|batch| batch.columns().first());
    let values = columns.flat_map(|column| (0..column.len()).map(|row| literal_at(column, row)));
    fill(&mut query.plan, values.collect::<Result<_, _>>().map_err(planning_error)?)
}

fn lacks_values(kind: &RelationKind) -> bool {
    match kind {
        RelationKind::Aggregate(aggregate) => matches!(aggregate.grouping, Grouping::Pivot(Pivot { values: None, .. })),
        RelationKind::Statistic { statistic: Statistic::Crosstab { values, .. }, .. }
        | RelationKind::Transpose { values, .. } => values.is_none(),
        _ => false,
    }
}

/// Inputs come first in a plan, so those of the result lack nothing.
fn first_lacking(plan: &Plan) -> Option<(&Plan, &Relation)> {
    plan.relations().find_map(|(_, relation)| match &relation.kind {
        RelationKind::View { plan, .. } => with_stack(|| first_lacking(plan)),
        kind => lacks_values(kind).then_some((plan, relation)),
    })
}

fn add_values(plan: &mut Plan, lacking: &RelationKind) -> Result<RelationId> {
    match lacking {
        RelationKind::Aggregate(aggregate) if let Grouping::Pivot(pivot) = &aggregate.grouping => {
            add_distinct_values(plan, aggregate.input, pivot.column.clone())
        }
        RelationKind::Statistic { input, statistic: Statistic::Crosstab { columns, .. } } => {
            add_distinct_values(plan, *input, crosstab_label(columns)?)
        }
        RelationKind::Transpose { input, index, .. } => {
            // Without values, it resolves to the names of its columns.
            let input = plan.add(RelationKind::Transpose { input: *input, index: index.clone(), values: None })?;
            plan.add(RelationKind::Limit { input, rows: TRANSPOSED_ROWS_MAX as u64 + 1 })
        }
        _ => Err(Error::bug("a relation lacks no values")),
    }
}

fn add_distinct_values(plan: &mut Plan, input: RelationId, of: Expression) -> Result<RelationId> {
    let input = plan.add(RelationKind::Project { input, expressions: vec![of.alias(VALUE)] })?;
    let input = plan.add(RelationKind::Deduplicate { input, columns: None })?;
    let order = vec![SortOrder { child: Expression::column(VALUE), is_ascending: true, nulls_first: true }];
    let input = plan.add(RelationKind::Sort { input, order, is_global: true })?;
    plan.add(RelationKind::Limit { input, rows: PIVOT_VALUES_MAX as u64 + 1 })
}

fn fill(plan: &mut Plan, found: Vec<Literal>) -> Result<()> {
    let is_next = |kind: &&mut RelationKind| match kind {
        RelationKind::View { plan, .. } => first_lacking(plan).is_some(),
        other => lacks_values(other),
    };
    match plan.relations_mut().map(|(_, relation)| &mut relation.kind).find(is_next) {
        Some(RelationKind::View { plan, .. }) => return with_stack(|| fill(Arc::make_mut(plan), found)),
        Some(RelationKind::Transpose { .. }) if found.len() > TRANSPOSED_ROWS_MAX => {
            let what = format!("Only {TRANSPOSED_ROWS_MAX} rows can be transposed. Filter or aggregate them first.");
            return Err(spark_error("TRANSPOSE_EXCEED_ROW_LIMIT", what));
        }
        _ if found.len() > PIVOT_VALUES_MAX => {
            let what =
                format!("The pivot column has more than {PIVOT_VALUES_MAX} distinct values. List those you want.");
            return Err(spark_error("_LEGACY_ERROR_TEMP_1324", what));
        }
        Some(RelationKind::Aggregate(aggregate)) => {
            if let Grouping::Pivot(pivot) = &mut aggregate.grouping {
                pivot.values = Some(found.into_iter().map(Expression::from).collect());
            }
        }
        Some(
            RelationKind::Statistic { statistic: Statistic::Crosstab { values, .. }, .. }
            | RelationKind::Transpose { values, .. },
        ) => *values = Some(found),
        _ => return Err(Error::bug("a query lacks no values")),
    }
    Ok(())
}
