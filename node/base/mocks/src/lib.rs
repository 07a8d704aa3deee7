//! Ports that touch nothing, for the tests of a peer's services.
//!
//! [`ports`] are all of them for a peer by itself. A test replaces those that it is
//! about: a [`Network`] that answers, a clock that [hurries](Hurry).
//!
//! This crate is internal to Shoal and may change in any release.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;
use shoal_messages::Response;
use shoal_ports::{
    BoxFuture, Clock, Cut, Cutter, Flow, FlowReader, FlowWriter, FrameStream, Inbound, Planning, Ports, RegisterPut,
    Rng, Spawner, StoreUsage, TaskHandle, TaskIo, Transport, TransportStats,
};
use shoal_types::{
    Ballot, ChunkId, DiskState, Error, Format, JobId, JobPlan, OutputId, PeerId, PeerInfo, Query, RegisterEntry,
    RegisterKey, RegisterPlace, RegisterSpan, Result, Secrets, TaskReport, TaskSpec, wire,
};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;

/// What a peer reports about itself, with `n` for its id.
pub fn info(n: u8) -> PeerInfo {
    PeerInfo {
        id: PeerId::from_bytes([n; 32]),
        name: "alone".into(),
        zone: String::new(),
        weight: 100,
        addresses: vec![],
        version: "0".into(),
        incarnation: 1,
        machine: 1,
        pid: 1,
        slots: 2,
        gateway: None,
        leaves: false,
        revision: 0,
        mesh: None,
        replicas: None,
        is_guest: false,
    }
}

/// Ports that do nothing, except for the transport.
pub fn ports(transport: Arc<Network>) -> Ports {
    Ports {
        transport,
        store: Arc::new(Store::default()),
        compute: Arc::new(Compute::default()),
        rust: None,
        clock: Arc::new(Time::default()),
        rng: Arc::new(Numbers::default()),
        spawner: Arc::new(Tasks::default()),
        files: None,
        connector: None,
    }
}

/// A network without other peers, unless set otherwise.
pub struct Network {
    local: PeerId,
    events: Mutex<Option<mpsc::Sender<Inbound>>>,
    /// The number of first calls that get no answer.
    unanswered: AtomicU32,
    answered: AtomicU32,
    answer: Mutex<Response>,
    /// What opening a flow does, and how many were opened.
    opening: watch::Sender<Opening>,
    opened: AtomicU32,
}

#[derive(Clone)]
enum Opening {
    Fails,
    Waits,
    /// Every peer sends this plan fragment, or this chunk.
    Fragment(Bytes),
    /// Every peer sends this error.
    Refuses(Error),
}

impl Network {
    pub fn new(local: PeerId, events: mpsc::Sender<Inbound>) -> Self {
        Self {
            local,
            events: Mutex::new(Some(events)),
            unanswered: AtomicU32::new(u32::MAX),
            answered: AtomicU32::new(0),
            answer: Mutex::new(Response::Done),
            opening: watch::Sender::new(Opening::Fails),
            opened: AtomicU32::new(0),
        }
    }

    /// Has calls answered, after so many that are not.
    pub fn answers_after(&self, unanswered: u32) {
        self.unanswered.store(unanswered, Ordering::Relaxed);
    }

    pub fn answered(&self) -> u32 {
        self.answered.load(Ordering::Relaxed)
    }

    pub fn has_fragment(&self, fragment: &Bytes) {
        self.opening.send_replace(Opening::Fragment(fragment.clone()));
    }

    /// Has new flows wait until something else is set.
    pub fn opens_when_told(&self) {
        self.opening.send_replace(Opening::Waits);
    }

    /// Has every peer refuse flows.
    pub fn refuses(&self, error: &Error) {
        self.opening.send_replace(Opening::Refuses(error.clone()));
    }

    /// Sets the answer to calls.
    pub fn answers(&self, answer: Response) {
        *self.answer.lock() = answer;
    }

