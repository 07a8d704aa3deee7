//! The work that an actor starts through its outbox. These types are stored.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Caller, Error, Result, RustJob};

/// A job as the actor's code asks for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRequest {
    pub spec: JobSpec,
    /// The code gets it back with the outcome.
    pub tag: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobSpec {
    /// One statement, with the values of its placeholders as JSON.
    Sql { text: String, params: Option<String> },
    /// Several statements.
    Script(String),
    /// A Rust task with its input.
    Task(RustJob),
    /// A pickled Python function with its arguments.
    Function(Bytes),
}

/// A job whose outcome the actor has not taken yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingJob {
    pub request: JobRequest,
    /// The job runs with this caller's rights, and waits once that key has ended.
    pub owner: Caller,
    /// Each attempt has its own request id, and begins only after the one before it has failed.
    pub attempt: u32,
    /// Whether it comes from a backup, which may or may not contain its writes.
    pub is_restored: bool,
}

/// What has become of an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobEnd {
    /// The frames of the answer, or the error.
    Outcome(Result<Vec<Bytes>>),
    /// It has failed without any effect, and the next attempt may succeed.
    Retry,
    /// It could not be started or followed. The same attempt is made again.
    Postponed(Error),
}

impl JobRequest {
    pub(crate) fn bytes(&self) -> usize {
        let spec = match &self.spec {
            JobSpec::Sql { text, params } => text.len() + params.as_ref().map_or(0, String::len),
            JobSpec::Script(text) => text.len(),
            JobSpec::Task(RustJob { request, .. }) | JobSpec::Function(request) => request.len(),
        };
        spec + self.tag.len()
    }
}
