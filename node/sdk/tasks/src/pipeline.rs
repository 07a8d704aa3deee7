//! Pipelines: typed, lazy datasets that become the stages of a job.
//!
//! ```text
//!   fn(&Sources, Args) ─▶ Dataset ─▶ Graph ─▶ Outline ─▶ JobPlan        at the coordinator
//!   fn(&Sources, Args) ─▶ Dataset ─▶ Graph ─▶ Stage::run                at each worker
//! ```
//!
//! Only the arguments are sent. Each peer rebuilds the closures by calling the pipeline's function. See
//! `docs/design/pipelines.md`.

pub(crate) mod cached;
pub(crate) mod context;
pub(crate) mod counters;
pub(crate) mod dataset;
pub(crate) mod destination;
pub(crate) mod diverted;
pub(crate) mod file_sink;
pub(crate) mod files;
pub(crate) mod graph;
mod operators;
pub(crate) mod planner;
pub(crate) mod query;
pub(crate) mod rows;
mod sequence;
pub(crate) mod shuffle;
pub(crate) mod source;
pub(crate) mod step;
pub(crate) mod table_sink;
