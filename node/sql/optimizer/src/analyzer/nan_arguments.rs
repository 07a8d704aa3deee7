//! Finds the arguments whose NaN a function could tell from another NaN.
//!
//! ```text
//! before:  array_union(a, b)
//! after:   array_union(comparable_nan(a), comparable_nan(b))
//! ```
//!
//! Any function may compare, sort or hash bits, so its arguments are normalized unless it is exempt. The exemptions
//! only save time. `tests/nan_bits.rs` of the engine calls every function with several NaNs.

use datafusion::common::DFSchema;
use datafusion::common::float_semantics::has_float_leaf;
use datafusion::logical_expr::{Expr, ExprSchemable};
use shoal_functions::row_hash;

use super::operands::Operand;

/// These functions only move, count or add values.
const EXEMPT: [&str; 14] = [
    "array_element",
    "array_length",
    "avg",
    "cardinality",
    "coalesce",
    "comparable",
    "comparable_nan",
    "count",
    "get_field",
    "isnan",
    "make_array",
    "named_struct",
    "struct",
    "sum",
];

/// Returns the arguments of a call that need their NaN normalized, if the call is not one that orders them.
pub(super) fn nan_arguments<'a>(call: &'a mut Expr, inputs: &DFSchema) -> Vec<Operand<'a>> {
    let (name, args, is_distinct) = match &*call {
        Expr::ScalarFunction(call) => (call.name(), &call.args, false),
        Expr::HigherOrderFunction(call) => (call.func.name(), &call.args, false),
        Expr::AggregateFunction(call) => (call.func.name(), &call.params.args, call.params.distinct),
        Expr::WindowFunction(call) => (call.fun.name(), &call.params.args, call.params.distinct),
        _ => return Vec::new(),
    };
    if EXEMPT.contains(&name) && !is_distinct {
        return Vec::new();
    }
    let floats: Vec<_> = args.iter().map(|arg| arg.get_type(inputs).ok().filter(has_float_leaf)).collect();
    let are_plain = floats.iter().flatten().all(|of| of.is_floating());
    // Shoal's own `min` and `max` normalize plain floats.
    if floats.iter().all(Option::is_none) || are_plain && (matches!(name, "min" | "max") || is_arithmetic(call, inputs))
    {
        return Vec::new();
    }
    let args = match call {
        Expr::ScalarFunction(call) => &mut call.args,
        Expr::HigherOrderFunction(call) => &mut call.args,
        Expr::AggregateFunction(call) => &mut call.params.args,
        Expr::WindowFunction(call) => &mut call.params.args,
        _ => return Vec::new(),
    };
    args.iter_mut().zip(floats).filter_map(|(expr, of)| Some(Operand { expr, of: of? })).collect()
}

/// Whether a call over plain floats computes a float. Normalizing these would double the depth of formulas.
fn is_arithmetic(call: &Expr, inputs: &DFSchema) -> bool {
    matches!(call, Expr::ScalarFunction(scalar) if scalar.name() != row_hash().name())
        && call.get_type(inputs).is_ok_and(|of| of.is_floating())
}
