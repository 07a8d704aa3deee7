//! Operators, the exchange between tasks, and programs as operators.

pub mod exchange;
pub mod operators;
pub mod programs;
