//! Private items that the tests in `tests/` need. Any release may change them.

pub use crate::join_order::search::{EquivalenceClass, JoinGraph, JoinTree};
