//! Cuts a physical plan into stages, and encodes them.

pub(crate) mod assign_partitions;
pub(crate) mod balancing;
pub(crate) mod cut_into_stages;
mod distributable;
pub(crate) mod fragment;
pub(crate) mod reusable;
pub(crate) mod reuse_stages;
mod roundtrip_check;
pub(crate) mod semi_join_reduction;
pub(crate) mod small_streams;
pub(crate) mod stage_draft;
pub(crate) mod stage_texts;
pub(crate) mod stage_traits;
