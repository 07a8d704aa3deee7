//! What the sources of one slot share in a peer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::{self, Semaphore};

use super::feed::FeedHandle;

/// The tables that are copied at the same time. Each takes one of the server's senders.
const COPIES_MAX: usize = 2;

pub(super) struct SharedSlot {
    /// Held to change the publication.
    pub publishing: sync::Mutex<()>,
    /// Held to create the slot.
    pub creating: sync::Mutex<()>,
    /// Held for a short connection in replication mode, which takes a sender too.
    pub probing: sync::Mutex<()>,
    pub copies: Arc<Semaphore>,
    pub positions: Arc<StoredPositions>,
    pub feed: OnceLock<FeedHandle>,
}

/// The LSN that each source has stored, by its id. An open reader shares its entry.
#[derive(Default)]
pub(super) struct StoredPositions(Mutex<BTreeMap<String, Arc<AtomicU64>>>);

impl Default for SharedSlot {
    fn default() -> Self {
        Self {
            publishing: sync::Mutex::default(),
            creating: sync::Mutex::default(),
            probing: sync::Mutex::default(),
            copies: Arc::new(Semaphore::new(COPIES_MAX)),
            positions: Arc::default(),
            feed: OnceLock::new(),
        }
    }
}

impl StoredPositions {
    /// Gives a new reader the entry of its source.
    pub(super) fn enter(&self, source: &str, lsn: u64) -> Arc<AtomicU64> {
        let entry = Arc::new(AtomicU64::new(lsn));
        self.0.lock().insert(source.to_owned(), Arc::clone(&entry));
        entry
    }

    /// Replaces the entries of all sources that have no open reader.
    pub(super) fn tell(&self, stored: impl Iterator<Item = (String, u64)>) {
        let mut entries = self.0.lock();
        entries.retain(|_, entry| Arc::strong_count(entry) > 1);
        for (source, lsn) in stored {
            entries.entry(source).or_insert_with(|| Arc::new(AtomicU64::new(lsn)));
        }
    }

    /// The LSN before which no source needs the log. One that rests before `confirmed_lsn` must start anew anyway.
    pub(super) fn least(&self, confirmed_lsn: u64) -> u64 {
        let needs_log = |entry: &&Arc<AtomicU64>| Arc::strong_count(entry) > 1 || entry.load(Relaxed) >= confirmed_lsn;
        self.0.lock().values().filter(needs_log).map(|entry| entry.load(Relaxed)).min().unwrap_or(0)
    }
}
