//! Private items that the tests in `tests/` need. Any release may change them.

pub use crate::checksum::{Algorithm, Checksum};
pub use crate::cors::matches;
pub use crate::coverage::find_unsigned;
pub use crate::dates::{DELETION_CONDITION, rewrite};
pub use crate::error::to_s3;
pub use crate::header::text;
pub use crate::hosts::Hosts;
pub use crate::signature::check;
pub use crate::skipped_text::SkippedText;
