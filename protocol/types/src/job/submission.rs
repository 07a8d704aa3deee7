//! What a client submits, and on which terms.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ProgramJob, Query, QuerySource, RequestId, RustJob, Shipment};

/// The work of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobWork {
    Query(Query),
    /// A query of another front end than plain SQL. `query` gives its title, memory and tables.
    Source {
        source: QuerySource,
        query: Query,
    },
    Program(Arc<ProgramJob>),
    Rust(RustJob),
}

impl JobWork {
    /// What listings call the job.
    pub fn title(&self) -> String {
        match self {
            Self::Query(query) | Self::Source { query, .. } => query.sql.clone(),
            Self::Program(job) => job.title(),
            Self::Rust(job) => job.title.clone(),
        }
    }

    /// See [`Query::task_memory_bytes`].
    pub fn task_memory_bytes(&self) -> u64 {
        match self {
            Self::Query(query) | Self::Source { query, .. } => query.task_memory_bytes,
            Self::Program(job) => job.task_memory_bytes,
            Self::Rust(_) => Query::TASK_MEMORY_BYTES,
        }
    }

    pub fn as_rust(&self) -> Option<&RustJob> {
        if let Self::Rust(job) = self { Some(job) } else { None }
    }

    /// The code that travels with the job.
    pub fn shipment(&self) -> Option<&Arc<Shipment>> {
        self.as_rust()?.builds.shipment()
    }
}

/// How a job is run and kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct JobOptions {
    /// Drawn by the client. Submissions with the same id are one job for as long as its record is kept.
    pub request_id: Option<RequestId>,
    /// Whether the client has sent this request before. A query then continues the earlier job
    /// if it can. A write or a detached job does so either way.
    pub is_resent: bool,
    /// Whether the job runs without a client. Its answer is stored.
    pub is_detached: bool,
    /// A job with a higher priority gets slots first.
    pub priority: i32,
    /// The job fails if it has not ended so long after its submission.
    pub timeout_ms: Option<u64>,
    /// How long record and answer are kept after the end; see [`JobOptions::kept_for_ms`].
    pub keep_ms: Option<u64>,
    /// Whether slow tasks of programs get a second attempt beside the first, as those of queries do.
    pub races_programs: bool,
}

impl JobOptions {
    /// How long a detached job is kept by default: a day.
    pub const DETACHED_KEEP_MS: u64 = 24 * 3_600_000;

    /// How long the record of any other job is kept by default: an hour.
    pub const ATTACHED_KEEP_MS: u64 = 3_600_000;

    /// How long record and answer are kept after the end.
    pub fn kept_for_ms(&self) -> u64 {
        self.keep_ms.unwrap_or(if self.is_detached { Self::DETACHED_KEEP_MS } else { Self::ATTACHED_KEEP_MS })
    }
}
