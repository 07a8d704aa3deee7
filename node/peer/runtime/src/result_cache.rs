//! Keeps the answers of queries and the results of programs for reuse: see `docs/design/reuse.md`.

pub(crate) mod answers;
pub(crate) mod results;
