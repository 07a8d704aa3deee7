//! What the columns of an answer are called that the query gives no name: as
//! the query writes them. DataFusion's names tell of types and of whole paths.

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, Ident, ObjectNamePart, OrderByKind, Query, Select, SelectItem, SetExpr, Value,
};

use crate::binder::has_columns;
use crate::walk::rewrite_expressions;

/// Names each expression of the select list that is not a column alone; the
/// second of two that are the same gets a number.
pub(super) fn named(select: &mut Select) {
    let mut known: Vec<String> = Vec::new();
    for item in &mut select.projection {
        let SelectItem::UnnamedExpr(expr) = item else { continue };
        // One that gives several columns names them itself.
        if has_columns(expr)
            || matches!(expr, Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("unnest"))
        {
            continue;
        }
        let is_column = matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
        let text = written(expr);
        let before = known.iter().filter(|other| **other == text).count();
        known.push(text.clone());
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

/// `SELECT DISTINCT upper(x) … ORDER BY upper(x)`: the column is ordered by, which
/// DataFusion finds by its number alone.
pub(super) fn ordered(query: &mut Query) {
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
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => written(expr),
            _ => String::new(),
        })
        .collect();
    for term in terms.iter_mut().filter(|term| !matches!(term.expr, Expr::Identifier(_) | Expr::Value(_))) {
        if let Some(at) = texts.iter().position(|text| *text == written(&term.expr)) {
            term.expr = Expr::value(Value::Number((at + 1).to_string(), false));
        }
    }
}

/// The expression as text, with the names of functions in small letters.
pub(super) fn written(expr: &Expr) -> String {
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
