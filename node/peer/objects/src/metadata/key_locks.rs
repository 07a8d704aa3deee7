use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use shoal_types::{Error, ObjectName, PeerId, Result};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// Operations that hold or await the lock of one name; more are refused as busy.
const USERS_MAX: usize = 4_096;

/// Lets operations on a name through this peer run one after another, first come, first
/// served. Concurrent ones would only conflict.
#[derive(Default)]
pub(crate) struct KeyLocks(Mutex<BTreeMap<ObjectName, KeyLock>>);

#[derive(Default)]
struct KeyLock {
    users: usize,
    /// How many operations have come so far.
    arrivals: u64,
    lock: Arc<AsyncMutex<Option<SharedRead>>>,
}

/// A committed value of the name, read after so many operations had come.
struct SharedRead {
    value: Option<Bytes>,
    arrivals: u64,
}

/// Holds the lock of a name until it is dropped.
pub(crate) struct KeyGuard<'a> {
    read: OwnedMutexGuard<Option<SharedRead>>,
    /// The operations that came before this one, and before it got the lock.
    before: u64,
    arrivals: u64,
    _user: KeyLockUser<'a>,
}

/// One of [`KeyLock::users`]. The last one removes the lock.
struct KeyLockUser<'a> {
    locks: &'a KeyLocks,
    name: &'a ObjectName,
}

impl KeyLocks {
    /// Locks a name for an operation of `peer`.
    pub(crate) async fn of<'a>(&'a self, name: &'a ObjectName, peer: PeerId) -> Result<KeyGuard<'a>> {
        let (user, before, key_lock) = {
            let mut all = self.0.lock();
            let key_lock = all.entry(name.clone()).or_default();
            if key_lock.users >= USERS_MAX {
                return Err(Error::Busy { peer, retry_after_ms: 100 });
            }
            key_lock.users += 1;
            key_lock.arrivals += 1;
            (KeyLockUser { locks: self, name }, key_lock.arrivals - 1, key_lock.lock.clone())
        };
        let read = key_lock.lock_owned().await;
        let arrivals = self.0.lock().get(name).map_or(0, |key_lock| key_lock.arrivals);
        Ok(KeyGuard { read, before, arrivals, _user: user })
    }
}

impl KeyGuard<'_> {
    /// A value that the name had while this operation waited, if one was shared.
    pub(super) fn shared(&self) -> Option<&Option<Bytes>> {
        self.read.as_ref().filter(|read| self.before < read.arrivals).map(|read| &read.value)
    }

    /// Shares a value that was read under this lock with all who waited before the read began.
    pub(super) fn share(&mut self, value: Option<Bytes>) {
        *self.read = Some(SharedRead { value, arrivals: self.arrivals });
    }
}

impl Drop for KeyLockUser<'_> {
    fn drop(&mut self) {
        let mut all = self.locks.0.lock();
        if let Some(key_lock) = all.get_mut(self.name) {
            key_lock.users -= 1;
            if key_lock.users == 0 {
                all.remove(self.name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn names_are_locked_one_by_one_and_a_lock_goes_with_its_last_user() {
        let (locks, me) = (KeyLocks::default(), PeerId::from_bytes([1; 32]));
        let [one, other] = ["b/one", "b/other"].map(|name| name.parse::<ObjectName>().unwrap());
        let held = locks.of(&one, me).now_or_never().unwrap().unwrap();
        assert!(locks.of(&other, me).now_or_never().is_some());
        let mut waiting = Box::pin(locks.of(&one, me));
        assert!((&mut waiting).now_or_never().is_none());
        drop(held);
        drop(waiting.now_or_never().unwrap().unwrap());
        assert!(locks.0.lock().is_empty());
    }

    #[test]
    fn a_read_is_shared_only_with_those_who_came_before_it_began() {
        let (locks, me) = (KeyLocks::default(), PeerId::from_bytes([1; 32]));
        let name: ObjectName = "b/one".parse().unwrap();
        let come = || {
            let mut waiting = Box::pin(locks.of(&name, me));
            assert!((&mut waiting).now_or_never().is_none());
            waiting
        };
        let first = locks.of(&name, me).now_or_never();
        let (reader, early) = (come(), come());
        drop(first);
        let mut reader = reader.now_or_never().unwrap().unwrap();
        let late = come();
        reader.share(Some("read".into()));
        drop(reader);
        assert_eq!(early.now_or_never().unwrap().unwrap().shared(), Some(&Some("read".into())));
        assert_eq!(late.now_or_never().unwrap().unwrap().shared(), None);
    }
}
