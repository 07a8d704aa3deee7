//! A user's Rust functions as the stages of jobs, on real and simulated peers alike.
//!
//! ```text
//!   Task + Input ─▶ TaskRequest ─▶ plan ─▶ stages ─▶ TaskCompute::run ─▶ runs of records ─▶ Job<T>
//!    (a typed name)   (Submission)                     (the function in Tasks, on a thread)
//! ```
//!
//! [`TaskCompute`] is the executor of these jobs in a peer. See `docs/design/tasks.md`.
//!
//! This crate is internal to Shoal and may change in any release: programs use its items through `shoal-mesh`.

mod actor;
mod blocking;
mod body;
mod builds;
mod cancellation;
mod chunk;
mod compute;
mod encoding;
mod fragment;
mod handles;
mod job;
mod key_ranges;
mod merge;
mod offer;
mod output;
mod panics;
mod pipeline;
mod plan;
mod registry;
mod request;
mod returns;
mod run;
mod shipping;
mod stored_values;
mod submission;
mod task;
pub mod worker;

pub use actor::{Actor, ActorClient, ActorContext, ActorRoute, JobOutcome, NamedActor, StoredState};
pub use blocking::wait_for;
pub use cancellation::{is_cancelled, task_depth};
pub use chunk::Chunk;
pub use compute::{TaskCompute, TaskComputeConfig, TaskThreads};
pub use handles::{
    Broadcast, BroadcastObject, Cached, CachedPartition, EncodedRows, EncodedValue, FromObject, Handle, HandleStore,
};
pub use job::{Job, Progress};
pub use offer::{TaskOffer, gpus};
pub use panics::{install_panic_hook, note_panic};
pub use pipeline::counters::{Counter, Counters};
pub use pipeline::dataset::Dataset;
pub use pipeline::files::{CsvOptions, InputFile, TextOptions};
pub use pipeline::query::run_statement;
pub use pipeline::rows::Rows;
pub use pipeline::shuffle::Key;
pub use pipeline::source::Sources;
pub use pipeline::table_sink::{TableWrite, Written};
pub use registry::Tasks;
pub use request::{Input, ObjectNames, TaskRequest};
pub use returns::{Outcome, Values};
pub use shipping::ShippingOptions;
pub use submission::Submission;
pub use task::{Function, Map, MapReduce, Pipeline, Task, Value};
