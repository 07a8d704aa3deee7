//! Binds each name in a statement to a column, before DataFusion plans it.
//!
//! ```text
//! before:  SELECT price FROM t      -- the file spells it Price
//! after:   SELECT "Price" FROM t
//! ```
//!
//! DataFusion lowercases unquoted names, so it misses columns that a file spells with capitals.
//! After `JOIN … USING (k)` it also takes `k` from one side, which is NULL where only the other
//! side has a row (apache/datafusion#22881). The binder replaces each name by its column, quoted
//! and spelled as in the table.
//!
//! Names that the binder cannot know, such as the columns of a table function, are left to DataFusion.

mod asof;
mod columns_expression;
mod joins;
mod scope;

use std::collections::HashMap;
use std::ops::ControlFlow;

use arrow::datatypes::SchemaRef;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, OrderByKind, Query, Select, SelectItem, SetExpr, Statement as SqlStatement,
    TableFactor, VisitMut, VisitorMut,
};
use shoal_types::Result;

use crate::walk::walk;
pub(crate) use columns_expression::has_columns;
use scope::{Column, Relation, Scope, preserve_case};

/// The schemas of a statement's tables, keyed by the parts of each table's name.
pub type ColumnsByTable = HashMap<Vec<String>, SchemaRef>;

/// Replaces each name in a query by the column that it refers to.
pub fn bind_names(statement: &mut Statement, tables: &ColumnsByTable) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    let SqlStatement::Query(query) = statement.as_mut() else { return Ok(()) };
    let mut resolver = Binder { tables, common: Vec::new(), scopes: Vec::new() };
    resolver.query(query)?;
    Ok(())
}

struct Binder<'a> {
    tables: &'a ColumnsByTable,
    /// The common table expressions in scope, innermost last.
    common: Vec<(String, Relation)>,
    /// The open scopes, innermost last.
    scopes: Vec<Scope>,
}

/// Whether a name resolves to an input column or an output column first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NamePriority {
    Inputs,
    Outputs,
}

