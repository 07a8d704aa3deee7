//! Decodes the plan of a stage once for all tasks on a peer. Each task binds a copy to its own files and inputs.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use futures::future::{self, BoxFuture, FutureExt};
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::{ExchangeReadExec, TaskInputs};
use shoal_ports::{FrameStream, TaskIo};
use shoal_tables::delta_scan::DeltaScanExec;
use shoal_tables::scan::RecordScanExec;
use shoal_tables::snapshot::SnapshotStore;
use shoal_tables::table::with_sanitized_statistics;
use shoal_types::{ChunkId, Error, InputPin, Result};

use crate::planner::StageFragment;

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
