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

mod batches;
mod bloom;
mod columns;
mod config;
mod csv;
mod cut;
mod engine;
mod error;
mod exchange;
mod fingerprint;
mod front_end;
mod function_names;
mod json;
mod object_pieces;
mod pins;
mod plan;
mod programs;
mod run;
mod scan;
mod schema_codec;
mod script;
mod semantics;
mod session;
mod statements;
mod table_kind;
mod tables;
#[cfg(test)]
mod tests;
mod tpch;
mod volatile;
mod walk;

pub use config::EngineConfig;
pub use cut::{CutLimits, cutter};
pub use engine::Engine;
pub use exchange::{AnswerReader, read_frames};
pub use fingerprint::fingerprint;
pub use front_end::{FrontEnd, ParsedQuery, TableRequest};
pub use plan::lines_above_rows;
pub use script::{Copied, Named, NamedQueries, ScriptStatement, is_ended, statements};
pub use session::{PlainSession, plain_session};
pub use tpch::{TPCH_TABLES, tpch_query};
