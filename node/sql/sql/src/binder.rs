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
mod grouping;
mod joins;
mod names;
mod nested_types;
mod scope;
mod shadowed;
mod union_by_name;

use std::collections::HashMap;

use arrow::datatypes::SchemaRef;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, OrderByKind, Query, Select, SelectItem, SetExpr, SetOperator, SetQuantifier,
    Statement as SqlStatement, TableFactor,
};
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::error::planning_error;
use shoal_arrow::error::source_position;
use shoal_types::{Error, ErrorCode, Result};

use crate::desugar::{SERIES_COLUMN, series};
use crate::hidden_columns::HIDDEN_KEY;
use crate::{limits, time_windows, tree};
pub(crate) use columns_expression::has_columns;
pub use grouping::IsAggregate;
pub(crate) use grouping::{group_keys, is_aggregate_call};
pub(crate) use nested_types::normalize_access;
pub(crate) use scope::normalize_name;
use scope::{Relation, Scope, ScopeColumn, preserve_case};
use shadowed::ShadowingAliases;

/// The schemas of a statement's tables, keyed by the parts of each table's name.
pub type ColumnsByTable = HashMap<Vec<String>, SchemaRef>;

/// Replaces each name in a query by the column that it refers to.
pub fn bind_names(statement: &mut Statement, tables: &ColumnsByTable, is_aggregate: IsAggregate<'_>) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    let SqlStatement::Query(query) = statement.as_mut() else { return Ok(()) };
    let mut resolver = Binder { tables, is_aggregate, common: Vec::new(), scopes: Vec::new(), unnamed: 0, copied: 0 };
    resolver.query(query)?;
    if resolver.copied > 0 {
        limits::check(query)?;
    }
    crate::growth::bound_growth(query)
}

