//! The memory that all uploads of a peer share.
//!
//! ```text
//!   client ─▶ receiving half ─▶ sending half ─▶ owners
//!                  │ no room        ▲ waits for room
//!                  └──▶ spool ──────┘
//! ```
//!
//! An upload never waits for the receiving half, which is held for as long as a client takes: it spills instead.
//! It waits for the sending half, but never holds that while it waits for its client or for more of it. So uploads
//! cannot deadlock, and a slow client stops nobody.

use std::sync::Arc;

use parking_lot::Mutex;
use shoal_types::{Error, Result};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::objects::Objects;

/// So many bytes of each upload are not counted, so that short ones neither wait nor spill.
pub(super) const FREE_BYTES: usize = 64 << 10;

/// The budget of a peer that is given none.
const BUDGET_BYTES: u64 = 1 << 30;

/// The largest half: a semaphore is asked in 32 bits.
const HALF_BYTES_MAX: u64 = 2 << 30;

/// An upload waits for memory for so many times the time limit of sending a chunk. Then the peer is busy.
const WAIT_TIMES: u32 = 5;

/// A share of the sending half, or `None` for bytes that are not counted.
pub type SendingRoom = Option<OwnedSemaphorePermit>;

pub(super) struct UploadMemory(Mutex<Halves>);

#[derive(Clone)]
struct Halves {
    half_bytes: usize,
    receiving: Arc<Semaphore>,
    sending: Arc<Semaphore>,
}

impl Halves {
    fn of(bytes: u64) -> Self {
        let half_bytes = (bytes / 2).clamp(1, HALF_BYTES_MAX) as usize;
        let half = || Arc::new(Semaphore::new(half_bytes));
        Self { half_bytes, receiving: half(), sending: half() }
    }
}

impl Default for UploadMemory {
    fn default() -> Self {
        Self(Mutex::new(Halves::of(BUDGET_BYTES)))
    }
}

/// A share of the receiving half. It is given back when it is dropped.
pub(super) struct ReceivingRoom {
    half: Arc<Semaphore>,
    bytes: usize,
}

impl ReceivingRoom {
    /// Takes more, if there is as much.
    pub(super) fn try_grow(&mut self, bytes: usize) -> bool {
        let permit = u32::try_from(bytes).ok().and_then(|bytes| self.half.try_acquire_many(bytes).ok());
        let Some(permit) = permit else { return false };
        permit.forget();
        self.bytes += bytes;
        true
    }

    /// Makes it the room for a buffer of `bytes`, if there is as much.
    pub(super) fn try_resize(&mut self, bytes: usize) -> bool {
        let counted = bytes.saturating_sub(FREE_BYTES);
        if counted > self.bytes {
            return self.try_grow(counted - self.bytes);
        }
        self.half.add_permits(self.bytes - counted);
        self.bytes = counted;
        true
    }
}

impl Drop for ReceivingRoom {
    fn drop(&mut self) {
        self.half.add_permits(self.bytes);
    }
}

impl Objects {
    /// Sets the memory of all uploads that begin from now on.
    pub fn limit_upload_memory(&self, bytes: u64) {
        *self.upload_memory.0.lock() = Halves::of(bytes);
    }

    /// The memory of all uploads.
    pub fn upload_memory_bytes(&self) -> u64 {
        2 * self.upload_memory.0.lock().half_bytes as u64
    }

    /// An empty share of the receiving half.
    pub(super) fn receiving_room(&self) -> ReceivingRoom {
        ReceivingRoom { half: self.upload_memory.0.lock().receiving.clone(), bytes: 0 }
    }

    /// Waits for a share of the sending half, unless `bytes` are too few to count.
    pub(super) async fn sending_room(&self, bytes: usize) -> Result<SendingRoom> {
        if bytes <= FREE_BYTES { Ok(None) } else { self.wait_for_room(bytes).await.map(Some) }
    }

    /// Waits for a share of the sending half, first come, first served. What is larger than the half takes all of it.
    pub(super) async fn wait_for_room(&self, bytes: usize) -> Result<OwnedSemaphorePermit> {
        let Halves { half_bytes, sending, .. } = self.upload_memory.0.lock().clone();
        let bytes = u32::try_from(bytes.min(half_bytes)).unwrap_or(u32::MAX);
        if let Ok(room) = sending.clone().try_acquire_many_owned(bytes) {
            return Ok(room);
        }
        let room = async { sending.acquire_many_owned(bytes).await.map_err(|_| self.not_ready("it is stopping")) };
        let waited = self.timeout("waiting for memory", self.config.timing.chunk * WAIT_TIMES, room).await;
        waited.map_err(|_| Error::Busy { peer: self.me, retry_after_ms: 1_000 })
    }
}
