//! Chooses ranges of about equal size from a sample of all rows.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::{cast, concat_batches};
use arrow::datatypes::Schema;
use arrow::row::{RowConverter, SortField};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue, SplitPoint};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::lit;
use datafusion::physical_expr::expressions::col;
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_optimizer::volatile::row_position;

use super::physical_rules::finish_physical_plan;
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

const SAMPLED_ROWS_OF_RANGE: usize = 300;
const SAMPLED_ROWS_MAX: usize = 20_000;

/// Multiples of the prime's golden section are spread evenly below it.
const PRIME: i64 = (1 << 31) - 1;
const GOLDEN_SECTION: i64 = 1_327_217_885;

/// Runs `input`, and returns the first key of each range after the first. Few distinct keys make fewer ranges.
pub(super) async fn sample_split_points(
    context: &PlanningContext<'_>,
    input: Arc<dyn ExecutionPlan>,
    keys: &LexOrdering,
    ranges: usize,
) -> Result<Vec<SplitPoint>, Fallback> {
    let (schema, rows) = (input.schema(), (ranges * SAMPLED_ROWS_OF_RANGE).min(SAMPLED_ROWS_MAX));
    let sample = sample_of(input, keys, rows, &context.state).and_then(finish_physical_plan).map_err(planning_error)?;
    let (columns, batches) = read_frames(context.planning.evaluate(context.cut_into_job(sample, true)?.job).await?)?;
    let sampled = concat_batches(&columns, &batches).map_err(|error| planning_error(error.into()))?;
    Ok(split_points(&sampled, keys, &schema, ranges).map_err(planning_error)?)
}

/// Returns the keys of the rows whose positions have the least hashes.
fn sample_of(
    input: Arc<dyn ExecutionPlan>,
    keys: &LexOrdering,
    rows: usize,
    state: &SessionState,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    let hash = row_position() % lit(PRIME) * lit(GOLDEN_SECTION) % lit(PRIME);
    let hash = ProjectionExpr::new(state.create_physical_expr(hash, &DFSchema::empty())?, "hash");
    let keys = keys.iter().enumerate().map(|(at, key)| ProjectionExpr::new(Arc::clone(&key.expr), at.to_string()));
    let hashed = Arc::new(ProjectionExec::try_new(keys.chain([hash]), input)?);
    let order = LexOrdering::from([PhysicalSortExpr::new_default(col("hash", &hashed.schema())?)]);
    let least = SortExec::new(order.clone(), hashed).with_preserve_partitioning(true).with_fetch(Some(rows));
    Ok(Arc::new(SortPreservingMergeExec::new(order, Arc::new(least)).with_fetch(Some(rows))))
}

/// A range ends with the key at which it has its share, as in Spark.
fn split_points(
    sampled: &RecordBatch,
    keys: &LexOrdering,
    schema: &Schema,
    ranges: usize,
) -> DfResult<Vec<SplitPoint>> {
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for (key, column) in keys.iter().zip(sampled.columns()) {
        let data_type = key.expr.data_type(schema)?;
        columns.push(cast(column, &data_type)?);
        fields.push(SortField::new_with_options(data_type, key.options));
    }
    let keys = RowConverter::new(fields)?.convert_columns(&columns)?;
    let mut order: Vec<usize> = (0..sampled.num_rows()).collect();
    order.sort_by_key(|row| keys.row(*row));
    let mut points = Vec::new();
    for (before, pair) in (1..).zip(order.windows(2)) {
        if before * ranges >= (points.len() + 1) * order.len() && keys.row(pair[0]) != keys.row(pair[1]) {
            let values = columns.iter().map(|column| ScalarValue::try_from_array(column, pair[1]));
            points.push(SplitPoint::new(values.collect::<DfResult<_>>()?));
        }
    }
    Ok(points)
}
