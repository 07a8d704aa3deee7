use serde::{Deserialize, Serialize};
use shoal_types::{GraphStage, JobGraph, StageInput, StageProgress};

/// A job's plan, with what its stages have done so far.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlanView {
    /// Inputs come before their consumers. Empty while the job has no plan.
    pub stages: Vec<PlanStageView>,
}

/// A stage; see [`GraphStage`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlanStageView {
    #[serde(flatten)]
    pub progress: StageProgress,
    pub inputs: Vec<PlanInputView>,
    pub rows: u64,
    pub bytes: u64,
    pub task_ms: u64,
    pub elapsed_ms: Option<u64>,
}

/// A stage whose output another one reads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlanInputView {
    /// Its place in the plan, from 0.
    pub stage: u32,
    /// Whether all tasks read the same of it. Otherwise each reads its own part.
    pub broadcast: bool,
}

impl From<JobGraph> for PlanView {
    fn from(graph: JobGraph) -> Self {
        Self { stages: graph.stages.into_iter().map(PlanStageView::from).collect() }
    }
}

impl From<GraphStage> for PlanStageView {
    fn from(stage: GraphStage) -> Self {
        let input = |input: StageInput| PlanInputView {
            stage: input.stage().0,
            broadcast: matches!(input, StageInput::Broadcast(_)),
        };
        Self {
            progress: stage.progress,
            inputs: stage.inputs.into_iter().map(input).collect(),
            rows: stage.rows,
            bytes: stage.bytes,
            task_ms: stage.task_ms,
            elapsed_ms: stage.elapsed_ms,
        }
    }
}
