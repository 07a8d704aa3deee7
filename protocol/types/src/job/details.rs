//! What is known of a job beyond its summary.

use serde::{Deserialize, Serialize};

use crate::{ChunkId, Error, Fitness, JobOptions, JobSummary, PeerId, StageId, TaskId};

/// A job, for `shoal job show` and `why`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobDetails {
    pub summary: JobSummary,
    pub options: JobOptions,
    /// How often another coordinator has taken it over.
    pub takeovers: u32,
    /// Whether it runs programs.
    pub runs_programs: bool,
    /// Whether it is a query, whose answer is rows even if it calls programs. Records before 0.7.0 do not say.
    #[serde(default)]
    pub is_query: bool,
    /// Whether it has ended, and its answer is stored.
    pub has_answer: bool,
    /// Until when its record is kept (wall clock, ms since the epoch); `None` unless it has ended with one.
    pub kept_until_ms: Option<u64>,
    /// What it waits for, the gravest first. Empty once it has ended.
    pub waits: Vec<JobWait>,
}

/// Something that a job waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobWait {
    /// Its coordinator does not answer, and no other peer has taken it over yet.
    Takeover {
        coordinator: PeerId,
    },
    /// Its coordinator runs as many jobs as it may, and so many others come first.
    Queue {
        ahead: u32,
    },
    Planning,
    /// A task needs a chunk that no living peer holds.
    Chunk {
        task: TaskId,
        chunk: ChunkId,
    },
    /// A step has failed for a reason that may pass, and is tried again. `None` is not a task: planning or storing.
    Retry {
        task: Option<TaskId>,
        error: Error,
    },
    /// No living peer can run its tasks.
    Peers,
    /// So many tasks wait behind those of other jobs on this peer.
    SlotOn {
        peer: PeerId,
        tasks: u32,
    },
    /// A task is running. `usual_ms` is the median of its stage's finished tasks.
    Task {
        task: TaskId,
        peer: PeerId,
        elapsed_ms: u64,
        usual_ms: Option<u64>,
    },
    /// So many tasks of a stage could run, and the job's own tasks take all slots.
    Slots {
        stage: StageId,
        tasks: u32,
    },
    /// The answer is complete, and its client reads it or is expected back.
    Client,
    /// The answer is complete, and is being stored.
    Storing,
    /// A peer gets no tasks of a stage, or no more, because of what its programs need.
    Needs {
        stage: StageId,
        peer: PeerId,
        fitness: Fitness,
    },
}
