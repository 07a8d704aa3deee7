//! Gives distinct names to aggregates that differ only by a cast.
//!
//! ```text
//! before:  count(x), count(try_cast(x AS INT))
//! after:   count(x), count(coalesce(try_cast(x AS INT)))
//! ```
//!
//! DataFusion omits casts from an aggregate's name and refuses duplicate names. This rule wraps the
//! casts of each duplicate in `coalesce` a different number of times, which changes the name but
//! not the value. It can go once DataFusion's names include casts.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::LazyLock;

use datafusion::functions_aggregate::all_default_aggregate_functions;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Expr;

use super::output_names::format_expr;
use crate::tree;
use crate::walk::{rewrite_expressions, visit_expressions};

static AGGREGATES: LazyLock<BTreeSet<String>> =
    LazyLock::new(|| all_default_aggregate_functions().iter().map(|function| function.name().to_owned()).collect());

const GO_ON: ControlFlow<()> = ControlFlow::Continue(());

pub(super) fn desugar(statement: &mut Statement) {
    let Statement::Statement(statement) = statement else { return };
    let mut spellings: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let _ = visit_expressions(statement, |expr| {
        if is_aggregate(expr) {
            spellings.entry(without_casts(expr)).or_default().insert(format_expr(expr));
        }
        GO_ON
    });
    let twins = spellings.into_values().filter(|spellings| spellings.len() > 1);
    let wraps: BTreeMap<String, usize> = twins.flat_map(|spellings| spellings.into_iter().zip(1..)).collect();
    rewrite_expressions(statement, |expr| {
        if is_aggregate(expr)
            && let Some(times) = wraps.get(&format_expr(expr))
        {
            (0..*times).for_each(|_| wrap_casts(expr));
        }
    });
}

pub(crate) fn is_aggregate(expr: &Expr) -> bool {
    let Expr::Function(call) = expr else { return false };
    call.over.is_some() || AGGREGATES.contains(&call.name.to_string().to_lowercase())
}

fn without_casts(expr: &Expr) -> String {
    let mut expr = expr.clone();
    rewrite_expressions(&mut expr, |part| {
        if let Expr::Cast { expr: inner, .. } | Expr::Nested(inner) = part {
            *part = inner.as_ref().clone();
        }
    });
    format_expr(&expr)
}

fn is_wrapped(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { expr: inner, .. } | Expr::Nested(inner) => is_wrapped(inner),
        Expr::Function(call) if call.name.to_string() == "coalesce" => {
            matches!(tree::arguments(call)[..], [only] if matches!(only, Expr::Cast { .. }) || is_wrapped(only))
        }
        _ => false,
    }
}

fn wrap_casts(expr: &mut Expr) {
    rewrite_expressions(expr, |part| {
        // Some arguments must stay constants. A chain of casts counts as one, or two chains could get equal names.
        if matches!(part, Expr::Cast { expr, .. } if !matches!(**expr, Expr::Value(_)) && !is_wrapped(expr)) {
            *part = tree::call("coalesce", [part.clone()]);
        }
    });
}
