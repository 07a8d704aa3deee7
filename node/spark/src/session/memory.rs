//! Bounds what sessions keep in memory.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use shoal_types::{Error, Result};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// What one session, and all sessions of a peer, may keep. Each thing counts at least one KiB.
const SESSION_KIB_MAX: usize = 512 << 10;
const PEER_KIB_MAX: usize = 2 << 20;

/// The allowance of a session, within that of its peer.
pub(crate) struct SessionMemory {
    session: Arc<Semaphore>,
    peer: Arc<Semaphore>,
    last_stamp: AtomicU64,
}

/// A value that counts against the allowance until it is dropped.
pub(crate) struct ChargedValue<T> {
    value: T,
    /// Tells it from all other values, also at the session's next peer.
    pub stamp: u64,
    permits: [OwnedSemaphorePermit; 2],
}

impl SessionMemory {
    pub(super) fn of_peer() -> Arc<Semaphore> {
        Arc::new(Semaphore::new(PEER_KIB_MAX))
    }

    pub(super) fn within(peer: &Arc<Semaphore>) -> Self {
        let last_stamp = AtomicU64::new(uuid::Uuid::new_v4().as_u64_pair().1);
        Self { session: Arc::new(Semaphore::new(SESSION_KIB_MAX)), peer: peer.clone(), last_stamp }
    }

    pub(crate) fn hold<T>(&self, value: T, bytes: usize) -> Result<ChargedValue<T>> {
        self.hold_as(self.last_stamp.fetch_add(1, Ordering::Relaxed), value, bytes)
    }

    pub(super) fn holds<T>(&self, value: &ChargedValue<T>) -> bool {
        Arc::ptr_eq(value.permits[0].semaphore(), &self.session)
    }

    /// Holds a value that was stored with this stamp.
    pub(crate) fn hold_as<T>(&self, stamp: u64, value: T, bytes: usize) -> Result<ChargedValue<T>> {
        let kib = u32::try_from(bytes / 1024 + 1).unwrap_or(u32::MAX);
        let take = |allowance: &Arc<Semaphore>, whose: &str, kib_max: usize| {
            allowance.clone().try_acquire_many_owned(kib).map_err(|_| {
                let what = format!("the views, checkpoints and local rows of {whose} exceed {} MiB", kib_max >> 10);
                Error::invalid(what, "drop temporary views, stop unused sessions, or write the rows to a table")
            })
        };
        let session = take(&self.session, "this session", SESSION_KIB_MAX)?;
        Ok(ChargedValue {
            value,
            stamp,
            permits: [session, take(&self.peer, "all sessions of this peer", PEER_KIB_MAX)?],
        })
    }
}

impl<T> Deref for ChargedValue<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}
