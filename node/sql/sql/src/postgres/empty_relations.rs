//! Folds the queries that can have no rows, because they ask for triggers, enums or the like.
//!
//! ```text
//! before:  SELECT relname, pg_get_triggerdef(t.oid) AS d FROM pg_class JOIN pg_trigger t ON … ORDER BY 2
//! after:   SELECT CAST(NULL AS name) AS relname, NULL AS d WHERE false
//! ```
//!
//! So the many functions and types that only such queries use need not exist.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArguments, GroupByExpr, JoinOperator, Query, Select, SelectItem, SetExpr,
    TableFactor, TableWithJoins, Value, VisitorMut,
};
use shoal_types::{Error, Result};

use super::SystemRelation;
use super::casts::{constant_text, planned_type};
use super::functions::is_scalar;
use super::output_names::column_of;
use crate::binder::normalize_name;
use crate::table_name::normalized_path;
use crate::table_statement::{cast, text};
use crate::tree;
use crate::walk::{any_own_expression, rewrite_expressions, walk};

pub(super) fn fold(query: &mut Query) -> Result<()> {
    walk(query, &mut Folder { scopes: Vec::new() })
}

pub(super) fn factors(select: &Select) -> impl Iterator<Item = &TableFactor> {
    select.from.iter().flat_map(|from| [&from.relation].into_iter().chain(from.joins.iter().map(|it| &it.relation)))
}

struct Folder {
    /// For each query that the walk is in, the names of its WITH clause, and whether each is empty once that is known.
    scopes: Vec<Vec<(String, Option<bool>)>>,
}

impl Folder {
    fn is_empty_join(&self, from: &TableWithJoins) -> bool {
        use JoinOperator as J;
        from.joins.iter().fold(self.is_empty_table(&from.relation), |is_empty, join| match join.join_operator {
            J::Join(_) | J::Inner(_) | J::CrossJoin(_) => is_empty || self.is_empty_table(&join.relation),
            J::Left(_) | J::LeftOuter(_) => is_empty,
            _ => false,
        })
    }

    fn is_empty_table(&self, factor: &TableFactor) -> bool {
        match factor {
            TableFactor::Table { name, args: None, .. } if name.0.len() == 1 => {
                let name = normalized_path(name).concat();
                self.scopes.iter().flatten().rfind(|(known, _)| *known == name).is_some_and(|it| it.1 == Some(true))
            }
            TableFactor::Derived { subquery, .. } => is_empty(&subquery.body),
            TableFactor::NestedJoin { table_with_joins, .. } => self.is_empty_join(table_with_joins),
            _ => SystemRelation::of(factor).is_some_and(|relation| relation.is_empty),
        }
    }
}

impl VisitorMut for Folder {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        let named = query.with.iter().flat_map(|with| &with.cte_tables);
        self.scopes.push(named.map(|it| (normalize_name(&it.alias.name), None)).collect());
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.scopes.pop();
        if is_empty(&query.body) {
            query.order_by = None;
            query.with.take_if(|_| query.body.as_select().is_some_and(|it| it.from.is_empty() && has_only_nulls(it)));
        }
        // The queries of a WITH clause are the first that the walk leaves.
        if let Some(named) = self.scopes.last_mut().and_then(|names| names.iter_mut().find(|it| it.1.is_none())) {
            named.1 = Some(is_empty(&query.body));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        if factors(select).filter_map(SystemRelation::of).any(|relation| relation.key == "pg_type") {
            rewrite_expressions(&mut select.projection, skip_missing_kinds_of_type);
        }
        if select.from.iter().any(|from| self.is_empty_join(from)) && needs_input(select) {
            make_empty(select);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        match expr {
            Expr::Subquery(query) if is_empty(&query.body) => *expr = null_like(query),
            Expr::Exists { subquery, negated } | Expr::InSubquery { subquery, negated, .. }
                if is_empty(&subquery.body) =>
            {
                *expr = Expr::value(Value::Boolean(*negated));
            }
            Expr::Function(call) => {
                if let FunctionArguments::Subquery(query) = &call.args
                    && is_empty(&query.body)
                {
                    *expr = tree::call("array_repeat", [null_like(query), tree::number(0)]);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

fn is_empty(body: &SetExpr) -> bool {
    match body {
        SetExpr::Select(select) => select.selection == Some(tree::any([])) && needs_input(select),
        SetExpr::Query(query) => is_empty(&query.body),
        SetExpr::SetOperation { left, right, .. } => is_empty(left) && is_empty(right),
        _ => false,
    }
}

fn has_only_nulls(select: &Select) -> bool {
    select.projection.iter().all(|item| tree::expression_of(item).map(super::casts::without_casts) == Some(&text(None)))
}

/// Returns a NULL with the type of a folded query's column.
fn null_like(query: &Query) -> Expr {
    let item = query.body.as_select().filter(|select| has_only_nulls(select)).and_then(|it| it.projection.first());
    item.and_then(tree::expression_of).cloned().unwrap_or_else(|| text(None))
}

/// Whether a SELECT has no row without input. An aggregate of all rows has one.
fn needs_input(select: &Select) -> bool {
    let may_aggregate = |expr: &Expr| matches!(expr, Expr::Function(it) if it.over.is_none() && !is_scalar(it));
    match &select.group_by {
        GroupByExpr::Expressions(keys, _) if !keys.is_empty() => {
            !keys.iter().any(|key| matches!(key, Expr::Rollup(_) | Expr::Cube(_) | Expr::GroupingSets(_)))
        }
        _ => {
            let mut values = select.projection.iter().filter_map(tree::expression_of);
            select.having.is_none() && !values.any(|value| any_own_expression(value, may_aggregate))
        }
    }
}

fn make_empty(select: &mut Select) {
    let relations: Vec<_> = factors(select).filter_map(SystemRelation::of).collect();
    let has_star = select.projection.iter().any(|item| tree::expression_of(item).is_none());
    let mut projection = std::mem::take(&mut select.projection);
    let mut names = Vec::new();
    for item in &mut projection {
        let column = tree::expression_of(item).and_then(column_of).map(|(_, name)| name);
        let known = column.as_ref().and_then(|name| relations.iter().find_map(|relation| relation.column(name)));
        let null =
            known.and_then(|it| planned_type(it.column_type)).map_or_else(|| text(None), |it| cast(text(None), it));
        match (&mut *item, column) {
            (SelectItem::ExprWithAlias { expr, .. }, _) => *expr = null,
            (_, Some(name)) if !has_star => {
                let before = names.iter().filter(|known| **known == name).count();
                *item = tree::named(null, if before == 0 { name.clone() } else { format!("{name}:{before}") });
                names.push(name);
            }
            _ => {}
        }
    }
    let from = if has_star { std::mem::take(&mut select.from) } else { Vec::new() };
    *select = Select { from, selection: Some(tree::any([])), ..tree::select(projection, None) };
}

/// Empties the branches of a CASE that are about domains and composite types, of which there are none.
fn skip_missing_kinds_of_type(expr: &mut Expr) {
    let Expr::Case { operand: None, conditions, .. } = expr else { return };
    for branch in conditions {
        if let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = &branch.condition
            && column_of(left).is_some_and(|(_, name)| name == "typtype")
            && matches!(constant_text(right), Some("c" | "d"))
            && matches!(branch.result, Expr::Subquery(_))
        {
            branch.result = text(None);
        }
    }
}
