//! Functions, and rules over logical plans.

mod analyzer;
mod functions;
mod join_order;
mod push_filters;
pub mod volatile;

pub use analyzer::{CheckConstantOverflow, analyze, check_arithmetic, fail_on_overflow};
pub use functions::{UTC, register, register_exact_division, several_rows_error};
pub use join_order::JoinOrder;
pub use push_filters::PushFilters;
