//! Finds the shuffled joins of two large tables in which few rows match, so that one side filters the other.
//!
//! One job samples the first keys of each partition of the larger side, and a second looks for them in the keys of the
//! smaller. The result depends on the data alone, and chooses between plans with the same answer.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::Int32Type;
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::expressions::{Column, in_list, lit};
use datafusion::physical_expr::{Partitioning, PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_optimizer::key_hash;

use super::broadcast_small_sides::scanned_bytes;
use super::key_sample::{PARTITION_SHARE, with_first_rows};
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;
use crate::planner::stages::balancing::draws_random_values;
use crate::planner::stages::semi_join_reduction::SemiJoinReduction;

const SAMPLED_ROWS: usize = 1_024;

/// A filter pays if it passes at most one of so many rows.
const SELECTIVITY_MIN: usize = 4;

/// The search stops at so many matches. The smaller side then repeats its keys, and the sample tells nothing.
const MATCHES_MAX: usize = 2 * SAMPLED_ROWS;

/// The operators of a side that is cheap to read twice. Its format must have columns.
const SCANNING: [&str; 5] = ["CooperativeExec", "DataSourceExec", "DeltaScanExec", "FilterExec", "ProjectionExec"];

type Plan = Arc<dyn ExecutionPlan>;

/// Returns the joins of a plan for which a sample shows what the estimates do not.
pub(crate) async fn selective_joins(context: &PlanningContext<'_>, plan: &Plan) -> Result<Vec<Plan>, Fallback> {
    let (mut open, mut selective) = (vec![plan], Vec::new());
    while let Some(node) = open.pop() {
        open.extend(node.children());
        if let Some(reduction) = SemiJoinReduction::possible(node).filter(|it| !it.is_expected_to_pay)
            && scanned_bytes(&reduction.target) >= context.planner.config.scan_bytes_target / PARTITION_SHARE
            && has_few_matches(context, &reduction).await?
        {
            selective.push(Arc::clone(node));
        }
    }
    Ok(selective)
}

async fn has_few_matches(context: &PlanningContext<'_>, reduction: &SemiJoinReduction) -> Result<bool, Fallback> {
    let [source, target] = [&reduction.source, &reduction.target].map(|side| key_hashes(context, side));
    let (Some(source), Some(target)) = (source, target) else { return Ok(false) };
    let sample = run(context, with_first_rows(target, SAMPLED_ROWS).map_err(planning_error)?).await?;
    if sample.len() < SAMPLED_ROWS / 8 {
        return Ok(false);
    }
    let matches = run(context, among(source, &sample).map_err(planning_error)?).await?;
    let matched: HashSet<_> = matches.iter().collect();
    let passing = sample.iter().filter(|hash| matched.contains(hash)).count();
    Ok(matches.len() < MATCHES_MAX && passing * SELECTIVITY_MIN <= sample.len())
}

/// Plans the hashes of the keys by which a side is repartitioned, if it only scans.
fn key_hashes(context: &PlanningContext<'_>, side: &Plan) -> Option<Plan> {
    let rows = side.downcast_ref::<RepartitionExec>()?.input();
    let Partitioning::Hash(keys, _) = side.output_partitioning() else { return None };
    if rows.exists(|node| Ok(!SCANNING.contains(&node.name()))).ok()? || draws_random_values(rows) {
        return None;
    }
    let options = Arc::clone(context.state.config_options());
    let hash = Arc::new(ScalarFunctionExpr::try_new(key_hash(), keys.clone(), &rows.schema(), options).ok()?);
    let hashes = ProjectionExec::try_new([(hash as Arc<dyn PhysicalExpr>, "hash".to_owned())], Arc::clone(rows));
    Some(Arc::new(hashes.ok()?))
}

fn among(hashes: Plan, wanted: &[i32]) -> DfResult<Plan> {
    let wanted = wanted.iter().map(|hash| lit(*hash)).collect();
    let is_wanted = in_list(Arc::new(Column::new("hash", 0)), wanted, &false, &hashes.schema())?;
    Ok(Arc::new(LocalLimitExec::new(Arc::new(FilterExec::try_new(is_wanted, hashes)?), MATCHES_MAX)))
}

async fn run(context: &PlanningContext<'_>, hashes: Plan) -> Result<Vec<i32>, Fallback> {
    let job = context.cut_into_job(hashes, true)?.job;
    let (_, batches) = read_frames(context.planning.evaluate(job).await?)?;
    let columns = batches.iter().filter_map(|batch| batch.columns().first()?.as_primitive_opt::<Int32Type>());
    Ok(columns.flatten().flatten().collect())
}
