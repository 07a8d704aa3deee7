//! Jobs: a plan as a graph of stages, and the tasks that run it.

mod details;
mod graph;
mod pins;
mod rust_job;
mod shipment;
mod submission;
mod takeover;
mod terms;

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::details::{JobDetails, JobWait};
pub use self::graph::{GraphStage, JobGraph};
pub use self::rust_job::{BuildRule, RustJob};
pub use self::shipment::{Executable, ExecutablePlatform, RegistryFingerprint, Shipment, WorkerLimits};
pub use self::submission::{JobOptions, JobWork};
pub use self::takeover::{JobStanding, Salvage, StandbyNote, Suspect, TaskTerms};
pub use self::terms::{JobTerms, ResultOrder, StageTraits};
use crate::{ChunkId, Error, FragmentId, JobId, PeerId, StageId, TaskId};

/// A query of a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    pub sql: String,
    /// The memory that one task may use, in bytes. Part of the task's
    /// definition: the same budget gives the same spills and the same bits.
    pub task_memory_bytes: u64,
    /// Tables of this query only: the name in its statement, and the object or local file that
    /// it stands for.
    pub tables: BTreeMap<String, String>,
}

impl Query {
    /// The default memory of a task.
    pub const TASK_MEMORY_BYTES: u64 = 2 << 30;

    pub fn new(sql: impl Into<String>) -> Self {
        Self { sql: sql.into(), task_memory_bytes: Self::TASK_MEMORY_BYTES, tables: BTreeMap::new() }
    }
}

/// A query in the language of one of the engine's front ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuerySource {
    /// The name of the front end that can read `bytes`.
    pub front_end: String,
    pub bytes: Bytes,
}

impl QuerySource {
    /// The name of the front end for SQL text.
    pub const SQL: &str = "sql";

    /// Whether it holds SQL text, perhaps with parameters or a session. Any later release can plan that.
    pub fn is_sql(&self) -> bool {
        [Self::SQL, "sql-with-parameters", "sql-in-session", "sql-script"].contains(&self.front_end.as_str())
    }

    pub fn sql(text: &str) -> Self {
        Self { front_end: Self::SQL.into(), bytes: Bytes::copy_from_slice(text.as_bytes()) }
    }
}

/// A job's plan: stages in an order in which every input comes before its
/// consumer; the last one's output is the answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobPlan {
    /// The query, for people.
    pub title: String,
    pub stages: Vec<StagePlan>,
    /// The version of the engine that made the fragments. Only the same version may run them.
    pub engine: String,
}

/// One stage: a plan fragment run once per partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagePlan {
    /// What it does, in a few words, for people.
    pub title: String,
    /// The engine's own bytes: everything a task needs except its partition and the location of
    /// its inputs.
    pub fragment: Bytes,
    /// Number of tasks.
    pub partitions: u32,
    /// Number of buckets into which each task cuts its output: one per
    /// partition of the consumer, or 1 when everything is read by everyone.
    pub buckets: u32,
    pub inputs: Vec<StageInput>,
    /// Per partition, the chunks that it scans: it runs on an owner of the
    /// most of them. Empty where it scans none.
    pub chunks: Vec<Vec<ChunkId>>,
}

/// An exchange that a stage reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StageInput {
    /// Partition `p` reads bucket `p` of every producer.
    Partitioned(StageId),
    /// Every partition reads the same of every producer: its single bucket, or
    /// the keys by which it has dealt its rows.
    Broadcast(StageId),
}

impl StageInput {
    pub const fn stage(self) -> StageId {
        match self {
            Self::Partitioned(stage) | Self::Broadcast(stage) => stage,
        }
    }
}

/// The output of one attempt at one task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OutputId {
    pub task: TaskId,
    pub attempt: u32,
}

impl fmt::Display for OutputId {
    /// `stage.partition#attempt`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.task, self.attempt)
    }
}

/// The exact attempt that a consumer reads, and its holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputPin {
    pub output: OutputId,
    pub holder: PeerId,
}

