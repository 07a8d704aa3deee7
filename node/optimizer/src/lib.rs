//! Functions, and rules over logical plans.

mod analyzer;
mod functions;
mod join_order;
mod push_filters;
pub mod volatile;

pub use analyzer::{ConstantsFit, check_arithmetic, corrected, failing};
pub use functions::{UTC, register, register_quotients, several_rows};
pub use join_order::JoinOrder;
pub use push_filters::PushFilters;
