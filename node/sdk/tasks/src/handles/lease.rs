//! Keeps the chunks of handles alive, also after the handles have been serialized into a job.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use shoal_runtime::{HeldChunks, Peer};
use shoal_types::{ChunkRef, ErrorClass, JobId, Result};

/// Attempts to record the chunks of a detached job. Each waits for a quorum by itself.
const PIN_ATTEMPTS: u32 = 3;

thread_local! {
    /// The leases that were serialized within [`Lease::capture`], and the addresses of their holds.
    static CAPTURED: RefCell<Option<Captured>> = const { RefCell::new(None) };
}

type Captured = (Lease, BTreeSet<usize>);

/// Keeps chunks in the mesh until its last clone is dropped, or this peer is gone.
#[derive(Clone, Default)]
pub(crate) struct Lease(Vec<Arc<Hold>>);

/// Chunks that this peer holds until the guard is dropped.
pub(crate) struct Hold {
    pub(super) chunks: Vec<ChunkRef>,
    _guard: Box<dyn Send + Sync>,
}

impl Hold {
    pub(super) fn new(chunks: Vec<ChunkRef>, guard: impl Send + Sync + 'static) -> Self {
        Self { chunks, _guard: Box::new(guard) }
    }
}

impl From<HeldChunks> for Hold {
    fn from(held: HeldChunks) -> Self {
        Self::new(held.chunks.clone(), held)
    }
}

/// Restores the outer capture, even after a panic.
struct OuterCapture(Option<Captured>);

impl Drop for OuterCapture {
    fn drop(&mut self) {
        CAPTURED.set(self.0.take());
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lease").field("holds", &self.0.len()).finish()
    }
}

impl Lease {
    /// Runs `encode`, and also returns a lease on the data of all handles that it has serialized.
    pub(crate) fn capture<T>(encode: impl FnOnce() -> T) -> (T, Self) {
        let _outer = OuterCapture(CAPTURED.replace(Some(Captured::default())));
        let value = encode();
        (value, CAPTURED.take().unwrap_or_default().0)
    }

    pub(super) fn note_serialized(&self) {
        CAPTURED.with_borrow_mut(|captured| {
            if let Some((lease, seen)) = captured {
                lease.0.extend(self.0.iter().filter(|held| seen.insert(Arc::as_ptr(held).addr())).cloned());
            }
        });
    }

    pub(crate) fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        self.0.iter().flat_map(|held| &held.chunks)
    }

    pub(crate) fn add(&mut self, held: impl Into<Hold>) {
        self.0.push(Arc::new(held.into()));
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Has the mesh keep the chunks until a detached job has ended.
    pub(crate) async fn pin(&self, peer: &Peer, job: JobId) -> Result<()> {
        let chunks: BTreeMap<_, _> = self.chunks().map(|it| (it.id, it)).collect();
        if chunks.is_empty() {
            return Ok(());
        }
        let chunks: Vec<_> = chunks.into_values().cloned().collect();
        for _ in 1..PIN_ATTEMPTS {
            match peer.pin_job_inputs(job, chunks.clone()).await {
                Err(error) if error.class() == ErrorClass::Retry => {}
                outcome => return outcome,
            }
        }
        peer.pin_job_inputs(job, chunks).await
    }
}