impl Binder<'_> {
    /// Binds a query and returns its output columns.
    fn query(&mut self, query: &mut Query) -> Result<Relation> {
        let known = self.common.len();
        let recursive = query.with.as_ref().is_some_and(|with| with.recursive);
        for table in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            let name = scope::normalize_name(&table.alias.name);
            let before = self.common.len();
            // A recursive CTE may refer to itself. It has the columns of its first branch.
            if let (true, SetExpr::SetOperation { left, .. }) = (recursive, table.query.body.as_ref()) {
                let mut first = self.body(&mut left.clone())?.0;
                first.rename(&mut table.alias.columns);
                self.common.push((name.clone(), first));
            }
            let mut columns = self.query(&mut table.query)?;
            columns.rename(&mut table.alias.columns);
            self.common.truncate(before);
            self.common.push((name, columns));
        }
        let (columns, scope) = self.body(&mut query.body)?;
        if let Some(order) = &mut query.order_by
            && let OrderByKind::Expressions(terms) = &mut order.kind
        {
            let mut scope = scope.unwrap_or_default();
            scope.outputs = columns.columns.clone();
            self.scopes.push(scope);
            for term in terms {
                self.expr(&mut term.expr, NamePriority::Outputs)?;
            }
            self.scopes.pop();
        }
        self.common.truncate(known);
        Ok(columns)
    }

    /// Binds a query body. Returns its columns and, for a plain SELECT, the scope of ORDER BY.
    fn body(&mut self, body: &mut SetExpr) -> Result<(Relation, Option<Scope>)> {
        match body {
            SetExpr::Select(select) => self.select(select).map(|(columns, scope)| (columns, Some(scope))),
            SetExpr::Query(query) => Ok((self.query(query)?, None)),
            SetExpr::SetOperation { left, right, .. } => {
                let (columns, _) = self.body(left)?;
                self.body(right)?;
                Ok((columns, None))
            }
            SetExpr::Values(values) => {
                let count = values.rows.first().map_or(0, |row| row.len());
                self.exprs(values.rows.iter_mut().flat_map(|row| &mut row.content), NamePriority::Inputs)?;
                let columns = (1..=count).map(|at| Column::named(format!("column{at}"))).collect();
                Ok((Relation::of(columns), None))
            }
            _ => Ok((Relation::unknown(), None)),
        }
    }

    fn select(&mut self, select: &mut Select) -> Result<(Relation, Scope)> {
        self.scopes.push(Scope::default());
        for from in &mut select.from {
            let first = self.relation(&mut from.relation)?;
            self.scope().relations.push(first);
            for join in &mut from.joins {
                let right = self.bind_join_table(join)?;
                self.join(&mut join.join_operator, right)?;
            }
        }
        columns_expression::expand_select_list(&mut select.projection, self.scope())?;
        joins::expand_wildcards(&mut select.projection, self.scope());
        asof::hide(&mut select.projection, self.scope());
        for item in &mut select.projection {
            self.item(item)?;
            if let SelectItem::ExprWithAlias { expr, alias } = item {
                self.scope().aliases.push((scope::normalize_name(alias), expr.clone()));
            }
        }
        if let Some(condition) = &mut select.selection {
            columns_expression::condition(condition, self.scope())?;
        }
        self.exprs(&mut select.selection, NamePriority::Inputs)?;
        self.scope().aliases.clear();
        let columns = self.outputs(&select.projection);
        self.scope().outputs = columns.columns.clone();
        if let GroupByExpr::Expressions(terms, _) = &mut select.group_by {
            self.exprs(terms, NamePriority::Inputs)?;
        }
        self.exprs(&mut select.having, NamePriority::Inputs)?;
        self.exprs(&mut select.qualify, NamePriority::Inputs)?;
        if let Some(Distinct::On(terms)) = &mut select.distinct {
            self.exprs(terms, NamePriority::Outputs)?;
        }
        for window in &mut select.named_window {
            self.visit(window, NamePriority::Inputs)?;
        }
        Ok((columns, self.scopes.pop().unwrap_or_default()))
    }

    /// Binds a table in FROM.
    fn relation(&mut self, factor: &mut TableFactor) -> Result<Relation> {
        let (mut columns, alias) = match factor {
            TableFactor::Table { name, args: None, alias, .. } => {
                let path: Vec<String> =
                    name.0.iter().filter_map(|part| part.as_ident()).map(scope::normalize_name).collect();
                let common = self.common.iter().rev().find(|(known, _)| path.len() == 1 && *known == path[0]);
                let mut columns = match (common, self.tables.get(&path)) {
                    (Some((_, columns)), _) => columns.clone(),
                    (None, Some(schema)) => Relation::of(schema.fields().iter().map(Column::of).collect()),
                    (None, None) => Relation::unknown(),
                };
                columns.path = path;
                (columns, alias)
            }
            TableFactor::Derived { lateral, subquery, alias, .. } => {
                // Only a lateral subquery sees the tables beside it.
                let beside = (!*lateral).then(|| self.scopes.pop()).flatten();
                let columns = self.query(subquery);
                self.scopes.extend(beside);
                (columns?, alias)
            }
            TableFactor::NestedJoin { table_with_joins, alias: None } => {
                let first = self.relation(&mut table_with_joins.relation)?;
                self.scope().relations.push(first);
                for join in &mut table_with_joins.joins {
                    let right = self.bind_join_table(join)?;
                    self.join(&mut join.join_operator, right)?;
                }
                // The tables of a nested join stay visible individually.
                let last = self.scope().relations.pop();
                return Ok(last.unwrap_or_else(Relation::unknown));
            }
            TableFactor::Table { alias, .. }
            | TableFactor::Function { alias, .. }
            | TableFactor::UNNEST { alias, .. } => (Relation::unknown(), alias),
            _ => return Ok(Relation::unknown()),
        };
        if let Some(alias) = alias {
            columns.rename(&mut alias.columns);
            columns.path = vec![scope::normalize_name(&alias.name)];
        }
        Ok(columns)
    }

    fn item(&mut self, item: &mut SelectItem) -> Result<()> {
        match item {
            SelectItem::UnnamedExpr(expr) => {
                // A merged join column keeps the name that both sides share.
                let name = match expr {
                    Expr::Identifier(name) => self.scope().merged(name).map(|merged| merged.name.clone()),
                    _ => None,
                };
                self.expr(expr, NamePriority::Inputs)?;
                // A struct field is named after the field alone, without its path.
                if let Expr::CompoundIdentifier(parts) = &*expr
                    && self.scope().is_field(parts)
                    && let Some(name) = parts.last()
                {
                    let alias = Ident::with_quote('"', &name.value);
                    *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
                    return Ok(());
                }
                if let Some(name) = name
                    && self.scope().column_of(expr).name != name
                {
                    let alias = Ident::with_quote('"', name);
                    *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
                }
                Ok(())
            }
            SelectItem::ExprWithAlias { expr, alias } => {
                preserve_case(alias);
                self.expr(expr, NamePriority::Inputs)
            }
            SelectItem::ExprWithAliases { expr, .. } => self.expr(expr, NamePriority::Inputs),
            SelectItem::QualifiedWildcard(_, options) | SelectItem::Wildcard(options) => {
                self.scope().spell_options(options);
                self.visit(&mut options.opt_replace, NamePriority::Inputs)
            }
        }
    }

    /// Returns the columns that a select list exposes to the enclosing query.
    fn outputs(&mut self, items: &[SelectItem]) -> Relation {
        let scope = self.scope();
        let mut relation = Relation::of(Vec::new());
        for item in items {
            match item {
                SelectItem::UnnamedExpr(expr) => relation.columns.push(scope.column_of(expr)),
                SelectItem::ExprWithAlias { expr, alias } => {
                    let column = scope.column_of(expr);
                    relation.columns.push(Column { name: scope::normalize_name(alias), ..column });
                }
                SelectItem::ExprWithAliases { .. } => relation.open = true,
                SelectItem::QualifiedWildcard(kind, options) => relation.extend(scope.all_of(kind), options),
                SelectItem::Wildcard(options) => relation.extend(scope.all(), options),
            }
        }
        relation
    }

    fn scope(&mut self) -> &mut Scope {
        if self.scopes.is_empty() {
            self.scopes.push(Scope::default());
        }
        let last = self.scopes.len() - 1;
        &mut self.scopes[last]
    }

    fn exprs<'e>(&mut self, exprs: impl IntoIterator<Item = &'e mut Expr>, first: NamePriority) -> Result<()> {
        exprs.into_iter().try_for_each(|expr| self.expr(expr, first))
    }

    fn expr(&mut self, expr: &mut Expr, first: NamePriority) -> Result<()> {
        self.visit(expr, first)
    }

    fn visit(&mut self, part: &mut impl VisitMut, first: NamePriority) -> Result<()> {
        let mut names = NameVisitor { resolver: self, first, subqueries: Vec::new(), parameters: Vec::new() };
        walk(part, &mut names)
    }
}

