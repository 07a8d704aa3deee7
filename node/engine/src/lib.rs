//! SQL over chunks, in tasks that any peer can run.
//!
//! [`Engine`] implements [`Compute`](shoal_ports::Compute) over DataFusion,
//! and is the only thing that knows DataFusion. It does five things:
//!
//! - **plan**: a query becomes a job. Tables are pinned to exact versions,
//!   DataFusion makes a physical plan, and the plan is cut into stages where
//!   rows must meet. What cannot be cut runs whole, in one task.
//! - **run**: a task runs one partition of a stage's plan. Its rows are dealt
//!   into a bucket per consumer and kept.
//! - **output**: buckets are read in place by tasks of the same peer, and as
//!   Arrow IPC frames by others, always in the order of their producers.
//! - **programs**: a step of a plan can be a process that reads rows and writes
//!   rows ([`Programs`](shoal_ports::Programs)).
//! - **cut**: the bytes of a new object become chunks, where its format can
//!   be cut.
//!
//! The same query over the same objects gives the same rows, bit for bit,
//! whoever runs which task: partition counts follow from bytes alone, inputs
//! are read in fixed order, a task has a fixed memory budget, and `random()`
//! and `now()` are fixed by the job. [`fingerprint`] shows it.

mod config;
mod engine;
mod front_end;
mod planner;
mod session;
mod statements;
mod task;
#[cfg(test)]
mod tests;
mod tpch;

pub use config::EngineConfig;
pub use engine::Engine;
pub use front_end::{FrontEnd, ParsedQuery, TableRequest};
pub use planner::lines_above_rows;
pub use session::{PlainSession, plain_session};
pub use shoal_arrow::answer_reader::{AnswerReader, read_frames};
pub use shoal_arrow::fingerprint::fingerprint;
pub use shoal_sql::{Copied, Named, NamedQueries, ScriptStatement, is_ended, statements};
pub use shoal_tables::chunker::{CutLimits, cutter};
pub use tpch::{TPCH_TABLES, tpch_query};
