//! What a job asks of its tasks, and what the engine tells of their stages.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Error, JobWork, PeerId, ProgramNeeds, QuerySource, RequestId, Result};

/// How a job's tasks are run. Its subqueries and statements inherit them. Start from [`Default`], and set fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobTerms {
    /// What its programs need, unless they say otherwise.
    pub needs: ProgramNeeds,
    /// The number of rows that each task of a function should get.
    pub rows_per_task: Option<u64>,
    /// Set if the results of its programs are kept and reused: the user's version of them, which may be empty.
    pub reuse: Option<String>,
    /// Whether a query is computed even if its answer is kept.
    pub is_fresh: bool,
    /// Whether each task runs on two machines, which must agree.
    pub verifies: bool,
    /// Set if the results of a Rust job leave as its tasks finish.
    #[serde(default)]
    pub early_results: Option<ResultOrder>,
    /// The peer that has the inputs of its programs. Only the first coordinator knows it.
    #[serde(skip)]
    pub near: Option<PeerId>,
    /// The process at the coordinator that waits for the job, and gives up its slot meanwhile. It is not stored.
    #[serde(skip)]
    pub waiter: Option<RequestId>,
}

/// The order in which the outputs of a job's last tasks reach its reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResultOrder {
    Input,
    Completion,
}

impl JobTerms {
    const VERSION_BYTES_MAX: usize = 1024;

    /// Whether it asks for nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self { near: self.near, waiter: self.waiter, ..Self::default() }
    }

    /// Whether scans have a task for each file, row group or chunk. Reuse needs bounds that no other file moves.
    /// A model needs a task for each of its processes, however few bytes its rows have.
    pub fn scans_splits_apart(&self) -> bool {
        let has_models = self.needs.concurrency > Some(1) || self.needs.milli_gpus > 0;
        self.reuse.is_some() || (has_models && self.rows_per_task.is_none())
    }

    /// Checks that the terms fit each other and the work.
    pub fn check(&self, work: &JobWork) -> Result<()> {
        let refuse = |what: &str, hint: &str| Err(Error::invalid(what, hint));
        if !matches!(work, JobWork::Program(_)) && (self.reuse.is_some() || self.rows_per_task.is_some()) {
            return refuse("reuse and rows_per_task are for programs and functions", "leave them out of a query");
        }
        if self.reuse.is_some() && (self.verifies || self.is_fresh) {
            return refuse("reuse skips work that verify and no_reuse ask for", "give one of them");
        }
        if self.reuse.as_ref().is_some_and(|version| version.len() > Self::VERSION_BYTES_MAX) {
            return refuse(&format!("the version has more than {} bytes", Self::VERSION_BYTES_MAX), "use its hash");
        }
        if self.rows_per_task == Some(0) {
            return refuse("rows_per_task is 0", "ask for 1 or more");
        }
        self.needs.check()
    }
}

/// What a coordinator must know of a stage, and only the engine can tell. The default promises nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StageTraits {
    /// The distinct needs of its programs; empty if it runs none.
    pub programs: BTreeSet<ProgramNeeds>,
    /// Whether it has no effects, and gives the same rows for the same inputs in any job.
    pub is_reusable: bool,
    /// Whether two attempts at a task may run side by side, and report the same fingerprint.
    pub is_verifiable: bool,
    /// If not 0, its first tasks share the input by its size, and each takes at least so many bytes. The fingerprint of
    /// each producer then has its bytes, plus one, in the place of rows.
    pub task_bytes_min: u64,
    /// Whether a task's rows may reach the client before the others have run. Then none of them can refute the plan.
    pub is_streamable: bool,
    /// The stored size of the files, or the parts of files, that it scans.
    pub scanned_bytes: u64,
    /// If not 0, peers prefetch a partitioned input of so many bytes or more. A task then reads about its own bucket.
    pub prefetch_bytes_min: u64,
    /// If set, its reader takes only so many rows, from its first tasks. The other tasks need not run.
    pub rows_wanted: Option<u64>,
    /// Whether its tasks count, so that the job needs the report of each, even if its output is no longer needed.
    pub has_counters: bool,
    /// A statement that the coordinator runs after this stage, which is the last, and before the job is done.
    pub final_statement: Option<QuerySource>,
}

impl StageTraits {
    /// A task that shares its input so reads at most this many buckets.
    pub const TASK_BUCKETS_MAX: u32 = 2048;

    /// Of so many tasks, only these first ones can have any of the input.
    pub fn tasks_with_input(&self, tasks: usize, input_bytes: u64) -> usize {
        let by_buckets = tasks.div_ceil(Self::TASK_BUCKETS_MAX as usize) as u64;
        // Two neighbours together exceed the least size, and a shared bucket ends a run of neighbours.
        let most = match input_bytes.saturating_mul(3).checked_div(self.task_bytes_min) {
            None => u64::MAX,
            Some(_) if input_bytes <= self.task_bytes_min => by_buckets,
            Some(by_size) => by_size.saturating_add(2 * by_buckets),
        };
        most.min(tasks as u64) as usize
    }
}