/// A visitor that binds the names in one expression.
struct NameVisitor<'r, 'a> {
    resolver: &'r mut Binder<'a>,
    first: NamePriority,
    /// Subqueries that are already bound, set aside so that the visitor skips them.
    subqueries: Vec<Query>,
    /// Lambda parameters in scope. They shadow columns.
    parameters: Vec<String>,
}

impl VisitorMut for NameVisitor<'_, '_> {
    type Break = shoal_types::Error;

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        let resolved = match expr {
            Expr::Subquery(query) | Expr::Exists { subquery: query, .. } | Expr::InSubquery { subquery: query, .. } => {
                let mut taken = std::mem::replace(query.as_mut(), placeholder_query());
                let resolved = self.resolver.query(&mut taken);
                self.subqueries.push(taken);
                resolved.map(|_| ())
            }
            Expr::Lambda(lambda) => {
                self.parameters.extend(lambda.params.iter().map(|parameter| scope::normalize_name(&parameter.name)));
                Ok(())
            }
            Expr::Identifier(name) if self.parameters.contains(&scope::normalize_name(name)) => Ok(()),
            Expr::Identifier(name) => scope::resolve(&self.resolver.scopes, self.first == NamePriority::Outputs, name)
                .map(|meant| {
                    if let Some(meant) = meant {
                        *expr = meant;
                    }
                }),
            Expr::CompoundIdentifier(parts) => scope::resolve_path(&self.resolver.scopes, parts),
            _ => Ok(()),
        };
        match resolved {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(error),
        }
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        match expr {
            Expr::Subquery(query) | Expr::Exists { subquery: query, .. } | Expr::InSubquery { subquery: query, .. } => {
                if let Some(resolved) = self.subqueries.pop() {
                    **query = resolved;
                }
            }
            // `SELECT price * n AS total, total * 0.19 AS tax`.
            Expr::Identifier(name) if !self.parameters.contains(&scope::normalize_name(name)) => {
                if let Some(meant) = scope::resolve_alias(&self.resolver.scopes, name) {
                    *expr = meant;
                }
            }
            Expr::Lambda(lambda) => {
                let before = self.parameters.len().saturating_sub(lambda.params.iter().count());
                self.parameters.truncate(before);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// Returns a placeholder for a subquery that is set aside.
fn placeholder_query() -> Query {
    Query {
        with: None,
        body: Box::new(SetExpr::Values(datafusion::sql::sqlparser::ast::Values {
            explicit_row: false,
            value_keyword: false,
            rows: Vec::new(),
        })),
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks: Vec::new(),
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators: Vec::new(),
    }
}
