//! The objects of a mesh: their names, their chunks, and what keeps both whole.
//!
//! Each module has one service. It uses only those of `shoal-cluster` and the modules
//! above it in this list. A test enforces that (`tests/layering.rs`):
//!
//! ```text
//! metadata    names, buckets and versions as linearizable records
//! chunks      writes and reads replicated chunks
//! gc          deletes chunks that nothing references
//! repair      restores replicas, removes surplus ones, scrubs disks
//! objects     put, get, append, copy
//! ```
//!
//! This crate is internal to Shoal and may change in any release.

pub mod chunks;
pub mod gc;
pub mod metadata;
pub mod objects;
pub mod repair;

#[cfg(test)]
mod tests;
