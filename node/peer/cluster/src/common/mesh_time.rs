//! The mesh time: the median of the members' wall clocks. See `docs/design/time.md`.
//!
//! [`MeshClock`] replaces the clock port of a node, so every service reads the mesh time unless it asks for the
//! machine's by name.

mod estimate;
mod sampling;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use shoal_ports::Clock;
use shoal_types::{Layout, PeerId};
use tokio::sync::{Mutex as AsyncMutex, Notify};

use self::estimate::{Company, Estimate};

/// A machine's clocks, with the wall clock corrected to the mesh time.
pub struct MeshClock {
    machine: Arc<dyn Clock>,
    estimate: Mutex<Estimate>,
    /// The machine's wall clock has jumped.
    jumped: Notify,
    /// Held while an operation waits for samples, so that concurrent operations share one round.
    sampling: AsyncMutex<()>,
    /// The version of the member table at which an operation has waited for samples in vain.
    unanswered_at: Mutex<Option<u64>>,
}

impl MeshClock {
    pub(super) fn new(machine: Arc<dyn Clock>) -> Self {
        Self {
            machine,
            estimate: Mutex::default(),
            jumped: Notify::new(),
            sampling: AsyncMutex::default(),
            unanswered_at: Mutex::default(),
        }
    }

    /// Returns the time up to which expired data may be deleted, in ms since the epoch.
    ///
    /// This is normally [`Clock::wall_ms`]. It is the earlier time while the members' clocks are split evenly, and zero
    /// until this peer has compared its clock with another member's.
    pub fn expiry_ms(&self) -> u64 {
        self.read(|estimate| estimate.expiry_ms())
    }

    /// Returns the mesh time, or `None` while it is unknown or in dispute.
    pub fn agreed_ms(&self) -> Option<u64> {
        self.read(|estimate| estimate.agreed_ms())
    }

    /// Returns the uncorrected wall clock, for diagnostics and to notice that the machine has slept.
    pub fn machine_ms(&self) -> u64 {
        self.machine.wall_ms()
    }

    pub(super) fn note_layout(&self, me: PeerId, layout: Option<&Layout>) {
        let company = match layout {
            None => Company::NoMesh,
            Some(layout) if layout.groups().flatten().all(|member| member.id == me) => Company::Alone,
            Some(_) => Company::Others,
        };
        self.read(|estimate| estimate.set_company(company));
    }

    /// Advances the estimate to the present, so that no caller sees a jump of the machine's clock.
    fn read<T>(&self, visit: impl FnOnce(&mut Estimate) -> T) -> T {
        let mut estimate = self.estimate.lock();
        if estimate.advance(self.machine.now(), self.machine.wall_ms()) {
            *self.unanswered_at.lock() = None;
            self.jumped.notify_one();
        }
        visit(&mut estimate)
    }
}

impl Clock for MeshClock {
    fn now(&self) -> Duration {
        self.machine.now()
    }

    fn wall_ms(&self) -> u64 {
        self.read(|estimate| estimate.now_ms())
    }

    fn sleep(&self, delay: Duration) -> BoxFuture<'static, ()> {
        self.machine.sleep(delay)
    }
}
