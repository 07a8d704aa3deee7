//! The peer and the ports that a [`Mesh`](crate::Mesh) shares with its tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use shoal_ports::{Clock, Rng, Spawner};
use shoal_runtime::Peer;
use shoal_tasks::{ActorClient, ActorRoute};
use shoal_types::{Error, ErrorClass, JobTerms, RequestId, Result};

/// The pauses before work is tried again that has failed because a peer, a link or a disk did.
const RETRY_PAUSES_MS: [u64; 6] = [100, 400, 1_000, 2_000, 4_000, 8_000];

/// What a [`Mesh`](crate::Mesh) shares with its tasks. They must not keep it alive.
///
/// The methods of a mesh get time, threads and randomness only from here, so they also run in the simulator.
pub struct MeshParts {
    pub(crate) peer: Peer,
    pub(crate) actors: Arc<ActorClient>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) spawner: Arc<dyn Spawner>,
    pub(crate) rng: Arc<dyn Rng>,
    /// The number of jobs that tasks of this peer have waited for.
    waiters: AtomicU64,
    /// How often each task was run or cached.
    pub(crate) runs: parking_lot::Mutex<std::collections::BTreeMap<String, u64>>,
}

impl MeshParts {
    pub fn new(peer: Peer, clock: Arc<dyn Clock>, spawner: Arc<dyn Spawner>, rng: Arc<dyn Rng>) -> Arc<Self> {
        let actors = actor_client(Box::new(peer.clone()), clock.clone(), &*rng);
        Arc::new(Self { peer, actors, clock, spawner, rng, waiters: AtomicU64::new(0), runs: Default::default() })
    }

    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Returns the peer as a task uses it to submit one job. The task's slot is lent out while that job runs.
    ///
    /// # Errors
    /// If too many tasks of this peer are waiting already.
    pub fn waiting_peer(&self) -> Result<Peer> {
        let mut terms = JobTerms::default();
        terms.waiter = Some(RequestId::from_bytes(u128::from(self.waiters.fetch_add(1, Relaxed)).to_le_bytes()));
        let peer = self.peer.with_terms(terms);
        peer.check_waiter()?;
        Ok(peer)
    }

    pub(crate) async fn retry<T, F: Future<Output = Result<T>>>(&self, work: impl Fn() -> F) -> Result<T> {
        retry(&self.clock, work).await
    }
}

pub(crate) fn actor_client(route: Box<dyn ActorRoute>, clock: Arc<dyn Clock>, rng: &dyn Rng) -> Arc<ActorClient> {
    let mut random = [0; 16];
    rng.fill(&mut random);
    ActorClient::new(route, clock, u128::from_le_bytes(random))
}

/// Repeats work whose failure may pass, for about 15 seconds.
pub(crate) async fn retry<T, F: Future<Output = Result<T>>>(clock: &Arc<dyn Clock>, work: impl Fn() -> F) -> Result<T> {
    for pause_ms in RETRY_PAUSES_MS {
        match work().await {
            Err(error) if may_pass(&error) => tracing::info!(%error, "trying again"),
            outcome => return outcome,
        }
        clock.sleep(Duration::from_millis(pause_ms)).await;
    }
    work().await
}

fn may_pass(error: &Error) -> bool {
    match error {
        Error::Exhausted { cause, .. } => may_pass(cause),
        Error::DiskFull { .. } => false,
        other => other.class() == ErrorClass::Retry,
    }
}
