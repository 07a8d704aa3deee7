//! Running one task: one partition of a stage's plan, from its inputs to its
//! buckets.

mod budget;
mod build_sides;
mod dealer;
mod grace_join;
mod in_order;
mod join_keys;
mod memory;
mod per_stage;
mod plain;
mod prefix;
mod rollup;
mod sort;
mod stopping;
mod task;

pub(crate) use budget::Budget;
pub(crate) use build_sides::BuildSides;
pub(crate) use in_order::InOrderExec;
pub(crate) use memory::TaskMemory;
pub(crate) use per_stage::PerStage;
pub(crate) use plain::{plain_batches, plain_schema};
pub(crate) use rollup::{RollupExec, rolled_up};
pub(crate) use sort::SORTED_ROW_BYTES;
pub(crate) use stopping::Stop;
pub(crate) use task::{TaskRunner, Workshop};
