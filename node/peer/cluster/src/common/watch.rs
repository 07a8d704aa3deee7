//! A value that one service writes and all others can read.

use parking_lot::{RwLock, RwLockReadGuard};
use tokio::sync::Notify;

/// Changed in place, however large it is. Waiting tasks are woken in the order in which
/// they began to wait; `tokio::sync::watch` would wake them in a random one, and runs
/// of the simulator would differ.
pub struct Watch<T> {
    inner: RwLock<VersionedValue<T>>,
    changed: Notify,
}

struct VersionedValue<T> {
    value: T,
    /// Counts the changes.
    version: u64,
}

impl<T> Watch<T> {
    /// A value at version 0.
    pub fn new(value: T) -> Self {
        Self { inner: RwLock::new(VersionedValue { value, version: 0 }), changed: Notify::new() }
    }

    /// The result of `look` on the current value. `look` must be brief.
    pub fn look<R>(&self, look: impl FnOnce(&T) -> R) -> R {
        look(&self.read().value)
    }

    /// The version of the value, which grows with every change.
    pub fn version(&self) -> u64 {
        self.read().version
    }

    /// Applies `change`, which returns whether it changed the value.
    pub fn change(&self, change: impl FnOnce(&mut T) -> bool) {
        let inner = &mut *self.inner.write();
        if change(&mut inner.value) {
            inner.version += 1;
            self.changed.notify_waiters();
        }
    }

    /// Waits for a version after `seen`, and returns it.
    pub async fn after(&self, seen: u64) -> u64 {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            // From here on no change is missed.
            changed.as_mut().enable();
            let version = self.version();
            if version > seen {
                return version;
            }
            changed.await;
        }
    }

    // The value is whole even if a holder panicked.
    fn read(&self) -> RwLockReadGuard<'_, VersionedValue<T>> {
        self.inner.read()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn whoever_waits_is_woken_by_a_change_and_by_nothing_else() {
        let published = Watch::new(1);
        let mut waiting = std::pin::pin!(published.after(0));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        published.change(|_| false);
        assert_eq!(waiting.as_mut().now_or_never(), None);
        published.change(|value| {
            *value = 2;
            true
        });
        assert_eq!(waiting.as_mut().now_or_never(), Some(1));
        assert_eq!(published.look(|value| *value), 2);
        assert_eq!(published.after(0).now_or_never(), Some(1));
        assert_eq!(published.after(1).now_or_never(), None);
    }
}
