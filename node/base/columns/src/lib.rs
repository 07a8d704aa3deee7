//! Typed rows between Rust programs and the query engine, without a dependency on Arrow.
//!
//! ```text
//!   T ─▶ BlockWriter ─▶ blocks of Columns ─▶ Arrow      a table is written
//!   T ◀─ BlockRows   ◀─ blocks of Columns ◀─ Arrow      a query is read
//! ```
//!
//! Blocks are temporary, and only peers of one release exchange them. See `docs/design/sources-and-sinks.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod column;
mod mismatch;
mod read;
mod request;
#[cfg(test)]
mod tests;
mod trace;
mod write;

pub use column::{Column, Kind};
pub use read::BlockRows;
pub use request::{StagedWrite, WriteTarget};
pub use write::BlockWriter;

/// The ending of files with blocks, and the name of their format in `COPY`.
pub const FORMAT: &str = "shoal_columns";

/// The format for a query whose order is kept. One task then writes all files.
pub const ORDERED_FORMAT: &str = "shoal_ordered_columns";
