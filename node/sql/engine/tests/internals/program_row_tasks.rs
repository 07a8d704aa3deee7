//! How rows are divided among the tasks of a program.

use shoal_engine::internals::{TASKS_MAX, task_starts};
use shoal_exec::programs::portion_position;

#[test]
fn tasks_span_partitions_and_are_bounded_in_number() {
    let starts = [portion_position(0, 4), portion_position(2, 3), portion_position(3, 0)];
    assert_eq!(task_starts(&[5, 0, 7, 4], 4), starts);
    assert_eq!(task_starts(&[1 << 30], 1).len(), TASKS_MAX - 1);
    assert!(task_starts(&[3, 3], u64::MAX).is_empty());
}
