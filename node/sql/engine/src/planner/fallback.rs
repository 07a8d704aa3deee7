//! Tells a query that must run in one task from one that has failed.

use shoal_types::Error;

/// Why a plan is not distributed.
pub(crate) enum Fallback {
    /// The query must run in one task. The text gives the user the reason.
    SingleTask(String),
    Failed(Error),
}

impl From<Error> for Fallback {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}
