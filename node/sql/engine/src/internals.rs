//! Private items that the tests in `tests/` need. Any release may change them.

use bytes::Bytes;
use shoal_types::{LiveDefinition, QuerySource, Result, wire};

use crate::planner::live::LiveFacts;
use crate::planner::{Fragment, FragmentBody, SingleTaskFragment, Sink};

pub use crate::engine::time_slices::{in_time_slices, next_budget};
pub use crate::engine::version::version_with_hasher;
pub use crate::memory::budget::{MemoryAccount, MemoryBudget};
pub use crate::memory::{SHARED_TABLE, TaskMemory};
pub use crate::operators::partition_counts::{query_partitions, shuffle_partitions};
pub use crate::operators::windows::with_own_windows;
pub use crate::planner::codec::decimal_constants::with_scaled_constant;
pub use crate::planner::program::input::{LINE_BYTES_MAX, argument, folder_of, names_below};
pub use crate::planner::program::resume::{ExistingOutput, split_output};
pub use crate::planner::program::row_tasks::task_starts;
pub use crate::planner::program::splits::{START_BYTES, TASKS_MAX, group_by_cost, group_by_count};
pub use crate::planner::tables::stored_options::check_reading;
pub use crate::planner::tables::text_columns::names;
pub use crate::session::pool::{SessionPool, register};
pub use crate::session::values::assign::assign;
pub use crate::session::values::lossless::is_lossless;
pub use crate::session::{SessionResources, planning_state, running_state};
pub use crate::task::balance::{InputSizes, divide, place};

/// Encodes a query without tables as a single task, planned by the engine of this version.
pub fn single_task_fragment(engine: &str, source: QuerySource) -> Result<Bytes> {
    let task = SingleTaskFragment {
        source,
        derivation: Default::default(),
        tables: Vec::new(),
        live: Vec::new(),
        views: Vec::new(),
        now_us: 0,
        sink: Sink::Answer,
    };
    wire::encode(&Fragment::new(engine, FragmentBody::SingleTask(Box::new(task))))
}

/// Whether a step of a view compares only the keys that it touches.
pub fn is_narrowed(view: &LiveDefinition) -> Result<bool> {
    Ok(!LiveFacts::of(view)?.touched_by.is_empty())
}

/// Counts the lookups by which a step of a view finds the rows of its keys.
pub fn count_lookups(view: &LiveDefinition) -> Result<usize> {
    Ok(LiveFacts::of(view)?.lookups.len())
}
