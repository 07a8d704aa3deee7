//! The memory of a task, within the budget of its peer.

use std::sync::Arc;

use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool};
use shoal_arrow::allowance::READER;
use shoal_engine::internals::{MemoryAccount, MemoryBudget, SHARED_TABLE, TaskMemory};
use shoal_tables::parquet_scan::ColumnCache;
use shoal_types::PeerId;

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
