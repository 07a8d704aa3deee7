//! The parts of PostgreSQL's dialect that need types or values. `shoal_sql::postgres` has the rewrites of the tree.

mod age;
mod functions;
mod json_members;
mod numerics;
mod output_text;
mod text_input;
mod typed_rewrites;

use std::sync::Arc;

use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;

pub(crate) use self::numerics::WHOLE_NUMERIC;
pub(crate) use self::output_text::with_days;
pub(crate) use self::text_input::TIME_TEXT;

pub(crate) fn register(state: &mut SessionState) {
    // Registering fails only where functions cannot be registered at all.
    for function in functions::all().chain([age::function(), output_text::function()]).chain(json_members::functions())
    {
        let _ = state.register_udf(function);
    }
    let _ = state.register_expr_planner(Arc::new(typed_rewrites::TypedRewritePlanner));
}
