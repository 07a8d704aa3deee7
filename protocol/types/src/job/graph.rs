//! A job's plan with what its stages have done so far.

use serde::{Deserialize, Serialize};

use crate::{StageInput, StageProgress};

/// The stages of a job's latest plan, as its coordinator sees them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobGraph {
    /// The number of coordinators before this one.
    pub takeovers: u32,
    /// Inputs come before their consumers. Empty while the job has no plan.
    pub stages: Vec<GraphStage>,
}

/// A stage with its inputs, rows and times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GraphStage {
    pub progress: StageProgress,
    pub inputs: Vec<StageInput>,
    /// The output of the tasks that are done. A task that ran twice counts once.
    pub rows: u64,
    pub bytes: u64,
    /// The time that these tasks took together, without waiting for slots.
    pub task_ms: u64,
    /// From the start of its first task to the end of its last, or until now while one runs.
    /// `None` before the first.
    pub elapsed_ms: Option<u64>,
}

impl GraphStage {
    /// A stage without output or times.
    pub const fn new(progress: StageProgress, inputs: Vec<StageInput>) -> Self {
        Self { progress, inputs, rows: 0, bytes: 0, task_ms: 0, elapsed_ms: None }
    }
}
