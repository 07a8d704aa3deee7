//! Binds names that are both an alias and a column, in `ORDER BY`, `HAVING` and `QUALIFY`.
//!
//! ```text
//! before:  SELECT -id AS id FROM t ORDER BY id + 0
//! after:   SELECT -id AS id, id + 0 AS __key0 FROM t ORDER BY __key0 |> SELECT * EXCLUDE (__key0)
//!
//! before:  SELECT k, sum(y) AS y FROM t GROUP BY k HAVING y > 9
//! after:   SELECT k, sum(y) AS y FROM t GROUP BY k HAVING (sum(y)) > 9
//! ```
//!
//! Alone in `ORDER BY`, such a name means the alias. Within an expression it means the column, unless
//! grouping has removed the column. DataFusion's sort sees only the alias, so the select list computes the key.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, Ident, OrderByExpr, PipeOperator, Query, Select, SelectItem, Spanned, VisitorMut,
};
use shoal_arrow::error::source_position;
use shoal_types::{Error, Result};

use super::grouping::{self, IsAggregate};
use super::scope::{self, Scope};
use super::{Binder, NamePriority};
use crate::tree;
use crate::walk::{any_expression, rewrite_expressions, walk, walk_uncancelled};

/// The aliases of a bound select list that have the name of an input column.
pub(super) struct ShadowingAliases {
    aliases: Vec<(String, Expr)>,
    /// The group keys, if rows are grouped.
    keys: Option<Vec<Expr>>,
}

impl ShadowingAliases {
    pub(super) fn of(select: &Select, scope: &Scope, is_aggregate: IsAggregate<'_>) -> Self {
        let mut aliases = aliases(select);
        aliases.retain(|(alias, expr)| {
            let name = Ident::new(alias);
            let is_same = matches!(expr, Expr::Identifier(column) if scope::matches(column, alias));
            !is_same && scope.names().any(|column| scope::matches(&name, column))
        });
        let keys = if aliases.is_empty() { None } else { grouping::keys(select, scope, is_aggregate) };
        Self { aliases, keys }
    }

    /// Replaces each name in a bound expression by its alias's expression, if grouping has removed the column.
    pub(super) fn replace_ungrouped(&self, expr: &mut Expr, is_aggregate: IsAggregate<'_>) -> Result<()> {
        let Some(keys) = &self.keys else { return Ok(()) };
        let is_used = |key: &&Expr| {
            let key = outline(key);
            any_expression(&*expr, |part| outline(part) == key)
        };
        let is_grouped = |alias: &str| keys.iter().filter(|key| mentions(key, alias)).any(|key| is_used(&key));
        let aliases = self.aliases.iter().filter(|(alias, _)| mentions(expr, alias) && !is_grouped(alias)).collect();
        walk(expr, &mut AliasReplacer { aliases, is_aggregate, enclosing: 0 })
    }

    fn are_in(&self, expr: &Expr) -> bool {
        self.aliases.iter().any(|(alias, _)| mentions(expr, alias))
    }
}

impl Binder<'_> {
    /// Binds the ORDER BY of a bound SELECT, whose scope is the innermost.
    /// Returns the step that removes the sort keys that it had to add to the select list.
    pub(super) fn order_by(&mut self, select: &mut Select, terms: &mut [OrderByExpr]) -> Result<Option<PipeOperator>> {
        let is_aggregate = self.is_aggregate;
        let shadows = ShadowingAliases::of(select, self.scope(), is_aggregate);
        let mut hidden = Vec::new();
        for OrderByExpr { expr: term, .. } in terms {
            if matches!(tree::without_parentheses(term), Expr::Identifier(_)) || !shadows.are_in(term) {
                self.expr(term, NamePriority::Outputs)?;
                continue;
            }
            let mut key = term.clone();
            self.scope().aliases = aliases(select);
            self.expr(&mut key, NamePriority::Inputs)?;
            self.scope().aliases.clear();
            shadows.replace_ungrouped(&mut key, is_aggregate)?;
            if select.distinct == Some(Distinct::Distinct) && !follows_from_outputs(&key, select) {
                return Err(Error::invalid(
                    format!("ORDER BY {term} means a column that DISTINCT leaves out{}", source_position(term.span())),
                    "give the output another name than the column, and sort by that",
                ));
            }
            let name = tree::quoted(format!("__key{}", hidden.len()));
            grouping::expand_group_by_all(select, is_aggregate);
            select.projection.push(SelectItem::ExprWithAlias { expr: key, alias: name.clone() });
            *term = Expr::Identifier(name.clone());
            hidden.push(name);
        }
        Ok((!hidden.is_empty()).then(|| PipeOperator::Select { exprs: vec![tree::wildcard(hidden)] }))
    }
}

