//! Physical operators, and the rules that put them into a plan.

mod aggregate;
mod bounded_unnest;
mod cancellation;
mod clear_equivalences;
mod demote_broadcast;
mod grace_join;
mod group_top;
mod guarded_windows;
mod join;
mod key_prefix;
mod key_words;
mod map_batches;
mod ordered_coalesce;
mod partitioner;
mod plain_layout;
mod rollup;
mod sort;
mod streamed_input;
mod window;
mod yielding;

pub use aggregate::{KeyCoding, with_coded_inputs, with_hash_aggregates};
pub use bounded_unnest::with_bounded_unnests;
pub use cancellation::{CancelOnDrop, Cancellation, with_cancellation};
pub use clear_equivalences::{ClearEquivalences, ClearEquivalencesExec};
pub use demote_broadcast::{DemoteBroadcast, may_broadcast};
pub use grace_join::with_grace_joins;
pub use group_top::{GroupTop, GroupTopExec};
pub use guarded_windows::with_guarded_windows;
pub use join::{HashJoin, JoinTable, table_bytes, with_shared_tables};
pub use ordered_coalesce::OrderedCoalesceExec;
pub use partitioner::Partitioner;
pub use plain_layout::{plain_batches, plain_schema};
pub use rollup::{RollupExec, with_rollups};
pub use sort::{SORTED_ROW_BYTES, with_stable_sorts};
pub use window::{Frame, FrameAggregate, FrameEdge, FrameValue, WindowExec, WindowFunction};
