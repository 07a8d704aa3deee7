//! Private items that the tests in `tests/` need. Any release may change them.

pub use crate::progress::describe_progress;
