//! Gives the tables of a DELETE, UPDATE or MERGE aliases of one part, which its queries need.
//!
//! ```text
//! before:  UPDATE dw.orders SET n = raw.orders.n FROM raw.orders WHERE dw.orders.id = raw.orders.id
//! after:   UPDATE dw.orders AS "dw:orders" SET n = "raw:orders".n FROM raw.orders AS "raw:orders"
//!          WHERE "dw:orders".id = "raw:orders".id
//! ```
//!
//! A table keeps the last part of its name, unless another has the same or a column is written with its schema.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, ObjectName, Query, Select, TableFactor, TableWithJoins, VisitorMut,
};
use shoal_arrow::error::source_position;
use shoal_types::{Error, Result};

use super::TableAction;
use super::row_change::{ClauseEffect, NewValues, RowChange};
use super::tree::{alias, quoted};
use crate::binder::{normalize_access, normalize_name};
use crate::table_name::CATALOG;
use crate::unsupported::alias_of;
use crate::walk::{flow, walk};

/// Returns the name that qualifies the columns of a table: its alias, or else its parts without the catalog.
pub(super) fn qualifier(name: &ObjectName, alias: Option<&Ident>) -> Vec<Ident> {
    let as_name = |part: &Ident| if part.quote_style == Some('\'') { quoted(&part.value) } else { part.clone() };
    let parts: Vec<Ident> = name.0.iter().filter_map(|part| part.as_ident()).map(as_name).collect();
    alias.map_or_else(|| parts[parts.len().saturating_sub(2)..].to_vec(), |alias| vec![alias.clone()])
}

pub(super) fn last_of(qualifier: &[Ident]) -> Ident {
    qualifier.last().cloned().unwrap_or_else(|| Ident::new("source"))
}

/// Like [`qualifier`]; empty for a subquery without an alias.
pub(super) fn qualifier_of(table: &TableFactor) -> Vec<Ident> {
    match (table, alias_of(table).map(|alias| &alias.name)) {
        (TableFactor::Table { name, .. }, alias) => qualifier(name, alias),
        (_, alias) => alias.cloned().into_iter().collect(),
    }
}

impl RowChange {
    /// Renames the tables where that is needed, and refuses a name that two of them answer to.
    pub(super) fn with_distinct_names(mut self, target: &[Ident]) -> Result<TableAction> {
        let others = self.other_tables().into_iter().map(|table| qualifier_of(table));
        let names: Vec<Vec<Ident>> = [target.to_vec()].into_iter().chain(others).collect();
        for (at, name) in names.iter().enumerate().filter(|(_, name)| !name.is_empty()) {
            if names[..at].iter().any(|earlier| earlier.len() == name.len() && answers_to(earlier, name)) {
                let what = format!("two tables of the statement are called {}", ObjectName::from(name.clone()));
                return Err(Error::invalid(what, "give one of them another name with AS"));
            }
        }
        let is_shared = |name: &Vec<Ident>| names.iter().filter(|it| answers_to(it, &[last_of(name)])).count() > 1;
        let mut renamer =
            Renamer { names: &names, is_renamed: names.iter().map(is_shared).collect(), subqueries: Vec::new() };
        // The first round finds the tables to rename. The second one reaches the columns that it had passed by then.
        for _ in 0..2 {
            self.expressions().into_iter().try_for_each(|expr| walk(expr, &mut renamer))?;
            walk(&mut self.using, &mut renamer)?;
        }
        let new_name = |at: usize| (renamer.is_renamed[at] && names[at].len() > 1).then(|| long_alias(&names[at]));
        self.target = new_name(0).unwrap_or(self.target);
        for (table, at) in self.other_tables().into_iter().zip(1..) {
            if let (TableFactor::Table { alias: given, .. }, Some(name)) = (table, new_name(at)) {
                *given = Some(alias(name));
            }
        }
        Ok(TableAction::ChangeRows(Box::new(self)))
    }

