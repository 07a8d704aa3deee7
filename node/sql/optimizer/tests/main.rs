//! The optimizer by itself. The engine's tests run its rules on whole queries.

mod extremes;
mod join_order;
