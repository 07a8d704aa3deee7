//! Tracks which peers are sick: alive, but with a disk that fails or hangs. See `docs/design/sick-disks.md`.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{Either, select};
use parking_lot::Mutex;
use shoal_ports::StoreUsage;
use shoal_types::{DiskState, Error, PeerId, Result};
use tokio::sync::Semaphore;

pub use crate::common::disk_watchdog::DiskCall;
use crate::common::disk_watchdog::DiskWatchdog;
use crate::common::node::Node;
use crate::common::watch::Watch;

/// A report of a sick disk expires after so long, unless its peer repeats it.
const REPORT_VALID_FOR: Duration = Duration::from_secs(15);

/// The cause in a report is cut off after so many characters.
const WHY_CHARS_MAX: usize = 300;

/// The most threads that [`Node::on_disk`] uses for one kind of call. A disk that hangs leaves the others free.
const THREADS_MAX: usize = 32;

/// A peer whose disk fails or hangs.
#[derive(Debug, Clone)]
pub struct SickDisk {
    /// The cause, as that peer reports it.
    pub why: String,
    /// When this peer first heard of it, by the monotonic clock.
    pub since: Duration,
    reported: Duration,
}

/// The health of this peer's disk, and what other peers have reported of theirs.
pub struct Disks {
    watchdog: Arc<Mutex<DiskWatchdog>>,
    /// Changes at each tick during a hang.
    hangs: Watch<()>,
    threads: [Arc<Semaphore>; DiskCall::COUNT],
    /// What the store said when it last answered.
    last_status: Mutex<(StoreUsage, DiskState)>,
    is_layout_unstored: AtomicBool,
    /// This peer is among them if it is sick.
    sick: Mutex<BTreeMap<PeerId, SickDisk>>,
}

/// A call to the disk, which is pending until this is dropped.
pub struct PendingCall {
    watchdog: Arc<Mutex<DiskWatchdog>>,
    call: DiskCall,
    number: u64,
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        self.watchdog.lock().end(self.call, self.number);
    }
}

impl Default for Disks {
    fn default() -> Self {
        Self {
            watchdog: Arc::default(),
            hangs: Watch::new(()),
            threads: std::array::from_fn(|_| Arc::new(Semaphore::new(THREADS_MAX))),
            last_status: Mutex::default(),
            is_layout_unstored: AtomicBool::new(false),
            sick: Mutex::default(),
        }
    }
}

impl Disks {
    /// Whether a peer's disk fails or hangs. A full disk does not count.
    pub fn is_sick(&self, peer: PeerId) -> bool {
        self.sick.lock().contains_key(&peer)
    }

    /// All peers whose disks fail or hang.
    pub fn sick(&self) -> BTreeMap<PeerId, SickDisk> {
        self.sick.lock().clone()
    }

    /// Has the watchdog time a call. Move the result into the blocking work.
    pub fn begin(&self, call: DiskCall) -> PendingCall {
        PendingCall { watchdog: self.watchdog.clone(), call, number: self.watchdog.lock().begin(call) }
    }

    /// Whether such calls hang here.
    pub fn hangs(&self, call: DiskCall) -> bool {
        self.watchdog.lock().hangs(call)
    }

    /// Whether calls of any kind hang here.
    pub fn has_hang(&self) -> bool {
        self.watchdog.lock().hanging().is_some()
    }

    /// Whether this peer follows a layout that it could not store. Its acceptor is then behind that layout.
    pub fn is_layout_unstored(&self) -> bool {
        self.is_layout_unstored.load(Ordering::SeqCst)
    }

    /// Records whether the layout that is published next is missing from the disk.
    pub fn set_layout_unstored(&self, is_unstored: bool) {
        self.is_layout_unstored.store(is_unstored, Ordering::SeqCst);
    }

    /// Records what the store has said of its disk.
    pub fn note_status(&self, usage: StoreUsage, state: DiskState) {
        *self.last_status.lock() = (usage, state);
    }

    fn status(&self) -> (StoreUsage, DiskState) {
        let (usage, state) = self.last_status.lock().clone();
        let hanging = self.watchdog.lock().hanging();
        (usage, hanging.map_or(state, |call| DiskState::Failed { why: call.hang().into() }))
    }
}

