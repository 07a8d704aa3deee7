//! Divides the rows of a query among tasks of about `rows_per_task`, in their order.
//!
//! A job of its own counts the rows of each partition first. A wrong count makes tasks uneven, and loses no row.
//!
//! ```text
//! before      after
//! scan        RepartitionExec: Range(position of the portion)
//!               PortionExec
//!                 scan
//! ```

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::UInt64Type;
use datafusion::common::{Result as DfResult, SplitPoint};
use datafusion::physical_expr::expressions::col;
use datafusion::physical_expr::{Partitioning, PhysicalSortExpr, RangePartitioning};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_exec::programs::{PORTION_COLUMN, ProgramWork, portion_position};

use super::splits::TASKS_MAX;
use crate::planner::Sink;
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;
use crate::planner::program_chain::ProgramChain;

type Plan = Arc<dyn ExecutionPlan>;

/// Returns the plan with a partition for each task, if its rows go to a program whose job asks for that.
pub(in crate::planner) async fn divide_rows(
    context: &PlanningContext<'_>,
    plan: Plan,
    sink: &Sink,
) -> Result<Plan, Fallback> {
    let terms = context.planning.terms();
    let (Sink::Programs(_), Some(rows)) = (sink, terms.rows_per_task) else { return Ok(plan) };
    let counting = ProgramChain(vec![ProgramWork::CountRows]).over(Arc::clone(&plan));
    let (_, batches) = read_frames(context.planning.evaluate(context.cut_into_job(counting, true)?.job).await?)?;
    let columns = batches.iter().filter_map(|batch| batch.columns().first()?.as_primitive_opt::<UInt64Type>());
    let counts: Vec<u64> = columns.flat_map(|counts| counts.values().iter().copied()).collect();
    let starts = task_starts(&counts, rows);
    // Partitions that are nearly right are not worth a shuffle.
    if counts.iter().all(|count| *count <= rows) && counts.len() < 2 * (starts.len() + 1) {
        return Ok(plan);
    }
    let numbering = ProgramWork::NumberPortions { rows: if terms.reuse.is_some() { rows } else { 1 } };
    Ok(shuffle(ProgramChain(vec![numbering]).over(plan), starts).map_err(planning_error)?)
}

/// The position at which each task but the first begins.
pub fn task_starts(counts: &[u64], rows: u64) -> Vec<i64> {
    let rows = rows.max(counts.iter().sum::<u64>().div_ceil(TASKS_MAX as u64)).max(1);
    let (mut starts, mut next) = (Vec::new(), rows);
    for (partition, count) in counts.iter().enumerate() {
        while next < *count {
            starts.push(portion_position(partition, next));
            next += rows;
        }
        next -= count;
    }
    starts
}

fn shuffle(plan: Plan, starts: Vec<i64>) -> DfResult<Plan> {
    if starts.is_empty() {
        return Ok(Arc::new(CoalescePartitionsExec::new(plan)));
    }
    let key = PhysicalSortExpr::new_default(col(PORTION_COLUMN, &plan.schema())?);
    let points = starts.into_iter().map(|start| SplitPoint::new(vec![start.into()])).collect();
    let ranges = Partitioning::Range(RangePartitioning::try_new([key].into(), points)?);
    Ok(Arc::new(RepartitionExec::try_new(plan, ranges)?))
}
