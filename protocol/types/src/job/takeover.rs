//! What peers tell each other so that a job outlives its coordinator: see `docs/design/takeover.md`.

use serde::{Deserialize, Serialize};

use crate::{JobId, OutputId, ProgramReport, TaskId, TaskReport};

/// What a worker must know of a task's job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TaskTerms {
    /// The number of coordinators before this one. A worker refuses a lower one than it has seen.
    pub epoch: u32,
    /// The number of the plan that the task belongs to.
    pub plan: u32,
    pub priority: i32,
    /// Whether the task starts processes, which never get more than the peer's slots.
    pub runs_programs: bool,
}

/// Whether a peer coordinates a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobStanding {
    Runs,
    Over,
    /// It does not know the job: it has restarted, or another peer has taken over.
    Unknown,
}

/// What a coordinator tells the standbys of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandbyNote {
    pub job: JobId,
    pub epoch: u32,
    /// Counts the notes of one epoch.
    pub sequence: u64,
    /// The coordinator's incarnation.
    pub incarnation: u64,
    /// Unfinished tasks, each with the number of peers that died while they ran it, if the
    /// coordinator dies now.
    pub suspects: Vec<(TaskId, u32)>,
}

/// Something that a peer has of a job, as it tells a new coordinator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Salvage {
    Running(OutputId),
    Finished {
        output: OutputId,
        report: TaskReport,
        programs: Option<Box<ProgramReport>>,
    },
    /// The latest note that it got as a standby.
    Note(StandbyNote),
}
