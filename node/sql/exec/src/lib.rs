//! The parts that a task runs on: physical operators, the exchange, and programs as operators.
//!
//! DataFusion runs a plan in one process, and may take rows in the order in which they arrive. Shoal runs each
//! partition as a task on any peer, and needs the same bits every time. The operators here fix the order of rows and
//! spill at points that depend on the data alone. This crate knows no SQL, no file format and no planner;
//! `shoal-engine` puts its parts into plans. See `docs/design/execution.md`.
//!
//! ```text
//! TaskInputs ─▶ ExchangeReadExec ─▶ operators ─▶ Partitioner ─▶ BucketWriter ─▶ TaskOutputs
//! ```
//!
//! - [`exchange`] keeps, spills, sends and reads the outputs of tasks.
//! - [`operators`] has the stable sort, hash joins and aggregates, rollups, partitioning and cancellation.
//! - [`programs`] runs a user's process as an operator.
//!
//! This crate is internal to Shoal and may change in any release. Use `shoal-engine` instead.

pub mod exchange;
pub mod operators;
pub mod programs;