impl Node {
    /// Runs a call to the store like [`Node::blocking`], but does not wait for a disk that hangs.
    ///
    /// # Errors
    /// [`Error::DiskFailed`] once such calls hang. Work that has begun may still take effect.
    pub async fn on_disk<T: Send + 'static>(
        &self,
        call: DiskCall,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let done = async {
            let thread = self.disks.threads[call as usize].clone().acquire_owned().await;
            let held = (thread, self.disks.begin(call));
            self.blocking(move || {
                let _held = held;
                work()
            })
            .await
        };
        match select(Box::pin(self.until_disk_hangs(call)), pin!(done)).await {
            Either::Left((error, _)) => Err(error),
            Either::Right((done, _)) => done,
        }
    }

    async fn until_disk_hangs(&self, call: DiskCall) -> Error {
        loop {
            let seen = self.disks.hangs.version();
            if let Err(error) = self.require_no_hang(call) {
                return error;
            }
            self.disks.hangs.after(seen).await;
        }
    }

    /// Fails with [`Error::DiskFailed`] while such calls hang.
    pub fn require_no_hang(&self, call: DiskCall) -> Result<()> {
        match self.disks.hangs(call) {
            true => Err(Error::DiskFailed { peer: self.me, why: call.hang().into() }),
            false => Ok(()),
        }
    }

    /// Fails with [`Error::DiskFailed`] while the registers here do not belong to the published layout.
    pub fn require_stored_layout(&self) -> Result<()> {
        match self.disks.is_layout_unstored() {
            true => Err(Error::DiskFailed { peer: self.me, why: UNSTORED_LAYOUT.into() }),
            false => Ok(()),
        }
    }

    /// The usage and the state of the disk here. A disk that hangs counts as failed, and has its last known usage.
    pub async fn disk_status(&self) -> (StoreUsage, DiskState) {
        let store = self.ports.store.clone();
        let ask = move || Ok((store.usage().unwrap_or_default(), store.disk()));
        if !self.disks.has_hang()
            && let Ok((usage, state)) = self.on_disk(DiskCall::Status, ask).await
        {
            self.disks.note_status(usage, state);
        }
        self.disks.status()
    }

    /// Advances the watchdog and expires old reports. Returns why the disk here is sick, if it is.
    pub fn tick_disks(&self) -> Option<String> {
        self.disks.watchdog.lock().tick();
        self.disks.hangs.change(|_| self.disks.has_hang());
        let why = match self.disks.status().1 {
            DiskState::Failed { why } | DiskState::Gone { why } => Some(why),
            DiskState::Fine | DiskState::Full { .. } | DiskState::FullForNames { .. } => {
                self.disks.is_layout_unstored().then(|| UNSTORED_LAYOUT.into())
            }
        };
        self.note_disk_report(self.me, why.as_deref());
        for (peer, disk) in self.disks.sick() {
            if self.ports.clock.now() > disk.reported + REPORT_VALID_FOR {
                self.note_disk_report(peer, None);
            }
        }
        why
    }

    /// Records why a peer's disk is sick, or that it works. A change wakes all who watch the members.
    pub fn note_disk_report(&self, peer: PeerId, why: Option<&str>) {
        let reported = self.ports.clock.now();
        let mut sick = self.disks.sick.lock();
        let before = sick.remove(&peer).map(|disk| disk.since);
        if let Some(why) = why {
            let why = why.chars().take(WHY_CHARS_MAX).collect();
            sick.insert(peer, SickDisk { why, since: before.unwrap_or(reported), reported });
        }
        drop(sick);
        match (before, why) {
            (None, Some(why)) => tracing::warn!(peer = %peer.short(), why, "a disk has failed, and is avoided"),
            (Some(_), None) => tracing::info!(peer = %peer.short(), "a disk is no longer reported as failed"),
            (None, None) | (Some(_), Some(_)) => return,
        }
        self.members.change(|_| true);
    }
}

const UNSTORED_LAYOUT: &str = "it could not store the latest layout";
