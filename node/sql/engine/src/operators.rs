//! The plan nodes and operators that the engine adds to those of `shoal-exec`, and the numbers of partitions.

pub(crate) mod arrange;
pub(crate) mod long_chains;
pub(crate) mod partition_counts;
pub(crate) mod windows;
