//! Mathematical functions, and random values.

mod digits;
mod doubles;
mod names;
mod random;
mod round;
mod xorshift;

use crate::function::FunctionFamily;

pub(crate) const FAMILIES: &[FunctionFamily] = &[digits::FAMILY, doubles::FAMILY, random::FAMILY, round::FAMILY];
