//! Finds what a query needs to know of which tables, so that the engine opens no others.
//!
//! ```text
//! FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid WHERE c.relname = 'orders'
//!     ─▶ the columns of the relations called orders
//! ```

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, JoinConstraint, JoinOperator, Select, TableFactor, VisitorMut,
};
use shoal_types::{Error, Result};

use super::casts::{constant_text, without_casts};
use super::empty_relations::factors;
use super::output_names::column_of;
use super::{Lookup, SystemRelation, parse_ident};
use crate::binder::normalize_name;
use crate::tree;
use crate::unsupported::alias_of;
use crate::walk::walk;

/// The columns whose values are not known from a listing alone.
const DETAILED_COLUMNS: [&str; 4] = ["definition", "view_definition", "reltuples", "n_live_tup"];

/// The columns of a table's row that depend on its keys.
const KEYED_COLUMNS: [&str; 4] = ["relhasindex", "relhastriggers", "hasindexes", "hastriggers"];

/// What a query reads of the catalogue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CatalogNeeds {
    pub lists_schemas: bool,
    /// Chooses the relations whose keys it needs. Their indexes are listed with them.
    pub keyed: Vec<RelationFilter>,
    pub relations: Vec<(Detail, RelationFilter)>,
}

/// How much is needed of a relation. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    Name,
    /// Its comment, its size and its query.
    Definition,
    Columns,
}

/// Chooses relations. `None` takes any.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RelationFilter {
    pub schemas: Option<Vec<String>>,
    pub names: Option<Vec<String>>,
    pub oids: Option<Vec<u32>>,
}

impl CatalogNeeds {
    /// Returns `None` for a query that does not use the catalogue. It does not change the query.
    pub fn of(statement: &mut Statement) -> Result<Option<Self>> {
        let Statement::Statement(statement) = statement else { return Ok(None) };
        let mut finder = NeedFinder::default();
        walk(statement, &mut finder)?;
        for (relation, mut filter) in std::mem::take(&mut finder.read) {
            let needs = finder.needs.get_or_insert_default();
            let detail = match relation.schema_and_name().1 {
                "pg_attribute" | "pg_attrdef" | "columns" => Detail::Columns,
                name @ ("pg_constraint"
                | "pg_index"
                | "pg_indexes"
                | "table_constraints"
                | "key_column_usage"
                | "referential_constraints"
                | "constraint_column_usage") => {
                    // There, a foreign key has the name of the table that it references.
                    if name == "constraint_column_usage" {
                        filter = RelationFilter::default();
                    }
                    needs.keyed.push(filter.clone());
                    Detail::Name
                }
                "pg_description" => Detail::Definition,
                name @ ("pg_class" | "pg_tables") => {
                    // The name and the OID of an index do not tell its table.
                    if finder.asks_for_indexes && name == "pg_class" {
                        filter = RelationFilter { schemas: filter.schemas, ..Default::default() };
                    }
                    needs.keyed.extend((finder.asks_for_indexes || finder.shows_keys).then(|| filter.clone()));
                    finder.detail.unwrap_or(Detail::Name)
                }
                "pg_views" | "pg_matviews" | "pg_stat_user_tables" | "tables" | "views" => {
                    finder.detail.unwrap_or(Detail::Name)
                }
                other => {
                    needs.lists_schemas |= matches!(other, "pg_namespace" | "schemata");
                    continue;
                }
            };
            needs.relations.push((detail, filter));
        }
        if let Some(needs) = finder.needs.as_mut().filter(|it| finder.defines_keys && it.keyed.is_empty()) {
            needs.keyed.push(RelationFilter::default());
            needs.relations.push((Detail::Name, RelationFilter::default()));
        }
        Ok(finder.needs)
    }
}

