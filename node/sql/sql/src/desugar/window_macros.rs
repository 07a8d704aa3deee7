//! Expands aggregates that cannot slide over a window frame into some that can.
//!
//! ```text
//! before:  arg_max(x, y) OVER w
//! after:   get_field(max(CASE WHEN … THEN struct(y, x) END) OVER w, 'c1')
//! ```

use datafusion::sql::sqlparser::ast::{Expr, Function, FunctionArguments, Ident, WindowType};

use crate::tree;
use crate::walk::rewrite_expressions;

const ARG_MAX: &str =
    "get_field(max(CASE WHEN x IS NOT NULL AND y IS NOT NULL THEN struct(comparable(y), x) END) OVER __window, 'c1')";
const ARG_MIN: &str =
    "get_field(min(CASE WHEN x IS NOT NULL AND y IS NOT NULL THEN struct(comparable(y), x) END) OVER __window, 'c1')";
const ARG_MAX_NULL: &str =
    "get_field(max(CASE WHEN y IS NOT NULL THEN struct(comparable(y), x) END) OVER __window, 'c1')";
const ARG_MIN_NULL: &str =
    "get_field(min(CASE WHEN y IS NOT NULL THEN struct(comparable(y), x) END) OVER __window, 'c1')";
const JOINED: &str =
    "CASE WHEN count(s) OVER __window > 0 THEN array_to_string(array_agg(CAST(s AS VARCHAR)) OVER __window, p) END";
const LISTED: &str =
    "CASE WHEN count(s) OVER __window > 0 THEN array_to_string(array_agg(CAST(s AS VARCHAR)) OVER __window, ',') END";

/// Each call with `OVER`, and its expansion. `__window` stands for the call's window.
pub(super) const RULES: &[(&str, &str)] = &[
    ("arg_max(x, y)", ARG_MAX),
    ("max_by(x, y)", ARG_MAX),
    ("argmax(x, y)", ARG_MAX),
    ("arg_max_null(x, y)", ARG_MAX_NULL),
    ("arg_min(x, y)", ARG_MIN),
    ("min_by(x, y)", ARG_MIN),
    ("argmin(x, y)", ARG_MIN),
    ("arg_min_null(x, y)", ARG_MIN_NULL),
    ("string_agg(s, p)", JOINED),
    ("group_concat(s, p)", JOINED),
    ("listagg(s, p)", JOINED),
    ("string_agg(s)", LISTED),
    ("group_concat(s)", LISTED),
    ("listagg(s)", LISTED),
    ("any_value(x)", "first_value(x) IGNORE NULLS OVER __window"),
    ("arbitrary(x)", "first_value(x) IGNORE NULLS OVER __window"),
];

/// The aggregates of which the macros in parentheses consist.
const PARTS: [&str; 7] = ["array_agg", "avg", "count", "max", "min", "stddev_pop", "sum"];

/// Marks the aggregates of a macro in parentheses for [`apply_clauses`].
pub(super) fn mark_aggregates(meaning: &mut Expr) {
    rewrite_expressions(meaning, |part| {
        if let Expr::Function(function) = part
            && PARTS.contains(&tree::function_name(function).as_str())
        {
            function.over = Some(WindowType::NamedWindow(Ident::new("__window")));
        }
    });
}

/// Gives the window, the filter and the order of a call to the marked functions of its expansion.
pub(super) fn apply_clauses(call: &Function, expansion: &mut Expr) {
    rewrite_expressions(expansion, |part| {
        if let Expr::Function(function) = part
            && matches!(&function.over, Some(WindowType::NamedWindow(name)) if name.value == "__window")
        {
            function.over.clone_from(&call.over);
            function.filter.clone_from(&call.filter);
            if let (FunctionArguments::List(own), FunctionArguments::List(given)) = (&mut function.args, &call.args) {
                own.clauses.clone_from(&given.clauses);
            }
        }
    });
}