    fn other_tables(&mut self) -> Vec<&mut TableFactor> {
        let mut tables: Vec<_> = self.source.iter_mut().map(|(source, _)| source).collect();
        self.using.iter_mut().for_each(|from| collect_tables(from, &mut tables));
        tables
    }

    fn expressions(&mut self) -> Vec<&mut Expr> {
        let mut all: Vec<&mut Expr> = self.source.iter_mut().map(|(_, on)| on).collect();
        for clause in &mut self.clauses {
            all.extend(&mut clause.condition);
            match &mut clause.effect {
                ClauseEffect::Assign(NewValues::ByPosition(values)) => all.extend(values),
                ClauseEffect::Assign(NewValues::ByName(values)) => all.extend(values.iter_mut().map(|(_, it)| it)),
                ClauseEffect::Assign(NewValues::FromSource) | ClauseEffect::Delete | ClauseEffect::Nothing => {}
            }
        }
        all
    }
}

fn collect_tables<'a>(from: &'a mut TableWithJoins, tables: &mut Vec<&'a mut TableFactor>) {
    for table in [&mut from.relation].into_iter().chain(from.joins.iter_mut().map(|join| &mut join.relation)) {
        match table {
            TableFactor::NestedJoin { table_with_joins, alias: None } => collect_tables(table_with_joins, tables),
            _ => tables.push(table),
        }
    }
}

/// Whether `written` is the end of a table's name, with or without the catalog.
fn answers_to(name: &[Ident], written: &[Ident]) -> bool {
    let written = match written {
        [catalog, rest @ ..] if rest.len() == 2 && normalize_name(catalog) == CATALOG => rest,
        all => all,
    };
    let end = name.len().checked_sub(written.len()).map(|before| &name[before..]);
    end.is_some_and(|end| end.iter().map(normalize_name).eq(written.iter().map(normalize_name)))
}

/// An alias that no table of a subquery has.
fn long_alias(name: &[Ident]) -> Ident {
    quoted(name.iter().map(normalize_name).collect::<Vec<_>>().join(":"))
}

struct Renamer<'a> {
    /// The qualifiers of the statement's tables, the changed one first.
    names: &'a [Vec<Ident>],
    is_renamed: Vec<bool>,
    /// For each subquery that the walk is in, the qualifiers of its tables. They hide those of the statement.
    subqueries: Vec<Vec<Vec<Ident>>>,
}

impl Renamer<'_> {
    fn rename(&mut self, parts: &mut Vec<Ident>) -> Result<()> {
        for length in (1..parts.len()).rev() {
            let written = &parts[..length];
            if self.subqueries.iter().flatten().any(|name| answers_to(name, written)) {
                break;
            }
            let mut tables = self.names.iter().enumerate().filter(|(_, name)| answers_to(name, written));
            let Some((at, name)) = tables.next() else { continue };
            if let Some((_, other)) = tables.next() {
                let [one, other] = [name, other].map(|name| ObjectName::from(name.clone()));
                let what = format!("{} may mean {one} or {other}{}", parts[0], source_position(parts[0].span));
                return Err(Error::invalid(what, "give one of the tables another name with AS"));
            }
            self.is_renamed[at] |= length > 1;
            if self.is_renamed[at] && name.len() > 1 {
                let new = Ident { span: parts[0].span, ..long_alias(name) };
                parts.splice(..length, [new]);
            }
            break;
        }
        Ok(())
    }
}

impl VisitorMut for Renamer<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.subqueries.push(Vec::new());
        ControlFlow::Continue(())
    }

    /// The tables stay known until the query ends, since its ORDER BY sees them too.
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        let mut tables = Vec::new();
        select.from.iter_mut().for_each(|from| collect_tables(from, &mut tables));
        if let Some(names) = self.subqueries.last_mut() {
            *names = tables.into_iter().map(|table| qualifier_of(table)).collect();
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.subqueries.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        match expr {
            Expr::CompoundIdentifier(parts) => return flow(self.rename(parts)),
            Expr::CompoundFieldAccess { root, access_chain } => normalize_access(root, access_chain),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
