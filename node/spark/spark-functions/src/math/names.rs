//! The names of the columns of mathematical functions.

use crate::FunctionCall;

/// Spark writes the names of its older functions in capitals.
pub(super) fn name_in_capitals(call: &mut FunctionCall<'_>) {
    call.shown = Some(call.column_name().replacen(call.name, &call.name.to_uppercase(), 1));
}
