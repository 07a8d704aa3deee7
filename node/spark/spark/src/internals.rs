//! Private items that the tests in `tests/` need. Any release may change them.

pub use crate::session::config::check;
