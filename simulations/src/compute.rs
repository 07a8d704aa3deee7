//! The simulated engine: a small but real map-reduce with a cost model.
//!
//! It stands where DataFusion stands in a real peer, costs microseconds where
//! that costs milliseconds, and is harder on the mesh than that. A job
//! ([`JobSpec`]) is text, and has three stages:
//!
//! ```text
//!   objects ─▶ map, a task per chunk ─▶ reduce, a task per bucket of keys ─▶ gather, one task ─▶ answer
//!              words → rows by key       rows of one key → one row            all rows, sorted
//! ```
//!
//! - An object is a sequence of 64-bit words; a [`Row`] says what words a key
//!   has, and in which order they came. So an answer is wrong when a chunk
//!   was left out, read twice, or merged out of order.
//! - Two attempts at a task have the same rows in other bytes: another order,
//!   cut into other frames. Whoever mixes two attempts gets wrong rows.
//! - Two plans of one job differ, as real ones do in `now()` and in their
//!   transaction's id. Outputs of two plans together give wrong rows.
//! - A job with an `output` stores the gathered rows as files, and a fourth
//!   stage commits them to a table's log.
//! - Work takes virtual time: so much per byte, times how slow the peer is.
//!
//! [`expected`] computes the answer without any of it. For streams it has two views, of rows of the same kind.

mod attempt;
mod changes;
mod commit;
mod cost;
mod cutter;
mod engine;
mod events;
mod frames;
mod keep;
mod oracle;
mod outputs;
mod plan;
mod rows;
mod spec;
mod tally;
mod task;
#[cfg(test)]
mod tests;

pub(crate) use changes::{checksum, kept_checksum, present_rows};
pub(crate) use commit::{LogEntry, log_folder, log_name, write_answer};
pub use cost::Slowness;
pub use engine::{ComputeConfig, SimCompute};
pub(crate) use events::{Event, Fact, LiveRow, Sums};
pub use frames::decode_answer;
pub(crate) use frames::decode_file;
pub(crate) use keep::stamped;
pub use oracle::expected;
pub use rows::{Row, fingerprint};
pub use spec::{ClientKind, JobSpec, MapSpec, ReduceSpec};
pub use tally::ComputeCounters;
