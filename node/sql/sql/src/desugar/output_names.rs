//! Names each unnamed output column after its SQL text.
//!
//! ```text
//! before:  SELECT SUM(x), a, a
//! after:   SELECT SUM(x) AS "sum(x)", a, a AS "a_1"
//! ```
//!
//! DataFusion's own names include types and full table paths.

use std::collections::HashMap;

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, Ident, ObjectNamePart, OrderByKind, Query, Select, SelectItem, SetExpr, Value,
};

use crate::binder::has_columns;
use crate::walk::rewrite_expressions;

/// Aliases each select item that is not a plain column. Duplicates get a numeric suffix.
pub(crate) fn name_outputs(select: &mut Select) {
    let mut known: HashMap<String, usize> = HashMap::new();
    for item in &mut select.projection {
        let SelectItem::UnnamedExpr(expr) = item else { continue };
        // An item that expands to several columns names them itself.
        if has_columns(expr)
            || matches!(expr, Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("unnest"))
        {
            continue;
        }
        let is_column = matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
        let text = format_expr(expr);
        let before = *known.entry(text.clone()).and_modify(|count| *count += 1).or_default();
        let name = match expr {
            Expr::Identifier(name) => name.value.clone(),
            Expr::CompoundIdentifier(parts) => parts.last().map(|name| name.value.clone()).unwrap_or_default(),
            _ => text,
        };
        let name = match before {
            0 if is_column => continue,
            0 => name,
            _ => format!("{name}_{before}"),
        };
        *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: Ident::with_quote('"', name) };
    }
}

/// Replaces the sort key in `SELECT DISTINCT upper(x) … ORDER BY upper(x)` by its position.
/// DataFusion finds the column only that way.
pub(super) fn order_by_position(query: &mut Query) {
    let Query { body, order_by: Some(order), .. } = query else { return };
    let (SetExpr::Select(select), OrderByKind::Expressions(terms)) = (body.as_ref(), &mut order.kind) else { return };
    if !matches!(select.distinct, Some(Distinct::Distinct)) {
        return;
    }
    let is_one = |item: &&SelectItem| matches!(item, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. });
    let texts: Vec<String> = select
        .projection
        .iter()
        .take_while(is_one)
        .map(|item| match item {
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => format_expr(expr),
            _ => String::new(),
        })
        .collect();
    for term in terms.iter_mut().filter(|term| !matches!(term.expr, Expr::Identifier(_) | Expr::Value(_))) {
        if let Some(at) = texts.iter().position(|text| *text == format_expr(&term.expr)) {
            term.expr = Expr::value(Value::Number((at + 1).to_string(), false));
        }
    }
}

/// Formats an expression with lowercase function names.
pub(super) fn format_expr(expr: &Expr) -> String {
    let mut expr = expr.clone();
    rewrite_expressions(&mut expr, |part| {
        if let Expr::Function(call) = part {
            for name in call.name.0.iter_mut() {
                if let ObjectNamePart::Identifier(name) = name {
                    name.value.make_ascii_lowercase();
                }
            }
        }
    });
    expr.to_string()
}
