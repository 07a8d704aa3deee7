//! Lets requests that wait for the same live name share one read of it.
//!
//! A read that meets a write takes a full round of consensus, and many of those reject each other and the writer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use shoal_types::{Error, Live, ObjectName, Result};

use crate::streams::Streams;

type Found = Result<Option<Arc<Live>>>;

#[derive(Default)]
pub(super) struct SharedReads(Mutex<BTreeMap<ObjectName, Weak<ReadQueue>>>);

#[derive(Default)]
struct ReadQueue {
    begun: AtomicU64,
    /// The number of the last read, and what it found. It is locked during a read.
    last: tokio::sync::Mutex<Option<(u64, Found)>>,
}

impl SharedReads {
    fn queue_of(&self, name: &ObjectName) -> Arc<ReadQueue> {
        let mut queues = self.0.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue: Arc<ReadQueue> = queues.get(name).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert(name.clone(), Arc::downgrade(&queue));
        queue
    }
}

impl Streams {
    /// Like [`Streams::read`], and as linearizable: it takes only a read that began after this call.
    pub(super) async fn read_shared(&self, name: &ObjectName) -> Found {
        let queue = self.shared_reads.queue_of(name);
        let earlier = queue.begun.load(SeqCst);
        let mut last = queue.last.lock().await;
        if let Some((number, found)) = &*last
            && *number > earlier
        {
            return found.clone();
        }
        let number = queue.begun.fetch_add(1, SeqCst) + 1;
        let found = self.read(name).await.map_err(|error| self.busy_if_contended(error));
        *last = Some((number, found.clone()));
        found
    }

    /// An append has no condition that could fail, so its client is told to try again.
    pub(super) fn busy_if_contended(&self, error: Error) -> Error {
        let is_contended = matches!(error, Error::Conflict { .. }) && !error.is_in_doubt();
        if is_contended { Error::Busy { peer: self.me, retry_after_ms: 100 } } else { error }
    }
}
