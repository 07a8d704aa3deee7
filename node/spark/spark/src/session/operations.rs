//! The operations of a session: those that run, and the latest that have ended.

use std::sync::Arc;

use parking_lot::Mutex;
use shoal_types::{Error, Result};

use crate::operation::Operation;

/// Operations at once in a session.
const RUNNING_MAX: usize = 256;

/// Ended operations whose short answers are kept.
const REMEMBERED_MAX: usize = 256;

#[derive(Default)]
pub(crate) struct Operations {
    /// The oldest first.
    all: Mutex<Vec<Arc<Operation>>>,
    /// They go on after the operations that have started them.
    pub streams: crate::streaming::StreamRegistry,
}

impl Operations {
    /// Returns the operation of this id, and starts it unless the request has come before.
    pub(crate) fn find_or_start(&self, id: &str, start: impl FnOnce() -> Arc<Operation>) -> Result<Arc<Operation>> {
        let mut all = self.all.lock();
        all.retain(|operation| !operation.is_forgotten());
        if let Some(earlier) = all.iter().find(|operation| operation.id == id) {
            return Ok(earlier.clone());
        }
        let remembered = all.iter().filter(|operation| operation.is_released()).count();
        if all.len() - remembered >= RUNNING_MAX {
            let what = format!("this session has {RUNNING_MAX} actions under way");
            return Err(Error::invalid(what, "wait for some to end, and read iterators to their end"));
        }
        let mut surplus = 0..remembered.saturating_sub(REMEMBERED_MAX);
        all.retain(|operation| !operation.is_released() || surplus.next().is_none());
        let started = start();
        all.push(started.clone());
        Ok(started)
    }

    pub(crate) fn find(&self, id: &str) -> Option<Arc<Operation>> {
        self.all.lock().iter().find(|operation| operation.id == id && !operation.is_forgotten()).cloned()
    }

    /// Interrupts the chosen operations, and returns the ids of those that were under way.
    pub(crate) fn interrupt(&self, is_chosen: impl Fn(&Operation) -> bool) -> Vec<String> {
        let all = self.all.lock();
        all.iter().filter(|it| is_chosen(it) && it.interrupt()).map(|operation| operation.id.clone()).collect()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.all.lock().iter().any(|operation| operation.is_under_way())
    }
}
