//! Mathematical functions, and random values.

mod digits;
mod doubles;
mod names;
mod random;
mod round;
mod xorshift;

use crate::function::Family;

pub(crate) const FAMILIES: &[Family] = &[digits::FAMILY, doubles::FAMILY, random::FAMILY, round::FAMILY];