    pub fn opens_nothing(&self) {
        self.opening.send_replace(Opening::Fails);
    }

    pub fn opened(&self) -> u32 {
        self.opened.load(Ordering::Relaxed)
    }

    /// Something comes from another peer.
    pub async fn comes(&self, event: Inbound) {
        let events = self.events.lock().clone();
        assert!(events.unwrap().send(event).await.is_ok());
    }
}

fn nobody(peer: PeerId) -> Error {
    Error::Unreachable { peer, why: "there is nobody".into() }
}

impl Transport for Network {
    fn local(&self) -> PeerId {
        self.local
    }

    fn addresses(&self) -> Vec<String> {
        vec![]
    }

    fn admit_by(&self, _: &Secrets) -> Result<()> {
        Ok(())
    }

    fn present(&self, _: PeerInfo) {}

    fn gossip(&self, _: PeerId, _: Bytes) {}

    fn call(&self, to: PeerId, _: Bytes, _: Duration) -> BoxFuture<'static, Result<Bytes>> {
        let fewer = self.unanswered.load(Ordering::Relaxed).checked_sub(1);
        let answer = match fewer {
            Some(fewer) => {
                self.unanswered.store(fewer, Ordering::Relaxed);
                Err(nobody(to))
            }
            None => {
                self.answered.fetch_add(1, Ordering::Relaxed);
                Response::encode(&Ok(self.answer.lock().clone()))
            }
        };
        std::future::ready(answer).boxed()
    }

    fn open(&self, to: PeerId, _: Bytes) -> BoxFuture<'static, Result<Flow>> {
        self.opened.fetch_add(1, Ordering::Relaxed);
        let mut opening = self.opening.subscribe();
        async move {
            let told = opening.wait_for(|opening| !matches!(opening, Opening::Waits)).await;
            match told.as_deref() {
                Ok(Opening::Fragment(fragment)) => {
                    let length = wire::named::encode(&Ok::<u32, Error>(fragment.len() as u32))?;
                    Ok(Frames::flow([length, fragment.clone()]))
                }
                Ok(Opening::Refuses(error)) => {
                    Ok(Frames::flow([wire::named::encode(&Err::<u32, Error>(error.clone()))?]))
                }
                Ok(Opening::Fails | Opening::Waits) | Err(_) => Err(nobody(to)),
            }
        }
        .boxed()
    }

    fn learn(&self, _: PeerId, _: &[String]) {}

    fn dial(&self, _: String) {}

    fn knock(&self, _: String) -> BoxFuture<'static, Result<()>> {
        std::future::ready(Err(nobody(self.local))).boxed()
    }

    fn forget(&self, _: PeerId) {}

    fn stats(&self) -> TransportStats {
        TransportStats::default()
    }

    fn close(&self) -> BoxFuture<'static, ()> {
        self.events.lock().take();
        std::future::ready(()).boxed()
    }
}

/// The other side of a flow: it sends these frames, then nothing for ever, and accepts
/// everything.
pub struct Frames(VecDeque<Bytes>);

impl Frames {
    pub fn flow(frames: impl IntoIterator<Item = Bytes>) -> Flow {
        Flow { writer: Box::new(Self(VecDeque::new())), reader: Box::new(Self(frames.into_iter().collect())) }
    }
}

impl FlowReader for Frames {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Bytes>>> {
        match self.0.pop_front() {
            Some(frame) => std::future::ready(Ok(Some(frame))).boxed(),
            None => std::future::pending().boxed(),
        }
    }
}

impl FlowWriter for Frames {
    fn send(&mut self, _: Bytes) -> BoxFuture<'_, Result<()>> {
        std::future::ready(Ok(())).boxed()
    }

    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        std::future::ready(Ok(())).boxed()
    }
}

/// A store in memory.
#[derive(Default)]
pub struct Store {
    chunks: Mutex<BTreeMap<ChunkId, Bytes>>,
    registers: Mutex<BTreeMap<RegisterKey, RegisterEntry>>,
    notes: Mutex<BTreeMap<String, Bytes>>,
    scans: AtomicU32,
}

