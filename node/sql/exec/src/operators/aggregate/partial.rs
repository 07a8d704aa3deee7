//! A partial aggregate, which passes rows through while grouping them does not make them fewer.

use datafusion::execution::async_try_stream;
use futures::stream::{StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;

use super::table::GroupTable;

/// A table with fewer groups is never given up: its next rows may well be of these groups.
const JUDGED_GROUPS_MIN: usize = 1 << 15;

/// A table with about this many groups no longer fits into the processor's caches.
const CACHED_GROUPS_MAX: usize = 1 << 18;

/// This many rows pass through before grouping is tried again.
const PASSED_ROWS: usize = 1 << 21;

/// Returns partial states, possibly several for a group. A table that is out of memory is emptied.
pub(super) fn aggregate_partially(mut table: GroupTable, mut input: BatchStream) -> BatchStream {
    let states = async_try_stream(|mut output| async move {
        let mut rows_to_pass = 0_usize;
        while let Some(batch) = input.try_next().await? {
            if rows_to_pass > 0 {
                rows_to_pass = rows_to_pass.saturating_sub(batch.num_rows());
                output.emit(table.states_of_rows(&batch)?).await;
                continue;
            }
            let known = table.len();
            table.add(&batch)?;
            if table.converts_rows_quickly() && !is_worth_grouping(known, batch.num_rows(), table.len() - known) {
                rows_to_pass = PASSED_ROWS;
            }
            if !table.reserve_memory()? || rows_to_pass > 0 {
                for states in table.take_states()? {
                    output.emit(states?).await;
                }
                table.release_memory();
            }
        }
        drop(input);
        for states in table.take_states()? {
            output.emit(states?).await;
        }
        Ok(())
    });
    states.boxed()
}

/// Judges a table of `known` groups by its latest batch.
///
/// If keys are drawn evenly, the share of rows that find their group is the share of all groups that are known. So
/// it tells early whether they will fit into the caches. Beyond that, half of the rows must find their group.
fn is_worth_grouping(known: usize, rows: usize, new_groups: usize) -> bool {
    let found = (rows - new_groups) as u64;
    known < JUDGED_GROUPS_MIN
        || found * CACHED_GROUPS_MAX as u64 >= rows as u64 * known.min(CACHED_GROUPS_MAX / 2) as u64
}
