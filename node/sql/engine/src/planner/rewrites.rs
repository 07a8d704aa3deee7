//! The rewrites of a plan that come before it is cut. Some run jobs of their own to sample the data.

pub(crate) mod broadcast_small_sides;
pub(crate) mod eager_aggregation;
pub(crate) mod expand_arrangements;
mod group_top;
mod key_sample;
pub(crate) mod match_rate;
pub(crate) mod partition_pruning;
pub(crate) mod physical_rules;
mod plan_shapes;
pub(crate) mod range_sort;
pub(crate) mod scalar_subqueries;
mod split_points;
pub(crate) mod top_groups;
pub(crate) mod top_k_threshold;
