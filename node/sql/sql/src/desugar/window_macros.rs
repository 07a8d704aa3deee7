//! Expands aggregates that cannot slide over a window frame into some that can.
//!
//! ```text
//! before:  arg_max(x, y) OVER w
//! after:   get_field(max(CASE WHEN … THEN struct(y, x) END) OVER w, 'c1')
//! ```

use datafusion::sql::sqlparser::ast::{Expr, Function, WindowType};

use crate::walk::rewrite_expressions;

const ARG_MAX: &str =
    "get_field(max(CASE WHEN x IS NOT NULL AND y IS NOT NULL THEN struct(comparable(y), x) END) OVER __window, 'c1')";
const ARG_MIN: &str =
    "get_field(min(CASE WHEN x IS NOT NULL AND y IS NOT NULL THEN struct(comparable(y), x) END) OVER __window, 'c1')";
const JOINED: &str =
    "CASE WHEN count(s) OVER __window > 0 THEN array_to_string(array_agg(CAST(s AS VARCHAR)) OVER __window, p) END";
const LISTED: &str =
    "CASE WHEN count(s) OVER __window > 0 THEN array_to_string(array_agg(CAST(s AS VARCHAR)) OVER __window, ',') END";

/// Each call with `OVER`, and its expansion. `__window` stands for the call's window.
pub(super) const RULES: &[(&str, &str)] = &[
    ("arg_max(x, y)", ARG_MAX),
    ("max_by(x, y)", ARG_MAX),
    ("arg_min(x, y)", ARG_MIN),
    ("min_by(x, y)", ARG_MIN),
    ("string_agg(s, p)", JOINED),
    ("group_concat(s, p)", JOINED),
    ("listagg(s, p)", JOINED),
    ("string_agg(s)", LISTED),
    ("group_concat(s)", LISTED),
    ("listagg(s)", LISTED),
    ("any_value(x)", "first_value(x) IGNORE NULLS OVER __window"),
];

/// Gives the window and the filter of a call to the window functions of its expansion.
pub(super) fn apply_window(call: &Function, expansion: &mut Expr) {
    rewrite_expressions(expansion, |part| {
        if let Expr::Function(function) = part
            && matches!(&function.over, Some(WindowType::NamedWindow(name)) if name.value == "__window")
        {
            function.over.clone_from(&call.over);
            function.filter.clone_from(&call.filter);
        }
    });
}
