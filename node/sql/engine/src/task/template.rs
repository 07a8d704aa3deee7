//! Decodes the plan of a stage once for all tasks on a peer. Each task binds a copy to its own files and inputs.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::sorts::sort::SortExec;
use futures::future::{self, BoxFuture, FutureExt};
use quick_cache::sync::Cache;
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::{ExchangeReadExec, TaskInputs};
use shoal_ports::{FrameStream, TaskIo};
use shoal_tables::delta_scan::DeltaScanExec;
use shoal_tables::scan::RecordScanExec;
use shoal_tables::snapshot::SnapshotStore;
use shoal_tables::table::with_sanitized_statistics;
use shoal_types::{ChunkId, Error, FragmentId, InputPin, JobId, Result, TaskSpec};

use super::PerStage;
use crate::planner::StageFragment;

/// So many templates outlast their jobs, of fragments with at most so many bytes.
const RECENT_MAX: usize = 64;
const RECENT_FRAGMENT_BYTES_MAX: usize = 32 << 10;

/// The templates of running jobs, and small ones for queries that are repeated.
pub(crate) struct Templates {
    of_jobs: PerStage<PlanTemplate>,
    recent: Cache<FragmentId, Arc<PlanTemplate>>,
}

impl Default for Templates {
    fn default() -> Self {
        Self { of_jobs: PerStage::default(), recent: Cache::new(RECENT_MAX) }
    }
}

impl Templates {
    pub(super) async fn get_or_decode(
        &self,
        task: &TaskSpec,
        fragment_bytes: usize,
        decode: impl Future<Output = DfResult<PlanTemplate>>,
    ) -> DfResult<Arc<PlanTemplate>> {
        if let Some(template) = self.recent.get(&task.fragment) {
            return Ok(template);
        }
        let template = self.of_jobs.get_or_make(task, None, decode).await?;
        if fragment_bytes <= RECENT_FRAGMENT_BYTES_MAX {
            self.recent.insert(task.fragment, Arc::clone(&template));
        }
        Ok(template)
    }

    pub(super) fn release(&self, job: JobId) {
        self.of_jobs.release(job);
    }
}

/// A decoded plan that never runs, and the files that it names.
pub(crate) struct PlanTemplate {
    pub(super) plan: Arc<dyn ExecutionPlan>,
    pub(super) store: Arc<SnapshotStore>,
}

impl PlanTemplate {
    /// Returns a copy whose operators share no state with other copies.
    pub(super) fn bind(
        &self,
        (stage, partition): (&StageFragment, usize),
        store: &Arc<SnapshotStore>,
        inputs: &Arc<TaskInputs>,
        context: &TaskContext,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let own = stage.union.as_ref().map(|union| union.prune(&self.plan, partition)).transpose()?;
        let plan = own.unwrap_or_else(|| Arc::clone(&self.plan)).transform_up(|node| {
            let bound: Arc<dyn ExecutionPlan> = if let Some(read) = node.downcast_ref::<ExchangeReadExec>() {
                Arc::new(ExchangeReadExec { inputs: Some(Arc::clone(inputs)), ..read.clone() })
            } else if let Some(scan) = node.downcast_ref::<RecordScanExec>() {
                Arc::new(scan.with_store(Arc::clone(store)))
            } else if let Some(scan) = node.downcast_ref::<DeltaScanExec>() {
                Arc::new(scan.with_store(Arc::clone(store)))
            } else if let Some(sort) = node.downcast_ref::<SortExec>().filter(|sort| sort.fetch().is_some()) {
                // `reset_state` would share the threshold of the top rows, so one task would drop the rows of another.
                let own = SortExec::new(sort.expr().clone(), Arc::clone(sort.input()));
                Arc::new(own.with_preserve_partitioning(sort.preserve_partitioning()).with_fetch(sort.fetch()))
            } else {
                node.reset_state()?
            };
            Ok(Transformed::yes(bound))
        });
        with_sanitized_statistics(plan.data()?, context)
    }
}

/// What a template is bound to, so that it keeps no task's memory or rights.
pub(super) struct Unbound;

impl TaskIo for Unbound {
    fn read_chunk(&self, _: ChunkId, _: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        future::err(Error::bug("the template of a plan reads a chunk")).boxed()
    }

    fn fetch(&self, _: InputPin, _: u32) -> BoxFuture<'static, Result<FrameStream>> {
        future::err(Error::bug("the template of a plan reads an input")).boxed()
    }

    fn is_local(&self, _: &InputPin) -> bool {
        false
    }
}
