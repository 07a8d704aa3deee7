//! Resolves the names of the catalogue's relations, names functions in FROM, and shortens qualifiers.
//!
//! ```text
//! before:  SELECT shoal.shop.v.id FROM shoal.shop.v, pg_class, generate_series(1, 3) s
//! after:   SELECT v.id FROM shop.v, pg_catalog.pg_class AS pg_class, generate_series(1, 3) s (s)
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, ObjectName, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, TableAliasColumnDef,
    TableFactor, VisitorMut,
};
use shoal_types::{Error, ErrorCode, Result};

use super::{PG_CATALOG, SystemRelation};
use crate::binder::normalize_name;
use crate::session::SessionSettings;
use crate::table_name::{CATALOG, INFORMATION_SCHEMA, normalized_path};
use crate::table_statement::call;
use crate::tree;
use crate::unsupported::alias_of;
use crate::walk::{flow, walk};

/// The functions that are a table of one column in FROM, and are planned in a select list.
const SELECTED_FUNCTIONS: [&str; 11] = [
    "current_database",
    "current_schema",
    "current_schemas",
    "current_setting",
    "generate_series",
    "generate_subscripts",
    "json_object_keys",
    "jsonb_object_keys",
    "string_to_array",
    "string_to_table",
    "version",
];

/// Returns whether the query reads a relation of the catalogue.
pub(super) fn rewrite(query: &mut Query, settings: &SessionSettings) -> Result<bool> {
    let mut tables = TableResolver { settings, named: BTreeSet::new(), schemas: BTreeMap::new(), reads_catalog: false };
    walk(query, &mut tables)?;
    walk(query, &mut QualifierShortener(tables.schemas)).map(|()| tables.reads_catalog)
}

struct TableResolver<'a> {
    settings: &'a SessionSettings,
    /// The names that WITH has given so far.
    named: BTreeSet<String>,
    /// For each name that qualifies columns, the schemas of its tables. An alias has the empty one.
    schemas: BTreeMap<String, BTreeSet<String>>,
    reads_catalog: bool,
}

impl TableResolver<'_> {
    fn resolve(&mut self, factor: &mut TableFactor) -> Result<()> {
        if let Some(alias) = alias_of(factor) {
            self.schemas.entry(normalize_name(&alias.name)).or_default().insert(String::new());
        }
        let TableFactor::Table { name, alias, args, .. } = factor else { return Ok(()) };
        if name.0.len() == 3 && normalized_path(name).first().is_some_and(|first| first == CATALOG) {
            name.0.remove(0);
        }
        let find = |key: &str| {
            let hint = "see what the catalogue has with: SELECT relname FROM pg_class WHERE oid < 16384";
            SystemRelation::find(key).ok_or_else(|| {
                Error::not_found(format!("there is no table {name}"), hint).with_code(ErrorCode::UndefinedTable)
            })
        };
        let system = match &normalized_path(name)[..] {
            [bare] if self.named.contains(bare) => None,
            [bare] if bare.starts_with("pg_") => SystemRelation::find(bare),
            [schema, table] if schema == PG_CATALOG => Some(find(table)?),
            // SHOW FUNCTIONS reads a table that PostgreSQL lacks.
            [schema, table] if schema == INFORMATION_SCHEMA && table != "functions" => {
                Some(find(&format!("{schema}.{table}"))?)
            }
            _ => None,
        };
        let mut path = normalized_path(&self.settings.qualified(name));
        let has_alias = alias.is_some();
        if let Some(relation) = system {
            let (schema, table) = relation.schema_and_name();
            (path, *args, self.reads_catalog) = (vec![schema.into(), table.into()], None, true);
            *name = ObjectName::from(vec![tree::quoted(PG_CATALOG), tree::quoted(relation.key)]);
            alias.get_or_insert_with(|| tree::alias(table));
        }
        if let ([schema, table], false) = (&path[..], has_alias) {
            self.schemas.entry(table.clone()).or_default().insert(schema.clone());
        }
        Ok(())
    }
}

impl VisitorMut for TableResolver<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.named.extend(query.with.iter().flat_map(|with| &with.cte_tables).map(|it| normalize_name(&it.alias.name)));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        name_function(factor);
        flow(self.resolve(factor))
    }
}

/// The column of a function has the name of its alias, or else of the function.
fn name_function(factor: &mut TableFactor) {
    let (function, arguments, alias) = match factor {
        TableFactor::UNNEST { array_exprs, alias, with_ordinality: false, .. } if array_exprs.len() == 1 => {
            ("unnest".to_owned(), Vec::new(), alias)
        }
        TableFactor::Table { name, args: Some(given), alias, .. } => {
            (name.to_string(), tree::unnamed(&given.args), alias)
        }
        TableFactor::Function { name, args, alias, .. } => (name.to_string(), tree::unnamed(args), alias),
        _ => return,
    };
    if !SELECTED_FUNCTIONS.contains(&function.as_str()) && (function != "unnest" || !arguments.is_empty()) {
        return;
    }
    let alias = alias.get_or_insert_with(|| tree::alias(&function));
    if alias.columns.is_empty() {
        alias.columns.push(TableAliasColumnDef { name: alias.name.clone(), data_type: None });
    }
    if function != "unnest" && function != "generate_series" {
        let value = call(&function, arguments.into_iter().cloned().collect());
        let lateral = crate::walk::any_expression(&value, |part| super::output_names::column_of(part).is_some());
        let subquery = Box::new(tree::query_of(tree::select(vec![tree::named(value, function)], None)));
        *factor = TableFactor::Derived { lateral, subquery, alias: Some(alias.clone()), sample: None };
    }
}

/// Leaves out a schema before a column where the table alone says the same. A view loses its schema when inlined.
struct QualifierShortener(BTreeMap<String, BTreeSet<String>>);

impl QualifierShortener {
    /// Counts the parts at the beginning of a qualifier that say nothing.
    fn needless(&self, qualifier: &[String]) -> usize {
        let (before, schema, table) = match qualifier {
            [catalog, schema, table] if catalog == CATALOG => (1, schema, table),
            [schema, table] => (0, schema, table),
            _ => return 0,
        };
        let schemas = self.0.get(table).filter(|schemas| schemas.contains(schema));
        schemas.map_or(0, |schemas| before + usize::from(schemas.len() == 1))
    }

    fn shorten(&self, parts: &mut Vec<Ident>) {
        if let [qualifier @ .., _] = &parts[..] {
            parts.drain(..self.needless(&qualifier.iter().map(normalize_name).collect::<Vec<_>>()));
        }
    }
}

impl VisitorMut for QualifierShortener {
    type Break = Error;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for item in &mut select.projection {
            if let SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) = item {
                name.0.drain(..self.needless(&normalized_path(name)));
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Expr::CompoundIdentifier(parts) = expr {
            self.shorten(parts);
        }
        ControlFlow::Continue(())
    }
}