#[derive(Default)]
struct NeedFinder {
    needs: Option<CatalogNeeds>,
    read: Vec<(&'static SystemRelation, RelationFilter)>,
    /// What the columns that the query names need of the relations that it lists.
    detail: Option<Detail>,
    /// Whether a condition chooses the `relkind` of indexes.
    asks_for_indexes: bool,
    /// Whether it has one of [`KEYED_COLUMNS`].
    shows_keys: bool,
    /// Whether it looks up the definition of a key or an index.
    defines_keys: bool,
    /// For each SELECT that the walk is in, its relations of the catalogue.
    scopes: Vec<Vec<RelationUse>>,
}

#[derive(Clone)]
struct RelationUse {
    alias: String,
    relation: &'static SystemRelation,
    filter: RelationFilter,
}

impl VisitorMut for NeedFinder {
    type Break = Error;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        let uses = filtered_uses(select, self.scopes.last().map_or(&[], Vec::as_slice));
        if !uses.is_empty() && select.projection.iter().any(|item| tree::expression_of(item).is_none()) {
            (self.detail, self.shows_keys) = (Some(Detail::Columns), true);
        }
        self.scopes.push(uses);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &mut Select) -> ControlFlow<Error> {
        self.scopes.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        if let Some(relation) = SystemRelation::of(factor) {
            let known = self.scopes.last().and_then(|uses| Some(uses[place_of(uses, factor)?].filter.clone()));
            self.read.push((relation, known.unwrap_or_default()));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.asks_for_indexes |= chooses_indexes(expr);
        match column_of(expr) {
            Some((_, name)) if KEYED_COLUMNS.contains(&name.as_str()) => self.shows_keys = true,
            Some((_, name)) if name == "relnatts" => self.detail = Some(Detail::Columns),
            Some((_, name)) if DETAILED_COLUMNS.contains(&name.as_str()) => {
                self.detail = self.detail.max(Some(Detail::Definition))
            }
            _ => {}
        }
        let Some((lookup, key)) = Lookup::of_call(expr) else { return ControlFlow::Continue(()) };
        let needs = self.needs.get_or_insert_default();
        let filter = filter_of_key(self.scopes.last().map_or(&[], Vec::as_slice), key);
        match lookup {
            Lookup::KeyDefinition | Lookup::IndexDefinition => self.defines_keys = true,
            Lookup::SchemaOid | Lookup::SchemaName | Lookup::MayWriteSchema => needs.lists_schemas = true,
            Lookup::Comment | Lookup::ColumnComment | Lookup::ViewQuery | Lookup::Bytes => {
                needs.relations.push((Detail::Definition, filter))
            }
            // A relation of the same name in another schema may hide it.
            Lookup::Oid | Lookup::OptionalOid | Lookup::Name | Lookup::IsVisible | Lookup::MayWrite => {
                needs.relations.push((Detail::Name, RelationFilter { names: filter.names, ..Default::default() }));
            }
        }
        ControlFlow::Continue(())
    }
}

fn chooses_indexes(condition: &Expr) -> bool {
    let (column, values) = match condition {
        Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => (left, std::slice::from_ref(right.as_ref())),
        Expr::InList { expr, list, negated: false } => (expr, &list[..]),
        _ => return false,
    };
    column_of(column).is_some_and(|(_, name)| name == "relkind")
        && values.iter().any(|it| constant_text(it) == Some("i"))
}

/// Returns the relations in FROM, each with what the conditions say about the rows that matter.
fn filtered_uses(select: &Select, outer: &[RelationUse]) -> Vec<RelationUse> {
    let used = |factor| {
        let (relation, alias) = (SystemRelation::of(factor)?, alias_of(factor).filter(|it| it.columns.is_empty())?);
        Some(RelationUse { alias: normalize_name(&alias.name), relation, filter: RelationFilter::default() })
    };
    let mut uses: Vec<_> = factors(select).filter_map(used).collect();
    if uses.is_empty() {
        return uses;
    }
    // A column that none of its own tables has belongs to the query around it.
    if uses.len() == factors(select).count() {
        uses.extend_from_slice(outer);
    }
    // The condition of a left join restricts only its right side.
    let mut conditions: Vec<_> = select.selection.iter().map(|condition| (condition, None)).collect();
    for join in select.from.iter().flat_map(|from| &from.joins) {
        use {JoinConstraint::On, JoinOperator as J};
        match &join.join_operator {
            J::Join(On(on)) | J::Inner(On(on)) => conditions.push((on, None)),
            J::Left(On(on)) | J::LeftOuter(On(on)) => {
                conditions.extend(place_of(&uses, &join.relation).map(|at| (on, Some(at))))
            }
            _ => return uses,
        }
    }
    // A filter passes one join in each round at least: from a schema to a relation, a column and its comment.
    for (condition, only) in conditions.repeat(4) {
        restrict(&mut uses, condition, only);
    }
    uses
}

fn place_of(uses: &[RelationUse], factor: &TableFactor) -> Option<usize> {
    let alias = normalize_name(&alias_of(factor)?.name);
    uses.iter().position(|it| it.alias == alias)
}

fn restrict(uses: &mut [RelationUse], condition: &Expr, only: Option<usize>) {
    let mut equate = |column: &Expr, values: &[Expr]| {
        let Some((at, role)) = role_of(uses, column).filter(|(at, _)| only.is_none_or(|only| only == *at)) else {
            return;
        };
        let texts = values.iter().map(|value| constant_text(value).map(str::to_owned)).collect();
        let found = match (role, values) {
            (Role::Schema, _) => RelationFilter { schemas: texts, ..Default::default() },
            (Role::Name, _) => RelationFilter { names: texts, ..Default::default() },
            (Role::Oid, [key]) => filter_of_key(uses, key),
            (Role::SchemaOid, [key]) => {
                let other = role_of(uses, key).filter(|(_, role)| *role == Role::SchemaOid);
                RelationFilter {
                    schemas: other.and_then(|(at, _)| uses[at].filter.schemas.clone()),
                    ..Default::default()
                }
            }
            _ => return,
        };
        let RelationFilter { schemas, names, oids } = std::mem::take(&mut uses[at].filter);
        uses[at].filter = RelationFilter {
            schemas: schemas.or(found.schemas),
            names: names.or(found.names),
            oids: oids.or(found.oids),
        };
    };
    match tree::without_parentheses(condition) {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            restrict(uses, left, only);
            restrict(uses, right, only);
        }
        Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => {
            equate(left, std::slice::from_ref(right));
            equate(right, std::slice::from_ref(left));
        }
        Expr::InList { expr, list, negated: false } => equate(expr, list),
        Expr::Like { expr, pattern, negated: false, escape_char: None, .. }
            if constant_text(pattern).is_some_and(|text| !text.contains(['%', '_', '\\'])) =>
        {
            equate(expr, std::slice::from_ref(pattern))
        }
        _ => {}
    }
}

