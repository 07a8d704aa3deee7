//! The memory pool of one task.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, human_readable_size,
};
use shoal_arrow::allowance::READER;

use super::budget::MemoryAccount;

/// The name under which a hash table that tasks share is charged. Chance decides which task builds it, so it counts
/// for the peer only: that task would otherwise spill earlier than the others.
pub(super) const SHARED_TABLE: &str = "the shared build side of a join";

/// Limits the memory that the operators of one task use.
///
/// Operators that can spill share one half equally. Before one spills, it merges what it holds, which takes about as
/// much again. DataFusion's own pool gives them everything, so a sort of long texts fails where it should spill.
#[derive(Debug)]
pub(crate) struct TaskMemory {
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
    pub(super) fn new(bytes: u64, account: Arc<MemoryAccount>) -> Self {
        Self { bytes: usize::try_from(bytes).unwrap_or(usize::MAX), used: Mutex::default(), account }
    }

    fn used(&self) -> MutexGuard<'_, BytesInUse> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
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

#[cfg(test)]
mod tests {
    use shoal_types::PeerId;

    use super::*;
    use crate::task::budget::MemoryBudget;
    use shoal_tables::parquet_scan::ColumnCache;

    fn budget(bytes: u64) -> Arc<MemoryBudget> {
        Arc::new(MemoryBudget::new(PeerId::from_bytes([1; 32]), bytes, Arc::new(ColumnCache::new(0))))
    }

    fn pool(budget: &Arc<MemoryBudget>) -> Arc<dyn MemoryPool> {
        Arc::new(TaskMemory::new(1_000, MemoryAccount::new(budget)))
    }

    #[test]
    fn tasks_together_take_no_more_than_their_peer_has() {
        let budget = budget(1_500);
        let [first, second, again] = [(); 3].map(|()| MemoryConsumer::new("join").register(&pool(&budget)));
        first.try_grow(1_000).unwrap();
        assert!(second.try_grow(501).is_err());
        drop(first);
        assert!(second.try_grow(1).is_err(), "a run that was refused is over");
        again.try_grow(1_000).unwrap();
    }

    #[test]
    fn a_reader_takes_from_its_peer_and_not_from_its_task() {
        let pool = pool(&budget(3_000));
        let [reader, join] = [READER, "join"].map(|name| MemoryConsumer::new(name).register(&pool));
        reader.try_grow(2_000).unwrap();
        join.try_grow(1_000).unwrap();
        assert!(reader.try_grow(1).is_err());
    }

    #[test]
    fn operators_that_spill_leave_half_to_what_merges_them() {
        let pool = pool(&budget(u64::MAX));
        let sort = MemoryConsumer::new("sort").with_can_spill(true).register(&pool);
        let merge = MemoryConsumer::new("merge").register(&pool);
        sort.try_grow(500).unwrap();
        assert!(sort.try_grow(1).is_err());
        merge.try_grow(500).unwrap();
        assert!(merge.try_grow(1).is_err());
        merge.free();

        let other = MemoryConsumer::new("other").with_can_spill(true).register(&pool);
        assert!(other.try_grow(251).is_err());
        other.try_grow(250).unwrap();
        drop(other);
        sort.shrink(400);
        merge.try_grow(850).unwrap();
        assert!(sort.try_grow(51).is_err(), "there is less than its half");
        drop((sort, merge));
        assert_eq!(pool.reserved(), 0);
    }

    #[test]
    fn a_shared_table_takes_no_room_from_the_task_that_builds_it() {
        let pool: Arc<dyn MemoryPool> = Arc::new(TaskMemory::new(900, MemoryAccount::new(&budget(1_300))));
        let table = MemoryConsumer::new(SHARED_TABLE).register(&pool);
        table.try_grow(600).unwrap();
        let aggregate = MemoryConsumer::new("an aggregate").with_can_spill(true).register(&pool);
        aggregate.try_grow(450).unwrap();
        assert!(table.try_grow(300).is_err(), "the peer's budget does not hold");
    }
}