impl Store {
    /// Pages of registers that were read.
    pub fn scans(&self) -> u32 {
        self.scans.load(Ordering::Relaxed)
    }
}

impl shoal_ports::Store for Store {
    fn chunk_put(&self, id: ChunkId, bytes: &[u8]) -> Result<()> {
        self.chunks.lock().insert(id, Bytes::copy_from_slice(bytes));
        Ok(())
    }

    fn chunk_len(&self, id: ChunkId) -> Result<Option<u32>> {
        Ok(self.chunks.lock().get(&id).map(|bytes| bytes.len() as u32))
    }

    fn chunk_get(&self, id: ChunkId, range: Option<(u32, u32)>) -> Result<Option<Bytes>> {
        let cut = |bytes: &Bytes| {
            range.map_or(bytes.clone(), |(from, to)| bytes.slice(from as usize..(to as usize).min(bytes.len())))
        };
        Ok(self.chunks.lock().get(&id).map(cut))
    }

    fn chunk_is_set_aside(&self, _: ChunkId) -> Result<bool> {
        // Nothing rots in memory.
        Ok(false)
    }

    fn chunk_delete(&self, id: ChunkId) -> Result<()> {
        self.chunks.lock().remove(&id);
        Ok(())
    }

    fn chunk_list(&self, after: Option<ChunkId>, limit: usize) -> Result<Vec<ChunkId>> {
        Ok(self.chunks.lock().keys().filter(|id| Some(**id) > after).take(limit).copied().collect())
    }

    fn register_get(&self, key: &RegisterKey) -> Result<Option<RegisterEntry>> {
        Ok(self.registers.lock().get(key).cloned())
    }

    fn register_put(&self, puts: &[RegisterPut]) -> Result<()> {
        self.registers.lock().extend(puts.iter().map(|put| (put.entry.key.clone(), put.entry.clone())));
        Ok(())
    }

    fn register_forget(&self, keys: &[RegisterKey], _: Ballot) -> Result<()> {
        self.registers.lock().retain(|key, _| !keys.contains(key));
        Ok(())
    }

    fn register_horizon(&self) -> Result<Ballot> {
        Ok(Ballot::ZERO)
    }

    fn register_clear(&self) -> Result<()> {
        self.registers.lock().retain(|key, _| matches!(key, RegisterKey::Layout(..)));
        Ok(())
    }

    fn register_scan(
        &self,
        span: &RegisterSpan,
        after: Option<&RegisterPlace>,
        limit: usize,
    ) -> Result<Vec<RegisterEntry>> {
        self.scans.fetch_add(1, Ordering::Relaxed);
        let registers = self.registers.lock();
        let is_behind =
            |key: &RegisterKey| span.contains(key) && after.is_none_or(|after| key.place().as_ref() > Some(after));
        Ok(registers.values().filter(|entry| is_behind(&entry.key)).take(limit).cloned().collect())
    }

    fn note_get(&self, name: &str) -> Result<Option<Bytes>> {
        Ok(self.notes.lock().get(name).cloned())
    }

    fn note_put(&self, name: &str, value: &[u8]) -> Result<()> {
        self.notes.lock().insert(name.into(), Bytes::copy_from_slice(value));
        Ok(())
    }

    fn usage(&self) -> Result<StoreUsage> {
        Ok(StoreUsage::default())
    }

    fn disk(&self) -> DiskState {
        DiskState::Fine
    }
}

/// A query or plan fragment that never ends.
pub const WAIT: &str = "wait";

/// An engine that can do nothing but wait.
#[derive(Default)]
pub struct Compute {
    running: Arc<AtomicUsize>,
    begun: AtomicUsize,
}

impl Compute {
    /// All tasks that it was given.
    pub fn begun(&self) -> usize {
        self.begun.load(Ordering::Relaxed)
    }