/// What a column says about the relation that a row describes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Schema,
    SchemaOid,
    Name,
    Oid,
}

fn role_of(uses: &[RelationUse], expr: &Expr) -> Option<(usize, Role)> {
    let (table, name) = column_of(expr)?;
    let at = uses
        .iter()
        .position(|it| table.as_ref().is_none_or(|table| *table == it.alias) && it.relation.column(&name).is_some())?;
    let role = match (uses[at].relation.key, name.as_str()) {
        (_, "nspname" | "schemaname" | "table_schema") => Role::Schema,
        (_, "relname" | "tablename" | "viewname" | "matviewname" | "table_name") => Role::Name,
        ("pg_namespace", "oid") | (_, "relnamespace") => Role::SchemaOid,
        ("pg_class", "oid") | (_, "attrelid" | "conrelid" | "indrelid" | "adrelid" | "objoid" | "relid") => Role::Oid,
        _ => return None,
    };
    Some((at, role))
}

/// Returns the relations whose OID or name an expression may be.
fn filter_of_key(uses: &[RelationUse], key: &Expr) -> RelationFilter {
    let key = without_casts(key);
    if let Some((Lookup::Oid | Lookup::OptionalOid, name)) = Lookup::of_call(key) {
        return filter_of_key(uses, name);
    }
    if let Expr::Function(call) = key
        && let ("concat_ws", [separator, oid, _]) = (tree::function_name(call).as_str(), &tree::arguments(call)[..])
        && constant_text(separator) == Some(":")
    {
        return filter_of_key(uses, oid);
    }
    match (role_of(uses, key), constant_text(key).map(|text| (text, text.parse()))) {
        (Some((at, Role::Oid)), _) => uses[at].filter.clone(),
        (_, Some((_, Ok(oid)))) => RelationFilter { oids: Some(vec![oid]), ..Default::default() },
        (_, Some((name, _))) => {
            let names = parse_ident(name).and_then(|mut parts| parts.pop()).into_iter().collect();
            RelationFilter { names: Some(names), ..Default::default() }
        }
        _ => RelationFilter::default(),
    }
}
