//! Structured streaming: a query is a loop of micro-batches, and each of those is a few ordinary jobs.
//!
//! ```text
//! poll the sources ─▶ log the batch ─▶ update the state ─▶ write to the sink ─▶ log that it is done
//! ```
//!
//! See `docs/design/spark-streaming.md`.

mod analysis;
mod batch_views;
mod checkpoint;
mod commands;
mod context;
mod handle;
mod kafka;
mod lost;
mod micro_batch;
mod options;
mod plan_edits;
mod progress;
mod registry;
mod sink;
mod source;
mod start;
mod state;
mod trigger;
mod watermark;

pub(crate) use self::commands::stream_command;
pub(crate) use self::context::{StreamHost, StreamPorts};
pub(crate) use self::lost::StoredQuery;
pub(crate) use self::plan_edits::{as_batch_query, is_streaming};
pub(crate) use self::registry::StreamRegistry;
pub(crate) use self::sink::WorkerAccess;
