//! Spark's operators.

mod arithmetic;
mod bitwise;
mod comparison;
pub(crate) mod decimals;
pub(crate) mod kernels;
mod logic;
mod operands;

pub(crate) use comparison::{check_is_ordered, comparable_pair};

use crate::function::FunctionFamily;

pub(crate) const FAMILIES: &[FunctionFamily] =
    &[arithmetic::FAMILY, bitwise::FAMILY, comparison::FAMILY, logic::FAMILY];
