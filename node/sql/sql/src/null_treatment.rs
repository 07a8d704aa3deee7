//! Gives `IGNORE NULLS` or `RESPECT NULLS` behind the last argument to the call that has this argument.
//!
//! ```text
//! parsed:  last_value((nullif(x, 0) IGNORE NULLS))
//! meant:   last_value((nullif(x, 0)) IGNORE NULLS)
//! ```
//!
//! The parser also takes these words behind a call's parentheses, so it gives them to a call that ends the argument.

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
};

use crate::tree;

/// The functions that can skip NULL.
const SKIPPING: [&str; 8] = ["first_value", "last_value", "nth_value", "lag", "lead", "first", "last", "array_agg"];

pub(crate) fn reclaim_null_treatment(call: &mut Function) {
    if call.null_treatment.is_none()
        && can_skip_nulls(call)
        && let FunctionArguments::List(list) = &mut call.args
        && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(argument))) = list.args.last_mut()
        && let Some(inner) = last_call(argument).filter(|inner| inner.over.is_none() && !can_skip_nulls(inner))
        && let Some(treatment) = inner.null_treatment.take()
    {
        list.clauses.insert(0, FunctionArgumentClause::IgnoreOrRespectNulls(treatment));
    }
}

fn can_skip_nulls(call: &Function) -> bool {
    SKIPPING.contains(&tree::function_name(call).as_str())
}

/// Returns the call with which the text of an expression ends.
fn last_call(mut expr: &mut Expr) -> Option<&mut Function> {
    loop {
        expr = match expr {
            Expr::Function(call) => return Some(call),
            Expr::BinaryOp { right: last, .. }
            | Expr::UnaryOp { expr: last, .. }
            | Expr::Between { high: last, .. }
            | Expr::Like { pattern: last, .. }
            | Expr::ILike { pattern: last, .. }
            | Expr::AtTimeZone { time_zone: last, .. }
            | Expr::IsDistinctFrom(_, last)
            | Expr::IsNotDistinctFrom(_, last) => last,
            _ => return None,
        };
    }
}
