//! Runs identical stages once, such as those of a `WITH` query that is read several times.
//!
//! ```text
//! before                       after
//! stage 0: scan t, by k        stage 0: scan t, by k
//! stage 1: scan t, by k        stage 1: join of 0 and 0
//! stage 2: join of 0 and 1
//! ```

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::ExchangeReadExec;
use shoal_types::{Result, StageId, StageInput, StagePlan};

use super::stage_draft::StageDraft;

/// An encoded stage.
pub(crate) struct EncodedStage {
    pub stage: StagePlan,
    /// Whether one run can replace two: the stage draws no random values and has no side effects.
    pub is_repeatable: bool,
}

/// Collects the stages of a job without duplicates.
#[derive(Default)]
pub(crate) struct ReusedStages {
    pub stages: Vec<StagePlan>,
    repeatable: Vec<bool>,
    /// For each draft so far, the stage that produces its rows.
    given_by: Vec<StageId>,
}

impl ReusedStages {
    /// Points a draft's inputs at the stages that remain after deduplication.
    pub(crate) fn redirect_inputs(&self, mut draft: StageDraft) -> Result<StageDraft> {
        if self.given_by.len() == self.stages.len() {
            return Ok(draft);
        }
        let given_by = |producer: StageId| self.given_by.get(producer.0 as usize).copied().unwrap_or(producer);
        for input in &mut draft.inputs {
            match input {
                StageInput::Partitioned(producer) | StageInput::Broadcast(producer) => *producer = given_by(*producer),
            }
        }
        draft.plan = redirect_readers(&draft.plan, given_by).map_err(planning_error)?;
        Ok(draft)
    }

    /// Adds the next draft's stage. Returns `false` if an identical earlier stage is reused.
    pub(crate) fn add(&mut self, encoded: EncodedStage) -> bool {
        let EncodedStage { stage, is_repeatable } = encoded;
        let mut earlier = self.stages.iter().zip(&self.repeatable);
        let equal = earlier.position(|(known, repeatable)| *repeatable && *known == stage);
        self.given_by.push(StageId(equal.unwrap_or(self.stages.len()) as u32));
        if equal.is_none() {
            self.stages.push(stage);
            self.repeatable.push(is_repeatable);
        }
        equal.is_none()
    }
}

fn redirect_readers(
    plan: &Arc<dyn ExecutionPlan>,
    given_by: impl Fn(StageId) -> StageId,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    Arc::clone(plan)
        .transform_up(|node| {
            let Some(reader) = node.downcast_ref::<ExchangeReadExec>() else { return Ok(Transformed::no(node)) };
            let producer = given_by(reader.producer);
            if producer == reader.producer {
                return Ok(Transformed::no(node));
            }
            Ok(Transformed::yes(Arc::new(ExchangeReadExec { producer, ..reader.clone() }) as _))
        })
        .data()
}