struct Binder<'a> {
    tables: &'a ColumnsByTable,
    is_aggregate: IsAggregate<'a>,
    /// The common table expressions in scope, innermost last.
    common: Vec<(String, Relation)>,
    /// The open scopes, innermost last.
    scopes: Vec<Scope>,
    /// The number of tables that the binder has given a name.
    unnamed: usize,
    /// The number of expressions that were copied for the uses of aliases.
    copied: usize,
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
        limits::check_columns("a result", columns.columns.len())?;
        let is_piped = !query.pipe_operators.is_empty();
        if let Some(order) = &mut query.order_by
            && let OrderByKind::Expressions(terms) = &mut order.kind
        {
            let mut scope = scope.unwrap_or_default();
            scope.outputs = columns.columns.clone();
            self.scopes.push(scope);
            match query.body.as_mut() {
                SetExpr::Select(select) => {
                    if let Some(drop_keys) = self.order_by(select, terms)? {
                        query.pipe_operators.insert(0, drop_keys);
                    }
                }
                _ => self.exprs(terms.iter_mut().map(|term| &mut term.expr), NamePriority::Outputs)?,
            }
            self.scopes.pop();
        }
        self.common.truncate(known);
        Ok(if is_piped { Relation::unknown() } else { columns })
    }

    /// Binds a query body. Returns its columns and, for a plain SELECT, the scope of ORDER BY.
    fn body(&mut self, body: &mut SetExpr) -> Result<(Relation, Option<Scope>)> {
        match body {
            SetExpr::Select(select) => self.select(select).map(|(columns, scope)| (columns, Some(scope))),
            SetExpr::Query(query) => Ok((self.query(query)?, None)),
            SetExpr::SetOperation { left, right, set_quantifier, op } => {
                let (mut columns, _) = self.body(left)?;
                let (mut others, _) = self.body(right)?;
                if matches!(
                    set_quantifier,
                    SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName
                ) {
                    union_by_name::match_capitals(&columns, &mut others, right);
                    columns.unite_by_name(others);
                } else if *op == SetOperator::Union {
                    columns.number_duplicates('_');
                }
                Ok((columns, None))
            }
            SetExpr::Values(values) => {
                self.exprs(values.rows.iter_mut().flat_map(|row| &mut row.content), NamePriority::Inputs)?;
                let first = values.rows.iter().take(1).flat_map(|row| &row.content).zip(1..);
                let columns = first.map(|(value, at)| self.column(format!("column{at}"), value));
                Ok((Relation::of(columns.collect()), None))
            }
            _ => Ok((Relation::unknown(), None)),
        }
    }

    fn select(&mut self, select: &mut Select) -> Result<(Relation, Scope)> {
        self.scopes.push(Scope::default());
        // In HAVING and QUALIFY, DataFusion takes a column without a table for the alias of the same name.
        if select.having.is_some() || select.qualify.is_some() || select.from.iter().any(joins::needs_table_names) {
            select.from.iter_mut().for_each(|from| joins::name_tables(from, &mut self.unnamed));
        }
        select.from.iter_mut().try_for_each(|from| self.joined_tables(from))?;
        let passed_on = if time_windows::adds_window(select) { self.replace_window_bounds() } else { Vec::new() };
        let has_fields = columns_expression::expand_select_list(&mut select.projection, &self.scopes)?;
        asof::hide(&mut select.projection, self.scope());
        for item in &mut select.projection {
            check_cancelled().map_err(planning_error)?;
            let copied = self.copied;
            self.item(item)?;
            if self.copied > copied {
                limits::check(item)?;
            }
            if let SelectItem::ExprWithAlias { expr, alias } = item {
                self.scope().aliases.push((scope::normalize_name(alias), expr.clone()));
            }
        }
        if let Some(condition) = &mut select.selection {
            columns_expression::condition(condition, self.scope())?;
        }
        self.exprs(&mut select.selection, NamePriority::Inputs)?;
        self.scope().aliases.clear();
        if has_fields || self.scope().hides_columns() {
            joins::number_repeated_names(&mut select.projection);
        }
        let columns = Relation { hidden: passed_on, ..self.outputs(&select.projection) };
        self.scope().outputs = columns.columns.clone();
        if let GroupByExpr::Expressions(terms, _) = &mut select.group_by {
            self.exprs(terms, NamePriority::Inputs)?;
        }
        let is_aggregate = self.is_aggregate;
        grouping::expand_positions_in_sets(select, is_aggregate);
        if matches!(select.group_by, GroupByExpr::All(_)) && grouping::has_windows(select) {
            grouping::expand_group_by_all(select, is_aggregate);
        }
        if select.having.is_some() || select.qualify.is_some() {
            let shadows = ShadowingAliases::of(select, self.scope(), is_aggregate);
            for condition in select.having.iter_mut().chain(&mut select.qualify) {
                self.expr(condition, NamePriority::Inputs)?;
                shadows.replace_ungrouped(condition, is_aggregate)?;
            }
        }
        if let Some(Distinct::On(terms)) = &mut select.distinct {
            self.exprs(terms, NamePriority::Outputs)?;
        }
        for window in &mut select.named_window {
            self.visit(window, NamePriority::Inputs)?;
        }
        Ok((columns, self.scopes.pop().unwrap_or_default()))
    }

    /// Lets the `*` below a time window stand for hidden columns too, but not for the bounds of an earlier window.
    /// Returns the hidden columns, which stay so above the window.
    fn replace_window_bounds(&mut self) -> Vec<String> {
        let Some(table) = self.scope().relations.first_mut() else { return Vec::new() };
        let names = table.columns.iter().map(|column| &column.name);
        let bounds = names.filter(|name| time_windows::BOUNDS.contains(&name.as_str())).cloned().collect();
        std::mem::replace(&mut table.hidden, bounds)
    }

    /// Binds a table in FROM.
    fn relation(&mut self, factor: &mut TableFactor) -> Result<Relation> {
        if let TableFactor::NestedJoin { table_with_joins, alias } = factor {
            let from = vec![table_with_joins.as_ref().clone()];
            let all = tree::query_of(Select { from, ..tree::select(vec![tree::wildcard([])], None) });
            *factor = tree::derived(all, alias.take());
        }
        let (mut columns, alias) = match factor {
            TableFactor::Table { name, args: None, alias, .. } => {
                let path: Vec<String> =
                    name.0.iter().filter_map(|part| part.as_ident()).map(scope::normalize_name).collect();
                let common = self.common.iter().rev().find(|(known, _)| path.len() == 1 && *known == path[0]);
                let mut columns = match (common, self.tables.get(&path)) {
                    (Some((_, columns)), _) => columns.clone(),
                    (None, Some(schema)) => {
                        limits::check_columns(&format!("the table {name}"), schema.fields().len())?;
                        let hidden = schema.fields().iter().filter(|field| field.metadata().get(HIDDEN_KEY).is_some());
                        let hidden = hidden.map(|field| field.name().clone()).collect();
                        Relation { hidden, ..Relation::of(schema.fields().iter().map(ScopeColumn::of).collect()) }
                    }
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
            TableFactor::Table { name, alias, .. } if series(name).is_some() => {
                (Relation::of(vec![ScopeColumn::named(SERIES_COLUMN)]), alias)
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
                    && name_of(expr) != name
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
                let scope = self.scope();
                scope.spell_options(options);
                let mut replaced =
                    options.opt_replace.iter().flat_map(|replace| &replace.items).map(|item| &item.column_name);
                if !scope.is_open()
                    && let Some(name) = replaced.find(|name| !scope.names().any(|column| scope::matches(name, column)))
                {
                    let what = format!("there is no column {} to replace{}", name.value, source_position(name.span));
                    return Err(Error::invalid(what, "add a column behind the star: SELECT *, x + 1 AS y")
                        .with_code(ErrorCode::UndefinedColumn));
                }
                self.visit(&mut options.opt_replace, NamePriority::Inputs)
            }
        }
    }

    /// Returns the columns that a select list exposes to the enclosing query.
    fn outputs(&self, items: &[SelectItem]) -> Relation {
        let Some(scope) = self.scopes.last() else { return Relation::unknown() };
        let mut relation = Relation::of(Vec::new());
        for item in items {
            match item {
                SelectItem::UnnamedExpr(expr) => relation.columns.push(self.column(name_of(expr), expr)),
                SelectItem::ExprWithAlias { expr, alias } => {
                    relation.columns.push(self.column(normalize_name(alias), expr))
                }
                SelectItem::ExprWithAliases { .. } => relation.open = true,
                SelectItem::QualifiedWildcard(kind, options) => relation.extend(scope.all_of(kind), options),
                SelectItem::Wildcard(options) => relation.extend(scope.all(), options),
            }
        }
        relation
    }

    fn column(&self, name: String, expr: &Expr) -> ScopeColumn {
        ScopeColumn { name, data_type: nested_types::type_of(&self.scopes, expr) }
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
}

/// Returns the name of a bound expression; empty unless it is a column.
fn name_of(expr: &Expr) -> String {
    match expr {
        Expr::Identifier(name) => normalize_name(name),
        Expr::CompoundIdentifier(parts) => parts.last().map(normalize_name).unwrap_or_default(),
        _ => String::new(),
    }
}
