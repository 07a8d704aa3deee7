//! How splits of files are grouped into the tasks of a program.

use shoal_engine::internals::{START_BYTES, TASKS_MAX, group_by_cost, group_by_count};
use shoal_tables::table::Split;

#[test]
fn small_objects_share_a_task_and_parts_of_one_are_read_as_one() {
    let split = |file, start, end| Split { file, start, end };
    let splits = [split(0, 0, 4), split(0, 4, 8), split(1, 0, 2), split(2, 0, 1)];
    let target = 2 * START_BYTES + 10;
    assert_eq!(group_by_cost(&splits, target), [vec![split(0, 0, 8), split(1, 0, 2)], vec![split(2, 0, 1)]]);
    assert_eq!(group_by_cost(&splits[2..], START_BYTES).len(), 2);
}

#[test]
fn there_is_at_least_one_task_and_never_more_than_the_bound() {
    assert_eq!(group_by_count(vec![1, 2]), [[1], [2]]);
    assert_eq!(group_by_count(Vec::<u8>::new()).len(), 1);
    let many = group_by_count((0..TASKS_MAX * 2 + 1).collect());
    assert!(many.len() <= TASKS_MAX && many.concat().len() == TASKS_MAX * 2 + 1);
}