/// Lists the aliases of a select list, those of `* REPLACE (…)` too.
fn aliases(select: &Select) -> Vec<(String, Expr)> {
    let mut aliases = Vec::new();
    for item in &select.projection {
        match item {
            SelectItem::ExprWithAlias { expr, alias } => aliases.push((scope::normalize_name(alias), expr.clone())),
            SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
                let replaced = options.opt_replace.iter().flat_map(|replace| &replace.items);
                aliases.extend(replaced.map(|item| (scope::normalize_name(&item.column_name), item.expr.clone())));
            }
            _ => {}
        }
    }
    aliases
}

/// Whether a sort key is a function of the selected expressions, so that it makes no more rows distinct.
fn follows_from_outputs(key: &Expr, select: &Select) -> bool {
    let outputs: Vec<String> = select.projection.iter().filter_map(tree::expression_of).map(outline).collect();
    let mut rest = key.clone();
    // Parents come first here, or a selected column would hide the selected expression around it.
    struct Remover<'a>(&'a [String]);
    impl VisitorMut for Remover<'_> {
        type Break = Error;

        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
            if self.0.contains(&outline(expr)) {
                tree::take(expr);
            }
            ControlFlow::Continue(())
        }
    }
    walk_uncancelled(&mut rest, &mut Remover(&outputs)).is_ok()
        && !any_expression(&rest, |part| matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_)))
}

/// Whether an expression has a column of this name, of whatever table.
fn mentions(expr: &Expr, name: &str) -> bool {
    any_expression(expr, |part| match part {
        Expr::Identifier(column) => is_called(column, name),
        Expr::CompoundIdentifier(parts) => parts.iter().any(|part| is_called(part, name)),
        _ => false,
    })
}

/// Binding may have quoted a name, so capitals do not count.
fn is_called(column: &Ident, name: &str) -> bool {
    scope::matches(&Ident::new(&column.value), name)
}

/// Describes an expression without the tables, quotes and capitals of its names, to compare it with others.
fn outline(expr: &Expr) -> String {
    let mut expr = tree::without_parentheses(expr).clone();
    rewrite_expressions(&mut expr, |part| {
        let name = match &*part {
            Expr::Identifier(name) => Some(name),
            Expr::CompoundIdentifier(parts) => parts.last(),
            _ => None,
        };
        if let Some(name) = name {
            *part = Expr::Identifier(Ident::new(&name.value));
        }
    });
    expr.to_string().to_lowercase()
}

/// Replaces names by the expressions of aliases, outside of aggregates and subqueries.
struct AliasReplacer<'a> {
    aliases: Vec<&'a (String, Expr)>,
    is_aggregate: IsAggregate<'a>,
    /// The number of aggregates and subqueries around the current node.
    enclosing: usize,
}

impl VisitorMut for AliasReplacer<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.enclosing += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.enclosing -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.enclosing += usize::from(grouping::is_aggregate_call(expr, self.is_aggregate));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.enclosing -= usize::from(grouping::is_aggregate_call(expr, self.is_aggregate));
        if let (0, Expr::Identifier(name)) = (self.enclosing, &*expr)
            && let Some((_, meant)) = self.aliases.iter().find(|(alias, _)| is_called(name, alias))
        {
            *expr = tree::nested(meant.clone());
        }
        ControlFlow::Continue(())
    }
}
