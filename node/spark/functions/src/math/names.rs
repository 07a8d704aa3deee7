//! The names of the columns of mathematical functions.

use crate::Call;

/// Spark writes the names of its older functions in capitals.
pub(super) fn name_in_capitals(call: &mut Call<'_>) {
    call.shown = Some(call.column_name().replacen(call.name, &call.name.to_uppercase(), 1));
}
