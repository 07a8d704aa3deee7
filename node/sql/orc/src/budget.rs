//! Counts memory before it is taken.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::error::{OrcError, Result};

pub(crate) struct Budget {
    /// What the memory is for, as an error says it.
    what: &'static str,
    bytes_max: usize,
    used: AtomicUsize,
}

impl Budget {
    pub(crate) fn new(what: &'static str, bytes_max: usize) -> Self {
        Self { what, bytes_max, used: AtomicUsize::new(0) }
    }

    /// Charges `count` things of `bytes` each.
    pub(crate) fn charge(&self, count: usize, bytes: usize) -> Result<()> {
        self.reset_to(self.used().saturating_add(count.saturating_mul(bytes)));
        if self.is_exceeded() { Err(OrcError::TooLarge { what: self.what, bytes_max: self.bytes_max }) } else { Ok(()) }
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.used() > self.bytes_max
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn reset_to(&self, used: usize) {
        self.used.store(used, Ordering::Relaxed);
    }
}
