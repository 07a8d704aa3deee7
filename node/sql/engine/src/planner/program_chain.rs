//! The programs, stores and publications that the rows of a plan go through.

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use serde::{Deserialize, Serialize};
use shoal_exec::programs::{ProgramExec, ProgramRunner, ProgramWork};

/// What is done to the rows of a plan, one after the other.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ProgramChain(pub(super) Vec<ProgramWork>);

impl ProgramChain {
    pub(super) fn over(&self, plan: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
        self.over_with(plan, None)
    }

    pub(super) fn over_with(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        runner: Option<&Arc<ProgramRunner>>,
    ) -> Arc<dyn ExecutionPlan> {
        self.0.iter().fold(plan, |plan, work| {
            // All names are given at once.
            let plan = if matches!(work, ProgramWork::Publish(_)) {
                Arc::new(CoalescePartitionsExec::new(plan))
            } else {
                plan
            };
            Arc::new(ProgramExec::new(Arc::new(work.clone()), plan, runner.cloned()))
        })
    }
}
