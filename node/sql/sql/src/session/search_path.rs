//! Gives bare names of tables their schema.
//!
//! ```text
//! before:  WITH orders AS (FROM orders) FROM orders, paid
//! after:   WITH orders AS (FROM shop.orders) FROM orders, pg_temp.paid
//! ```

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Ident, ObjectName, ObjectNamePart, Query, Statement, TableFactor, VisitorMut};
use shoal_types::{Error, Format, Result};

use super::SessionSettings;
use crate::table_name::{is_bare, normalized_path};
use crate::table_statement::TARGET_TABLE;
use crate::time_travel::version_argument;
use crate::walk::walk;

impl SessionSettings {
    pub(crate) fn in_some_schema() -> Self {
        Self { search_path: vec![super::TEMPORARY_SCHEMA.into()], ..Self::default() }
    }

    /// Returns the name of an existing table with its schema.
    pub(crate) fn qualified(&self, name: &ObjectName) -> ObjectName {
        let bare = normalized_path(name).concat();
        let is_table = bare != TARGET_TABLE && Format::of_name(&bare) == Format::Bytes;
        in_schema(name, self.found_in.get(&bare).or(self.search_path.first()).filter(|_| is_table).map(String::as_str))
    }
}

/// Puts a schema before a name that is bare.
pub(crate) fn in_schema(name: &ObjectName, schema: Option<&str>) -> ObjectName {
    let schema = schema
        .filter(|schema| is_bare(name) && !schema.is_empty())
        .map(|it| ObjectNamePart::Identifier(Ident::with_quote('"', it)));
    ObjectName(schema.into_iter().chain(name.0.iter().cloned()).collect())
}

pub(super) fn qualify_tables(statement: &mut Box<Statement>, settings: &SessionSettings) -> Result<()> {
    if settings.search_path.is_empty() && settings.found_in.is_empty() {
        return Ok(());
    }
    walk(statement, &mut TableQualifier { settings, scopes: Vec::new() })
}

struct TableQualifier<'a> {
    settings: &'a SessionSettings,
    /// For each query that the walk is in, the names of its WITH clause, and how many are defined so far.
    scopes: Vec<(Vec<String>, usize)>,
}

impl VisitorMut for TableQualifier<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        let named = query.with.iter().flat_map(|with| &with.cte_tables);
        let names: Vec<_> = named.flat_map(|it| normalized_path(&vec![it.alias.name.clone()].into())).collect();
        let defined = if query.with.as_ref().is_some_and(|with| with.recursive) { names.len() } else { 0 };
        self.scopes.push((names, defined));
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.scopes.pop();
        // The queries of a WITH clause are the first that the walk leaves.
        if let Some((_, defined)) = self.scopes.last_mut() {
            *defined += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Table { name, args, .. } = factor
            && args.as_ref().is_none_or(|call| call.args.len() == 1 && matches!(version_argument(call), Ok(Some(_))))
        {
            let bare = normalized_path(name).concat();
            if !self.scopes.iter().flat_map(|(names, defined)| names.iter().take(*defined)).any(|it| *it == bare) {
                *name = self.settings.qualified(name);
            }
        }
        ControlFlow::Continue(())
    }
}
