//! Programs as operators of a plan.
//!
//! ```text
//!  pieces of objects ─▶ map ─▶ (sort ─▶ combine) ─▶ exchange by key ─▶ sort ─▶ reduce ─▶ pieces of output
//!  rows of a query ──▶ map ─▶ Arrow streams, or pieces of Parquet
//!
//!  pieces of output ─▶ store: unnamed objects, task by task ─▶ publish: their names, all at once
//! ```
//!
//! Rows are sorted by value as well as by key, so that a reducer reads the same
//! bytes wherever the mappers ran.

mod arguments;
mod arrow_end;
mod exec;
mod line_end;
mod output;
mod parquet_portions;
mod pieces;
mod pipe;
mod pipelines;
mod placeholders;
mod portions;
mod python;
mod recording;
mod records;
mod reuse;
mod reused_rows;
mod rows;
mod runner;
mod shell;
mod spool;
mod spooled_rows;
mod step;
mod text;

pub use arguments::{ArgumentList, ArgumentsExec};
pub use exec::ProgramExec;
pub use pipe::{Pipe, PipeExec, PipeMode};
pub use placeholders::CommandTemplate;
pub use portions::{PORTION_COLUMN, portion_position};
pub use python::PythonWorker;
pub use records::records_schema;
pub use runner::ProgramRunner;
pub use step::{OutputNames, ProgramFeed, ProgramRole, ProgramStep, ProgramWork, StepOutput};
