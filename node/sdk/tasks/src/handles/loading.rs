//! Fetches and decodes each value once for all tasks of a peer, and drops it when its handles are gone.

use std::any::TypeId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use shoal_types::{Error, Result, wire};

use super::decoded_cache::{Decoded, Key, Residency};
use super::{HandleStore, StoredValue};
use crate::blocking::wait_for;
use crate::panics::catch_panic;

/// The interval at which the cache is swept, and at which a value that waits for room tries again.
const TICK: Duration = Duration::from_millis(250);

/// While no values arrive, the peers are asked for their holds once in so many ticks.
const IDLE_TICKS: u32 = 12;

/// A value waits so many ticks for running jobs to release their values.
const ROOM_TICKS: u32 = 40;

type Decoder = Box<dyn FnOnce(&StoredValue, Bytes) -> Result<Decoded> + Send>;

/// A request for a decoded value.
pub(super) struct Load {
    key: Key,
    stored: StoredValue,
    residency: Residency,
    decode: Decoder,
    /// The encoded value, if the caller has it.
    pub(super) bytes: Option<Bytes>,
}

impl Load {
    pub(super) fn new<T: Send + Sync + 'static>(
        stored: &StoredValue,
        residency: Residency,
        decode: impl FnOnce(&StoredValue, Bytes) -> Result<T> + Send + 'static,
    ) -> Result<Self> {
        Ok(Self {
            key: (blake3::hash(&wire::encode(stored)?).into(), TypeId::of::<T>()),
            stored: stored.clone(),
            residency,
            decode: Box::new(move |stored, bytes| Ok(Arc::new(decode(stored, bytes)?))),
            bytes: None,
        })
    }
}

/// Answers the waiters of a load when it is dropped, which also happens if the peer stops.
struct RunningLoad {
    store: Arc<HandleStore>,
    key: Key,
    outcome: Result<Decoded>,
}

impl Drop for RunningLoad {
    fn drop(&mut self) {
        let waiters = self.store.cache.lock().finish(&self.key, self.outcome.as_ref().ok());
        waiters.into_iter().for_each(|waiter| drop(waiter.send(self.outcome.clone())));
    }
}

impl HandleStore {
    /// The estimated memory of the decoded values on this peer.
    pub fn decoded_bytes(&self) -> u64 {
        self.cache.lock().used_bytes
    }

    pub(super) async fn load<T: Send + Sync + 'static>(self: &Arc<Self>, load: Load) -> Result<Arc<T>> {
        downcast(self.clone().load_untyped(load).await?)
    }

    /// Like [`HandleStore::load`], on the thread of a task.
    pub(super) fn load_blocking<T: Send + Sync + 'static>(self: &Arc<Self>, load: Load) -> Result<Arc<T>> {
        let cached = self.cache.lock().get(&load.key);
        downcast(cached.map_or_else(|| wait_for(&self.threads, self.clone().load_untyped(load)), Ok)?)
    }

    /// Refuses a value that could never fit into the budget.
    pub(super) fn check_size(&self, type_name: &str, bytes: u64) -> Result<()> {
        let budget = self.cache.lock().budget_bytes;
        if bytes > budget { Err(self.no_room(type_name, bytes)) } else { Ok(()) }
    }

    async fn load_untyped(self: Arc<Self>, load: Load) -> Result<Decoded> {
        let (waiter, outcome) = oneshot::channel();
        let key = load.key;
        let is_first = {
            let mut cache = self.cache.lock();
            if let Some(value) = cache.get(&key) {
                return Ok(value);
            }
            let waiters = cache.loading.entry(key).or_default();
            waiters.push(waiter);
            waiters.len() == 1
        };
        if is_first {
            // The load runs by itself, so that it survives the cancellation of its first caller.
            let mut running = RunningLoad { store: self.clone(), key, outcome: Err(Error::Cancelled) };
            let run = async move {
                running.outcome = running.store.fetch_and_decode(load).await;
                drop(running);
            };
            self.spawner.spawn("load a handle", run.boxed());
        }
        outcome.await.map_err(|_| Error::Cancelled)?
    }

    async fn fetch_and_decode(self: &Arc<Self>, load: Load) -> Result<Decoded> {
        let Load { key, stored, residency, decode, bytes } = load;
        self.reserve(key, &stored, residency).await?;
        let bytes = match bytes {
            Some(bytes) => bytes,
            None => self.read(&stored.blob).await?,
        };
        let store = self.clone();
        let decode = move || {
            store.enter(|| catch_panic(|| decode(&stored, bytes))).map_err(|panic| {
                Error::task_failed(format!("decoding a value of the type {} panicked: {panic}", stored.type_name), "")
            })?
        };
        self.spawner.run_blocking(decode).await.ok_or(Error::Cancelled)?
    }

    async fn reserve(self: &Arc<Self>, key: Key, stored: &StoredValue, residency: Residency) -> Result<()> {
        let bytes = stored.measure.memory_bytes;
        let chunk = stored.blob.chunks().last().map(|chunk| chunk.id);
        for _ in 0..ROOM_TICKS {
            let evicted = self.cache.lock().reserve(key, bytes, chunk, residency);
            if let Some(evicted) = evicted {
                if !std::mem::replace(&mut self.cache.lock().is_swept, true) {
                    self.spawner.spawn("sweep decoded values", self.clone().sweep().boxed());
                }
                self.discard(evicted).await;
                return Ok(());
            }
            if residency == Residency::Optional {
                return Ok(());
            }
            self.check_size(&stored.type_name, bytes)?;
            self.clock.sleep(TICK).await;
        }
        Err(self.no_room(&stored.type_name, bytes))
    }

    /// Evicts the values whose chunks no peer holds, until the cache is empty.
    async fn sweep(self: Arc<Self>) {
        let mut admissions = 0;
        for tick in (0..IDLE_TICKS).cycle() {
            self.clock.sleep(TICK).await;
            let (idle, has_grown) = {
                let mut cache = self.cache.lock();
                if cache.used_bytes == 0 {
                    cache.is_swept = false;
                    return;
                }
                (cache.age(TICK), std::mem::replace(&mut admissions, cache.admissions) != cache.admissions)
            };
            if (has_grown || tick == 0)
                && let Ok(chunks) = self.chunks()
            {
                // If a peer does not answer, the values stay until a later sweep or until their room is needed.
                let unheld = BTreeSet::from_iter(chunks.unheld(idle).await.unwrap_or_default());
                let evicted = self.cache.lock().evict_released(&unheld);
                self.discard(evicted).await;
            }
        }
    }

    /// Drops values where a slow or panicking destructor does no harm.
    async fn discard(&self, values: Vec<Decoded>) {
        if !values.is_empty() {
            self.spawner.run_blocking(move || drop(catch_panic(|| drop(values)))).await;
        }
    }

    fn no_room(&self, type_name: &str, bytes: u64) -> Error {
        let cache = self.cache.lock();
        let what = format!(
            "a broadcast {type_name} needs about {} MiB, but peer {} has {} MiB for such values, of which {} are taken",
            bytes.div_ceil(1 << 20),
            self.peer.short(),
            cache.budget_bytes >> 20,
            cache.used_bytes >> 20,
        );
        let limit = match self.peer_client() {
            Some(_) => "Tasks::worker_memory and the peer's --memory",
            None => "MeshBuilder::memory",
        };
        Error::invalid(what, format!("drop other broadcast values, raise {limit}, or join with a cached dataset"))
    }
}

fn downcast<T: Send + Sync + 'static>(value: Decoded) -> Result<Arc<T>> {
    value.downcast().map_err(|_| Error::bug("a decoded value is not of the type of its key"))
}
