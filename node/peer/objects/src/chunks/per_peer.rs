//! State that the running transfers of one peer share.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use shoal_types::PeerId;

/// A value for each peer, which lasts while it is in use.
#[derive(Default)]
pub(super) struct PerPeer<T>(Mutex<BTreeMap<PeerId, Weak<T>>>);

impl<T: Default> PerPeer<T> {
    pub(super) fn of(&self, peer: PeerId) -> Arc<T> {
        let mut all = self.0.lock();
        all.get(&peer).and_then(Weak::upgrade).unwrap_or_else(|| {
            let value = Arc::default();
            all.retain(|_, other| other.strong_count() > 0);
            all.insert(peer, Arc::downgrade(&value));
            value
        })
    }
}
