//! What one source reads of the stream of its slot.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use shoal_types::{Error, Result};
use tokio::sync::{Notify, OwnedSemaphorePermit, mpsc};

pub(super) struct Tap {
    queue: Arc<TapQueue>,
    joins: mpsc::UnboundedSender<Subscriber>,
}

/// A tap as the feed knows it.
pub(super) struct Subscriber {
    pub queue: Weak<TapQueue>,
    /// It has, or has been sent, all transactions before this.
    pub lsn: u64,
}

#[derive(Default)]
pub(super) struct TapQueue {
    state: Mutex<QueueState>,
    changed: Notify,
}

#[derive(Default)]
struct QueueState {
    items: VecDeque<QueueItem>,
    /// How many messages of the first item are read.
    read: usize,
    has_joined: bool,
}

#[derive(Clone)]
pub(super) enum QueueItem {
    Event(StreamEvent),
    Messages(Arc<Messages>),
    Failed(Error),
}

/// Messages that all taps share. There is at least one.
pub(super) struct Messages {
    pub bodies: Vec<Bytes>,
    pub _room: Option<OwnedSemaphorePermit>,
}

#[derive(Clone)]
pub(super) enum StreamEvent {
    /// The stream begins, or begins again, at the tap's position or before it. `None` is a slot that is lost.
    Began {
        confirmed_lsn: Option<u64>,
    },
    Message(Bytes),
    /// The server fails at the next change, again and again.
    Impassable,
}

impl Tap {
    pub(super) fn new(joins: mpsc::UnboundedSender<Subscriber>) -> Self {
        Self { queue: Arc::default(), joins }
    }

    /// `lsn` is where its source is. Dropping the future loses nothing.
    pub(super) async fn next(&mut self, lsn: u64) -> Result<StreamEvent> {
        loop {
            if let Some(event) = self.take(lsn) {
                return event;
            }
            self.queue.changed.notified().await;
        }
    }

    fn take(&self, lsn: u64) -> Option<Result<StreamEvent>> {
        let mut state = self.queue.state.lock();
        if !std::mem::replace(&mut state.has_joined, true)
            && self.joins.send(Subscriber { queue: Arc::downgrade(&self.queue), lsn }).is_err()
        {
            return Some(Err(Error::bug("the stream of a slot has ended")));
        }
        let (event, count) = match state.items.front()? {
            QueueItem::Event(event) => (Ok(event.clone()), 1),
            QueueItem::Messages(all) => (Ok(StreamEvent::Message(all.bodies[state.read].clone())), all.bodies.len()),
            QueueItem::Failed(error) => (Err(error.clone()), 1),
        };
        state.read = (state.read + 1) % count;
        if state.read == 0 {
            state.items.pop_front();
        }
        Some(event)
    }
}

impl Drop for Tap {
    /// Wakes the feed, which frees the slot after its last tap.
    fn drop(&mut self) {
        self.queue = Arc::default();
        _ = self.joins.send(Subscriber { queue: Weak::new(), lsn: 0 });
    }
}

impl Subscriber {
    pub(super) fn is_open(&self) -> bool {
        self.queue.strong_count() > 0
    }

    pub(super) fn has_unread(&self) -> bool {
        self.queue.upgrade().is_some_and(|queue| !queue.state.lock().items.is_empty())
    }

    pub(super) fn push(&self, item: QueueItem) {
        self.change(|state| state.items.push_back(item));
    }

    /// Frees what it has not read. It joins again when it reads on.
    pub(super) fn evict(self) {
        self.change(|state| *state = QueueState::default());
    }

    fn change(&self, change: impl FnOnce(&mut QueueState)) {
        if let Some(queue) = self.queue.upgrade() {
            change(&mut queue.state.lock());
            queue.changed.notify_one();
        }
    }
}