    /// Tasks that it ponders.
    pub fn running(&self) -> usize {
        self.running.load(Ordering::Relaxed)
    }
}

/// The query, and the fragment, at which [`Compute`] panics.
pub const PANIC: &str = "a planned panic";

/// Counts a task as running for as long as it lives.
struct Pondered(Arc<AtomicUsize>);

impl Drop for Pondered {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl shoal_ports::Compute for Compute {
    fn plan(&self, query: Query, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        match query.sql.as_str() {
            WAIT => std::future::pending().boxed(),
            PANIC => std::panic::resume_unwind(Box::new(PANIC)),
            _ => std::future::ready(Err(Error::bug("no engine"))).boxed(),
        }
    }

    fn run(&self, _: TaskSpec, fragment: Bytes, _: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        self.begun.fetch_add(1, Ordering::Relaxed);
        assert!(fragment != PANIC, "{PANIC}");
        if fragment != WAIT {
            return std::future::ready(Err(Error::bug("no engine"))).boxed();
        }
        self.running.fetch_add(1, Ordering::Relaxed);
        let pondered = Pondered(self.running.clone());
        async move {
            let _pondered = pondered;
            std::future::pending().await
        }
        .boxed()
    }

    fn output(&self, _: OutputId, _: u32) -> Result<FrameStream> {
        Err(Error::bug("no engine"))
    }

    fn forget(&self, _: shoal_types::JobId) {}

    fn release(&self, _: JobId) {}

    fn cutter(&self, _: &str, _: Format) -> Box<dyn Cutter> {
        Box::new(Whole(vec![]))
    }

    fn ends_record(&self, _: &str, _: Format, _: &[u8]) -> bool {
        false
    }
}

/// Makes one chunk of everything.
struct Whole(Vec<u8>);

impl Cutter for Whole {
    fn push(&mut self, bytes: Bytes) -> Result<Vec<Cut>> {
        self.0.extend_from_slice(&bytes);
        Ok(vec![])
    }

    fn finish(&mut self) -> Result<Vec<Cut>> {
        let whole = std::mem::take(&mut self.0);
        Ok(if whole.is_empty() { vec![] } else { vec![whole.into()] })
    }
}

/// The real time, by a wall clock that stands still.
pub struct Time {
    started: tokio::time::Instant,
    wall_ms: u64,
}

impl Time {
    pub fn at(wall_ms: u64) -> Self {
        Self { started: tokio::time::Instant::now(), wall_ms }
    }
}

impl Default for Time {
    fn default() -> Self {
        Self::at(0)
    }
}

impl Clock for Time {
    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        self.wall_ms
    }

    fn sleep(&self, delay: Duration) -> BoxFuture<'static, ()> {
        tokio::time::sleep(delay).boxed()
    }
}

/// A clock without waiting: each sleep is over at once and moves it on.
#[derive(Default)]
pub struct Hurry(Mutex<Duration>);

impl Clock for Hurry {
    fn now(&self) -> Duration {
        *self.0.lock()
    }

    fn wall_ms(&self) -> u64 {
        0
    }

    fn sleep(&self, delay: Duration) -> BoxFuture<'static, ()> {
        *self.0.lock() += delay;
        std::future::ready(()).boxed()
    }
}

/// Counts.
#[derive(Default)]
pub struct Numbers(AtomicU64);

impl Rng for Numbers {
    fn next_u64(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

/// Tasks that can be ended all at once.
#[derive(Default)]
pub struct Tasks(Mutex<Vec<AbortHandle>>);

impl Tasks {
    pub fn abort_all(&self) {
        for task in self.0.lock().drain(..) {
            task.abort();
        }
    }
}

impl Spawner for Tasks {
    fn spawn(&self, _: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        let handle = tokio::spawn(task).abort_handle();
        self.0.lock().push(handle.clone());
        TaskHandle::new(move || handle.abort())
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }
}
