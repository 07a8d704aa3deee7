//! Samples the keys of a large table by a job, to tell how often they repeat.
//!
//! The sample is the first rows of each partition. It only chooses among plans that give the same answer.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::Int32Type;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::limit::LocalLimitExec;
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_optimizer::key_hash;
use shoal_tables::table::MeshTable;

use super::broadcast_small_sides::scanned_bytes;
use super::plan_shapes::scanned_table;
use crate::operators::partition_counts::partitions;
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

/// A sample has at most this many rows, and at most this share of the table.
const ROWS_MAX: usize = 1 << 16;
const TABLE_SHARE: usize = 8;

/// A table is sampled if it has a row for so many bytes of a scan's partition, and at least so many rows.
const PARTITION_BYTES_PER_ROW: u64 = 64;
const TABLE_ROWS_MIN: usize = 40_000;

/// The files that a query reads of it must fill this share of a partition.
pub(super) const PARTITION_SHARE: u64 = 4;

/// A sample is divided into this many runs of adjacent rows.
const RUNS: usize = 64;

/// The hashes of the sampled keys, in the order of their rows.
pub(super) struct KeySample {
    hashes: Vec<i32>,
    table_rows: usize,
}

impl KeySample {
    /// Returns the number of rows in the table that a plan scans, if that is large enough to be sampled.
    pub(super) fn table_rows(context: &PlanningContext<'_>, rows: &LogicalPlan) -> Option<usize> {
        let rows_min = (context.planner.config.scan_bytes_target / PARTITION_BYTES_PER_ROW) as usize;
        let table_rows = scanned_table(rows)?.downcast_ref::<MeshTable>()?.near_columnar_rows()?;
        (table_rows >= rows_min.max(TABLE_ROWS_MIN)).then_some(table_rows)
    }

    /// Runs the job. Returns `None` if the table is small, or the plan's filters drop more than half of its rows.
    pub(super) async fn take(
        context: &PlanningContext<'_>,
        rows: &LogicalPlan,
        keys: &[Expr],
    ) -> Result<Option<Self>, Fallback> {
        let Some(table_rows) = Self::table_rows(context, rows) else { return Ok(None) };
        let hashes = LogicalPlanBuilder::from(rows.clone()).project([key_hash().call(keys.to_vec())]);
        let plan = context.physical_plan(hashes.and_then(LogicalPlanBuilder::build).map_err(planning_error)?).await?;
        if scanned_bytes(&plan) < context.planner.config.scan_bytes_target / PARTITION_SHARE {
            return Ok(None);
        }
        let wanted = ROWS_MAX.min(table_rows / TABLE_SHARE);
        let plan = with_first_rows(plan, wanted).map_err(planning_error)?;
        let job = match context.cut_into_job(plan, true) {
            Err(Fallback::SingleTask(_)) => return Ok(None),
            planned => planned?.job,
        };
        let (_, batches) = read_frames(context.planning.evaluate(job).await?)?;
        let columns = batches.iter().filter_map(|batch| batch.columns().first()?.as_primitive_opt::<Int32Type>());
        let hashes: Vec<i32> = columns.flatten().flatten().collect();
        Ok((hashes.len() * 2 >= wanted).then_some(Self { hashes, table_rows }))
    }

    /// Returns the number of distinct keys over the number of rows.
    pub(super) fn distinct_share(&self) -> f64 {
        count_distinct(self.hashes.iter()) as f64 / self.hashes.len() as f64
    }

    /// Estimates the distinct keys of the table, from how they grow when the sample is doubled. The growth slows down
    /// with more rows, so this tends to be too high.
    pub(super) fn estimate_distinct_keys(&self) -> f64 {
        let all = count_distinct(self.hashes.iter()) as f64;
        let half = count_distinct(self.runs().step_by(2).flatten()) as f64;
        let doublings = (self.table_rows as f64 / self.hashes.len() as f64).log2();
        (all * (all / half).powf(doublings)).min(self.table_rows as f64)
    }

    /// Counts the keys that occur in at least so many runs. Keys that repeat only in adjacent rows do not.
    pub(super) fn count_frequent_keys(&self, runs_min: usize) -> usize {
        let mut runs_by_key: HashMap<i32, usize> = HashMap::new();
        for hash in self.runs().flat_map(|run| run.iter().collect::<HashSet<_>>()) {
            *runs_by_key.entry(*hash).or_default() += 1;
        }
        runs_by_key.into_values().filter(|runs| *runs >= runs_min).count()
    }

    fn runs(&self) -> impl Iterator<Item = &[i32]> {
        self.hashes.chunks(self.hashes.len().div_ceil(RUNS))
    }
}

fn count_distinct<'a>(hashes: impl Iterator<Item = &'a i32>) -> usize {
    hashes.collect::<HashSet<_>>().len()
}

/// Stops the partitions of a plan's scan after `rows` rows in total, before any filter.
pub(super) fn with_first_rows(plan: Arc<dyn ExecutionPlan>, rows: usize) -> DfResult<Arc<dyn ExecutionPlan>> {
    let limited = plan.transform_up(|node| {
        if !node.children().is_empty() {
            return Ok(Transformed::no(node));
        }
        let each = rows.div_ceil(partitions(&node).max(1));
        Ok(Transformed::yes(Arc::new(LocalLimitExec::new(node, each)) as Arc<dyn ExecutionPlan>))
    });
    limited.data()
}
