//! Bounds what sessions keep in memory.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use shoal_budget::{Account, Charge};
use shoal_types::{Error, Result};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// What one session may keep. Each thing counts at least one KiB.
const SESSION_KIB_MAX: usize = 512 << 10;

/// The allowance of a session, within that of its key at this peer.
pub(crate) struct SessionMemory {
    session: Arc<Semaphore>,
    account: Account,
    last_stamp: AtomicU64,
}

/// A value that counts against the allowance until it is dropped.
pub(crate) struct ChargedValue<T> {
    value: T,
    /// Tells it from all other values, also at the session's next peer.
    pub stamp: u64,
    permit: OwnedSemaphorePermit,
    _charge: Charge,
}

impl SessionMemory {
    pub(super) fn within(account: Account) -> Self {
        let last_stamp = AtomicU64::new(uuid::Uuid::new_v4().as_u64_pair().1);
        Self { session: Arc::new(Semaphore::new(SESSION_KIB_MAX)), account, last_stamp }
    }

    pub(crate) fn hold<T>(&self, value: T, bytes: usize) -> Result<ChargedValue<T>> {
        self.hold_as(self.last_stamp.fetch_add(1, Ordering::Relaxed), value, bytes)
    }

    pub(super) fn holds<T>(&self, value: &ChargedValue<T>) -> bool {
        Arc::ptr_eq(value.permit.semaphore(), &self.session)
    }

    /// Holds a value that was stored with this stamp.
    pub(crate) fn hold_as<T>(&self, stamp: u64, value: T, bytes: usize) -> Result<ChargedValue<T>> {
        let kib = u32::try_from(bytes / 1024 + 1).unwrap_or(u32::MAX);
        let exceeded = |what: String| {
            let what = format!("the views, checkpoints and local rows of {what}");
            Error::invalid(what, "drop temporary views, stop unused sessions, or write the rows to a table")
        };
        let permit = self.session.clone().try_acquire_many_owned(kib);
        let permit = permit.map_err(|_| exceeded(format!("this session exceed {} MiB", SESSION_KIB_MAX >> 10)))?;
        let charge = self.account.try_charge((kib as usize) << 10);
        let charge =
            charge.ok_or_else(|| exceeded("this key's sessions exceed their share of the peer's --memory".into()))?;
        Ok(ChargedValue { value, stamp, permit, _charge: charge })
    }
}

impl<T> Deref for ChargedValue<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}
