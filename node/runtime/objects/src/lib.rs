//! The objects of a mesh: their names, their chunks, and what keeps both whole.
//!
//! Each room below is a module with one service, on those of `shoal-cluster`. A room
//! uses only rooms above it in this list, which a test holds (`tests/layering.rs`):
//!
//! ```text
//! metadata    names, buckets and versions as linearizable records
//! chunks      writes and reads replicated chunks
//! gc          deletes chunks that nothing references
//! repair      restores replicas, removes surplus ones, scrubs disks
//! objects     put, get, append, copy
//! ```

pub mod chunks;
pub mod gc;
pub mod metadata;
pub mod objects;
pub mod repair;

#[cfg(test)]
mod tests;
