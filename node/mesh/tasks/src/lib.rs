//! A user's Rust functions as the stages of jobs, on real and simulated peers alike.
//!
//! ```text
//!   Task + Input ─▶ TaskRequest ─▶ plan ─▶ stages ─▶ TaskCompute::run ─▶ runs of records ─▶ Job<T>
//!    (a typed name)   (Submission)                     (the function in Tasks, on a thread)
//! ```
//!
//! [`TaskCompute`] takes the place of the query engine in a peer. See `docs/design/tasks.md`.
//!
//! This crate is internal to Shoal and may change in any release: programs use its items through `shoal-mesh`.

mod actor;
mod body;
mod cancellation;
mod chunk;
mod compute;
mod encoding;
mod fragment;
mod job;
mod merge;
mod output;
mod plan;
mod registry;
mod request;
mod returns;
mod run;
mod submission;
mod task;

pub use actor::{Actor, ActorClient, ActorContext, ActorRoute, NamedActor, StoredState};
pub use cancellation::{is_cancelled, task_depth};
pub use chunk::Chunk;
pub use compute::{TaskCompute, TaskComputeConfig, TaskThreads};
pub use job::{Job, Progress};
pub use registry::Tasks;
pub use request::{Input, ObjectNames, TaskRequest};
pub use returns::{Outcome, Values};
pub use submission::Submission;
pub use task::{Function, Map, MapReduce, Task, Value};

fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // No user code runs under a lock, and each change is whole.
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
