//! What becomes of the rows of a query.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::physical_plan::ExecutionPlan;
use serde::{Deserialize, Serialize};
use shoal_database::{DatabaseWriteExec, PlannedWrite};
use shoal_exec::programs::{ProgramExec, ProgramRunner, ProgramWork};

use super::program_chain::ProgramChain;
use crate::writer::keep::KeepStep;
use crate::writer::{WriteExec, WritePlan, WriteStep};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Sink {
    /// They are the job's answer.
    Answer,
    Programs(ProgramChain),
    Write(Box<WritePlan>),
    Database(Arc<PlannedWrite>),
    Keep(KeepStep),
}

impl Sink {
    /// Whether it stores rows.
    pub(crate) fn writes(&self) -> bool {
        match self {
            Self::Answer => false,
            Self::Programs(works) => works.0.iter().any(|work| !matches!(work, ProgramWork::Program(_))),
            Self::Write(_) | Self::Database(_) | Self::Keep(_) => true,
        }
    }

    /// Whether an operator stores rows, or commits what was stored.
    pub(crate) fn is_writer(node: &dyn ExecutionPlan) -> bool {
        node.is::<DatabaseWriteExec>()
            || node.downcast_ref::<WriteExec>().is_some_and(|exec| !matches!(*exec.step, WriteStep::Rules(_)))
            || node.downcast_ref::<ProgramExec>().is_some_and(|exec| {
                matches!(
                    *exec.work,
                    ProgramWork::Store { .. } | ProgramWork::Publish(_) | ProgramWork::PublishEach { .. }
                )
            })
    }

    /// Puts the sink's operators on top of a plan. `runner` is given where the plan runs as it is, in one task.
    pub(crate) fn over(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        runner: Option<&Arc<ProgramRunner>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        match self {
            Self::Answer => Ok(plan),
            Self::Programs(works) => Ok(works.over_with(plan, runner)),
            Self::Database(write) => Ok(Arc::new(DatabaseWriteExec::new(Arc::clone(write), plan))),
            Self::Keep(step) => step.over(plan, runner),
            Self::Write(write) => write.over(plan, runner),
        }
    }
}
