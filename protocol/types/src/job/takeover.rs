//! What peers tell each other so that a job outlives its coordinator: see `docs/design/takeover.md`.

use serde::{Deserialize, Serialize};

use crate::{JobId, OutputId, PeerId, ProgramReport, TaskId, TaskReport};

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
    /// Whether the executor of Rust tasks runs it, and not the engine.
    pub is_rust: bool,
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
    /// Unfinished tasks whose peers have died.
    pub suspects: Vec<Suspect>,
    /// The tasks that the coordinator runs itself: suspects if it dies now. Those with an `ago_ms` ran on peers
    /// whose deaths are not confirmed.
    pub running_here: Vec<Suspect>,
}

impl StandbyNote {
    /// The note as it would have been sent so much later.
    #[must_use]
    pub fn aged(mut self, ms: u64) -> Self {
        self.suspects.iter_mut().for_each(|suspect| suspect.ago_ms = suspect.ago_ms.saturating_add(ms));
        for suspect in &mut self.running_here {
            let grows = if suspect.ago_ms == 0 { &mut suspect.ran_ms } else { &mut suspect.ago_ms };
            *grows = grows.saturating_add(ms);
        }
        self
    }
}

/// A task that was running on a peer when that peer died.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    pub task: TaskId,
    pub peer: PeerId,
    /// How long it had run by then.
    pub ran_ms: u64,
    /// How long ago the peer died.
    pub ago_ms: u64,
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
