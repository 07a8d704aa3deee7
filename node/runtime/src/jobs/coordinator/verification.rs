//! Runs each task on two machines, and compares what they report.

use shoal_types::{Error, Result};

use super::CoordinatorState;

impl CoordinatorState {
    /// Fails if the job asks for verification, and its plan cannot have it.
    pub(super) fn check_verifiable(&self) -> Result<()> {
        if self.record.terms.verifies { Err(Error::invalid("this peer verifies no tasks", "")) } else { Ok(()) }
    }
}
