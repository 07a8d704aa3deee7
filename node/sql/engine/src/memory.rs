//! The memory pool of one task.

pub(crate) mod budget;

use std::fmt;
use std::sync::Arc;

use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, human_readable_size,
};
use parking_lot::{Mutex, MutexGuard};
use shoal_arrow::allowance::READER;

use self::budget::MemoryAccount;

/// The name under which a hash table that tasks share is charged. Chance decides which task builds it, so it counts
/// for the peer only: that task would otherwise spill earlier than the others.
pub const SHARED_TABLE: &str = "the shared build side of a join";

/// Limits the memory that the operators of one task use.
///
/// Operators that can spill share one half equally. Before one spills, it merges what it holds, which takes about as
/// much again. DataFusion's own pool gives them everything, so a sort of long texts fails where it should spill.
#[derive(Debug)]
pub struct TaskMemory {
    bytes: usize,
    used: Mutex<BytesInUse>,
    account: Arc<MemoryAccount>,
}

#[derive(Debug, Default)]
struct BytesInUse {
    by_spilling: usize,
    by_others: usize,
    /// These count for the peer only.
    for_peer: usize,
    spilling: usize,
}

impl BytesInUse {
    fn of(&mut self, consumer: &MemoryConsumer) -> &mut usize {
        match consumer.name() {
            READER | SHARED_TABLE => &mut self.for_peer,
            _ if consumer.can_spill() => &mut self.by_spilling,
            _ => &mut self.by_others,
        }
    }
}

impl TaskMemory {
    pub fn new(bytes: u64, account: Arc<MemoryAccount>) -> Self {
        Self { bytes: usize::try_from(bytes).unwrap_or(usize::MAX), used: Mutex::default(), account }
    }

    fn used(&self) -> MutexGuard<'_, BytesInUse> {
        self.used.lock()
    }
}

impl fmt::Display for TaskMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes for a task", self.bytes)
    }
}

impl MemoryPool for TaskMemory {
    fn name(&self) -> &'static str {
        "task"
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.used().spilling += usize::from(consumer.can_spill());
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.used().spilling -= usize::from(consumer.can_spill());
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        *self.used().of(reservation.consumer()) += additional;
        self.account.take(additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        *self.used().of(reservation.consumer()) -= shrink;
        self.account.give_back(shrink);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> DfResult<()> {
        let mut used = self.used();
        let consumer = reservation.consumer();
        let free = self.bytes.saturating_sub(used.by_spilling + used.by_others);
        let room = if consumer.can_spill() {
            let share = self.bytes / 2 / used.spilling.max(1);
            free.min(share.saturating_sub(reservation.size()))
        } else {
            free
        };
        if additional > room && !matches!(consumer.name(), READER | SHARED_TABLE) {
            return Err(DataFusionError::ResourcesExhausted(format!(
                "{} needs {} more, and {} of {} are left",
                consumer.name(),
                human_readable_size(additional),
                human_readable_size(room),
                human_readable_size(self.bytes)
            )));
        }
        if !self.account.try_take(additional) {
            return Err(DataFusionError::Execution("the peer is out of memory".into()));
        }
        *used.of(consumer) += additional;
        Ok(())
    }

    fn reserved(&self) -> usize {
        let used = self.used();
        used.by_spilling + used.by_others
    }

    fn memory_limit(&self) -> MemoryLimit {
        MemoryLimit::Finite(self.bytes)
    }
}
