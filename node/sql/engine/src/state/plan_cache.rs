//! Caches the plans of queries whose tables have not changed.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::expr::{Expr, ScalarFunction};
use datafusion::logical_expr::{LogicalPlan, Volatility};
use quick_cache::sync::Cache;
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_tables::table::MeshTable;
use shoal_types::{ChunkId, FragmentId, JobPlan, StagePlan};

/// What a stage takes beside its fragment and chunks: its allocations, and its share of the entry.
const STAGE_BYTES: usize = 1 << 10;

/// Maps a query and its table snapshots to the job that was planned for them.
pub(crate) struct PlanCache(Option<Cache<FragmentId, JobPlan, PlanWeighter>>);

#[derive(Clone)]
struct PlanWeighter;

impl Weighter<FragmentId, JobPlan> for PlanWeighter {
    fn weight(&self, _: &FragmentId, job: &JobPlan) -> u64 {
        let bytes = |stage: &StagePlan| {
            let chunks: usize = stage.chunks.iter().map(Vec::len).sum();
            STAGE_BYTES + stage.fragment.len() + size_of::<ChunkId>() * chunks
        };
        (job.title.len() + job.stages.iter().map(bytes).sum::<usize>()).max(1) as u64
    }
}

impl PlanCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        let options = OptionsBuilder::new().shards(1).weight_capacity(bytes_max).build().ok();
        let cache =
            |options| Cache::with_options(options, PlanWeighter, DefaultHashBuilder::default(), Default::default());
        Self(options.map(cache))
    }

    pub(crate) fn get(&self, key: FragmentId) -> Option<JobPlan> {
        self.0.as_ref()?.get(&key)
    }

    pub(crate) fn remove(&self, key: FragmentId) {
        if let Some(cache) = &self.0 {
            cache.remove(&key);
        }
    }

    pub(crate) fn insert(&self, key: FragmentId, job: JobPlan) {
        if let Some(cache) = &self.0 {
            cache.insert(key, job);
        }
    }
}

/// Whether a plan calls only immutable functions, unlike `now()` and `random()`, and reads only files.
///
/// The arguments of a table function are folded before there is a plan, so any of them may have been `now()`.
pub(crate) fn is_time_independent(plan: &LogicalPlan) -> DfResult<bool> {
    let mut timeless = true;
    plan.dyn_apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            timeless &= source_as_provider(&scan.source).is_ok_and(|table| table.is::<MeshTable>());
        }
        node.dyn_apply_expressions(|expr| {
            expr.apply(|expr| match expr {
                Expr::ScalarFunction(ScalarFunction { func, .. })
                    if func.signature().volatility != Volatility::Immutable =>
                {
                    timeless = false;
                    Ok(TreeNodeRecursion::Stop)
                }
                _ => Ok(TreeNodeRecursion::Continue),
            })
        })
    })?;
    Ok(timeless)
}
