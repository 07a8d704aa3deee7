//! Mathematical functions, and random values.

mod digits;
mod doubles;
mod random;
mod round;
mod xorshift;

use crate::Call;
use crate::function::Family;

pub(crate) const FAMILIES: &[Family] = &[digits::FAMILY, doubles::FAMILY, random::FAMILY, round::FAMILY];

/// Spark writes the names of its older functions in capitals.
fn name_in_capitals(call: &mut Call<'_>) {
    call.shown = Some(call.column_name().replacen(call.name, &call.name.to_uppercase(), 1));
}
