//! The parts of PostgreSQL's dialect that need types or values. `shoal_sql::postgres` has the rewrites of the tree.

mod age;
mod declared_columns;
mod declared_values;
mod floats;
mod functions;
mod json_members;
mod kernel;
mod lost_digits;
mod numerics;
mod output_text;
mod strict_rewrites;
mod text_input;
mod typed_rewrites;

use std::sync::Arc;

use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;

pub(crate) use self::declared_columns::apply_declared_types;
pub(crate) use self::declared_values::normalize_column;
pub(crate) use self::lost_digits::{check_stored_digits, never_rounds};
pub(crate) use self::numerics::WHOLE_NUMERIC;
pub(crate) use self::output_text::with_days;
pub(crate) use self::text_input::TIME_TEXT;

pub(crate) fn register(state: &mut SessionState) {
    // Registering fails only where functions cannot be registered at all.
    let kernels =
        [&declared_values::KERNELS[..], &floats::KERNELS, &lost_digits::KERNELS, &[strict_rewrites::SUBSCRIPT]];
    let kernels = kernels.into_iter().flatten().map(|kernel| kernel.function());
    let others = [age::function(), output_text::function()].into_iter().chain(json_members::functions());
    for function in functions::all().chain(others).chain(kernels) {
        let _ = state.register_udf(function);
    }
    let _ = state.register_expr_planner(Arc::new(typed_rewrites::TypedRewritePlanner));
}
