//! Names output columns as PostgreSQL does.
//!
//! ```text
//! before:  SELECT count(a), count(b), a::text, 1
//! after:   SELECT count(a) AS count, count(b) AS "count:1", a::text AS a, 1 AS "?column?"
//! ```
//!
//! A plan cannot have one name twice. The protocol takes the number off again.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType, Expr, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, TrimWhereField, VisitorMut,
};
use shoal_types::{Error, Result};

use super::ColumnType;
use super::functions::keyword_function;
use crate::binder::{has_columns, normalize_name};
use crate::table_name::normalized_path;
use crate::tree;
use crate::walk::walk;

pub(super) fn name_outputs(query: &mut Query) -> Result<()> {
    walk(query, &mut OutputNamer)
}

/// Returns the table and the name of a plain column.
pub(super) fn column_of(expr: &Expr) -> Option<(Option<String>, String)> {
    match tree::without_parentheses(expr) {
        Expr::Identifier(name) if keyword_function(expr).is_none() => Some((None, normalize_name(name))),
        Expr::CompoundIdentifier(parts) => {
            Some((parts.iter().nth_back(1).map(normalize_name), normalize_name(parts.last()?)))
        }
        _ => None,
    }
}

struct OutputNamer;

impl VisitorMut for OutputNamer {
    type Break = Error;

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        let stars: Vec<_> = select.projection.iter().filter_map(table_of_star).collect();
        let mut seen: HashMap<String, Vec<Option<String>>> = HashMap::new();
        for item in &mut select.projection {
            let (name, expr, is_unnamed) = match item {
                SelectItem::UnnamedExpr(expr) => (name_of(expr), expr, true),
                SelectItem::ExprWithAlias { expr, alias } => (normalize_name(alias), expr, false),
                _ => continue,
            };
            if has_columns(expr) {
                continue;
            }
            let column = column_of(expr).filter(|_| is_unnamed && !matches!(expr, Expr::Nested(_)));
            let is_in_star = column_of(super::casts::without_casts(expr)).is_some_and(|(table, column)| {
                column == name && stars.iter().any(|star| star.is_none() || *star == table)
            });
            let (is_column, table) = (column.is_some(), column.and_then(|(table, _)| table));
            let before = seen.entry(name.clone()).or_default();
            if is_in_star && before.is_empty() {
                before.push(None);
            }
            if before.iter().any(|other| other.is_none() || table.is_none() || *other == table) {
                *item = tree::named(tree::take(expr), format!("{name}:{}", before.len()));
            } else if is_unnamed && !is_column {
                *item = tree::named(tree::take(expr), name);
            }
            before.push(table);
        }
        ControlFlow::Continue(())
    }
}

/// Returns the table of a star that stands for all of its columns, or `Some(None)` for all tables.
fn table_of_star(item: &SelectItem) -> Option<Option<String>> {
    let (table, options) = match item {
        SelectItem::Wildcard(options) => (None, options),
        SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), options) => {
            (normalized_path(name).pop(), options)
        }
        _ => return None,
    };
    (*options == Default::default()).then_some(table)
}

fn name_of(expr: &Expr) -> String {
    let of_type = |of: &DataType| ColumnType::named(&of.to_string()).map_or("?column?", |it| it.base.name);
    own_name(expr).unwrap_or_else(|| {
        String::from(match tree::without_parentheses(expr) {
            Expr::Cast { data_type, .. } => of_type(data_type),
            Expr::TypedString(constant) => of_type(&constant.data_type),
            Expr::Interval(_) => "interval",
            Expr::Case { .. } => "case",
            _ => "?column?",
        })
    })
}

/// Returns a name that outlasts a cast.
fn own_name(expr: &Expr) -> Option<String> {
    Some(String::from(match expr {
        Expr::Identifier(name) => return Some(normalize_name(name)),
        Expr::CompoundIdentifier(parts) => return parts.last().map(normalize_name),
        Expr::Function(call) => return Some(tree::function_name(call)),
        Expr::Nested(inner) | Expr::Cast { expr: inner, .. } | Expr::Case { else_result: Some(inner), .. } => {
            return own_name(inner);
        }
        Expr::CompoundFieldAccess { root, access_chain } => {
            let field =
                access_chain.iter().rev().find_map(|it| if let AccessExpr::Dot(it) = it { Some(it) } else { None });
            return own_name(field.unwrap_or(root));
        }
        Expr::Subquery(query) => match query.body.as_select()?.projection.first()? {
            SelectItem::ExprWithAlias { alias, .. } => return Some(normalize_name(alias)),
            other => return own_name(tree::expression_of(other)?),
        },
        Expr::Exists { negated: false, .. } => "exists",
        Expr::Array(_) => "array",
        Expr::Tuple(_) => "row",
        Expr::Extract { .. } => "extract",
        Expr::AtTimeZone { .. } => "timezone",
        Expr::Ceil { .. } => "ceil",
        Expr::Floor { .. } => "floor",
        Expr::Position { .. } => "position",
        Expr::Overlay { .. } => "overlay",
        Expr::Substring { shorthand: true, .. } => "substr",
        Expr::Substring { .. } => "substring",
        Expr::Trim { trim_where: Some(TrimWhereField::Leading), .. } => "ltrim",
        Expr::Trim { trim_where: Some(TrimWhereField::Trailing), .. } => "rtrim",
        Expr::Trim { .. } => "btrim",
        _ => return None,
    }))
}