/// One attempt at one task, as its coordinator requests it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskSpec {
    pub output: OutputId,
    /// The coordinator: it serves the fragment and takes the report.
    pub coordinator: PeerId,
    pub fragment: FragmentId,
    pub buckets: u32,
    /// Per input of the stage, its producers' outputs by partition: the fixed
    /// order in which they are read. A single empty list on the wire means that `fragment` holds them.
    #[serde(with = "pins")]
    pub inputs: Vec<Vec<InputPin>>,
    pub memory_bytes: u64,
}

/// The order-insensitive sum of a result's row hashes.
///
/// Two results with the same fingerprint have the same rows, float bits
/// included, in whatever order (128-bit sum of per-row hashes, and a count).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Fingerprint {
    pub rows: u64,
    pub sum: u128,
}

impl Fingerprint {
    /// Combines two results. Commutative and associative. Counts that would overflow, from a
    /// faulty peer, are cut off.
    pub fn and(self, other: Self) -> Self {
        Self { rows: self.rows.saturating_add(other.rows), sum: self.sum.wrapping_add(other.sum) }
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.sum)
    }
}

/// The report of a finished task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TaskReport {
    /// Rows and bytes in memory, per bucket. A worker sends their sums.
    pub rows: Vec<u64>,
    pub bytes: Vec<u64>,
    /// Of all rows of an answer, or of the sizes of a shuffle's buckets.
    pub fingerprint: Fingerprint,
    /// Time spent on it, queueing excluded.
    pub elapsed_ms: u64,
    /// Bytes scanned from chunks, on this peer and from others.
    pub scanned_local_bytes: u64,
    pub scanned_remote_bytes: u64,
    /// Exchange bytes fetched from other peers.
    pub fetched_bytes: u64,
}

/// How far a job is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JobState {
    Planning,
    Running,
    Done,
    Cancelled,
    Failed(Error),
}

/// How far a stage is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StageProgress {
    pub title: String,
    pub tasks: u32,
    pub running: u32,
    pub done: u32,
    /// Attempts beyond the first.
    pub reruns: u32,
}

/// A job, for `shoal job ls` and `show`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSummary {
    pub id: JobId,
    pub coordinator: PeerId,
    pub title: String,
    pub state: JobState,
    pub submitted_ms: u64,
    pub elapsed_ms: u64,
    pub stages: Vec<StageProgress>,
    pub fingerprint: Option<Fingerprint>,
    /// Sums over all accepted tasks.
    pub scanned_local_bytes: u64,
    pub scanned_remote_bytes: u64,
    pub fetched_bytes: u64,
    /// The counters of a pipeline, over the tasks that have finished.
    #[serde(default)]
    pub counters: BTreeMap<String, u64>,
    /// What happened, oldest first; at most [`JobSummary::EVENTS_MAX`].
    pub events: Vec<(u64, JobEvent)>,
}

impl JobSummary {
    /// Later events than this are counted, not kept.
    pub const EVENTS_MAX: usize = 2000;
}

/// An event of a job, for `shoal job show`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobEvent {
    Planned {
        stages: u32,
        tasks: u32,
    },
    Started {
        output: OutputId,
        peer: PeerId,
    },
    Finished {
        output: OutputId,
        peer: PeerId,
        rows: u64,
        elapsed_ms: u64,
    },
    /// An attempt failed; it is run again unless the job ends.
    AttemptFailed {
        output: OutputId,
        peer: PeerId,
        error: Error,
    },
    /// A peer died, and with it these outputs.
    PeerLost {
        peer: PeerId,
        running: Vec<OutputId>,
        outputs: Vec<OutputId>,
    },
    Ended {
        state: JobState,
    },
    /// All tasks go to one peer, since a link of this rate would cost more than the others gain.
    Confined {
        peer: PeerId,
        link_bytes_per_second: u64,
    },
    /// Tasks go to all peers again.
    Spread,
}
