//! The GPUs, memory and labels that a peer offers to programs.

use shoal_types::{Error, ProgramNeeds, Result};

/// What this peer has.
#[derive(Debug, Default)]
pub(crate) struct Resources {}

impl Resources {
    /// The number of such processes that fit, if the needs bound it. Fails if none does.
    pub(crate) fn capacity(&self, needs: &ProgramNeeds) -> Result<Option<u32>> {
        if needs.milli_gpus > 0 || needs.memory_bytes > 0 || !needs.labels.is_empty() || needs.concurrency.is_some() {
            return Err(Error::invalid("this peer takes no needs for GPUs, memory, labels or concurrency", ""));
        }
        Ok(None)
    }
}
