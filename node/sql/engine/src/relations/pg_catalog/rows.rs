//! The values of each relation of the catalogue, as texts. Those that all rows share come with its columns.

use shoal_sql::postgres::{ColumnType, PgType, RESERVED_WORDS, SystemRelation, TYPES};
use shoal_sql::{Setting, TEMPORARY_SCHEMA};

use super::{CatalogFacts, Column, Relation, RelationKind, oid_of};

/// The OIDs of the default access methods. Tools would write any other into their CREATE TABLE.
const HEAP: u32 = 2;
const BTREE: u32 = 403;

/// The thing that a row describes.
pub(super) enum Row<'a> {
    /// The database, the user or the like.
    Only,
    Schema(&'a str),
    Relation(&'a Relation),
    /// With its position, from 1.
    Column(&'a Relation, &'a Column, usize),
    Type(ColumnType),
    Setting(&'a Setting, &'a str),
    Keyword(&'a str),
    /// An access method, with its name and its kind.
    Method(u32, &'a str, char),
}

impl CatalogFacts {
    pub(super) fn rows(&self, of: &SystemRelation) -> Vec<Row<'_>> {
        let relations = |is_listed: fn(RelationKind) -> bool| {
            self.all_relations().filter(move |it| is_listed(it.kind)).map(Row::Relation)
        };
        let columns = self.all_relations().flat_map(|relation| {
            relation.details.columns.iter().zip(1..).map(move |(column, at)| Row::Column(relation, column, at))
        });
        let has = |name| move |row: &Row<'_>| self.value(row, name).is_some();
        match of.schema_and_name().1 {
            _ if of.is_empty => Vec::new(),
            "pg_namespace" | "schemata" => self.schemas.keys().map(|name| Row::Schema(name)).collect(),
            "pg_class" => relations(|_| true).collect(),
            "tables" => {
                relations(|kind| !matches!(kind, RelationKind::MaterializedView | RelationKind::Index)).collect()
            }
            "pg_tables" | "pg_stat_user_tables" => {
                relations(|kind| matches!(kind, RelationKind::Table | RelationKind::Files)).collect()
            }
            "pg_views" | "views" => relations(|kind| kind == RelationKind::View).collect(),
            "pg_matviews" => relations(|kind| kind == RelationKind::MaterializedView).collect(),
            "pg_attribute" => columns.collect(),
            "columns" => {
                columns.filter(|row| !matches!(row, Row::Column(it, ..) if it.kind == RelationKind::Index)).collect()
            }
            "pg_am" => vec![Row::Method(HEAP, "heap", 't'), Row::Method(BTREE, "btree", 'i')],
            "pg_attrdef" => columns.filter(has("adbin")).collect(),
            "pg_description" => relations(|_| true).chain(columns).filter(has("description")).collect(),
            "pg_type" => TYPES
                .iter()
                .flat_map(|it| [it.oid, it.array_oid])
                .filter_map(ColumnType::of_oid)
                .map(Row::Type)
                .collect(),
            "pg_settings" => {
                Setting::all().iter().zip(&self.settings).map(|(it, value)| Row::Setting(it, value)).collect()
            }
            "pg_get_keywords" => RESERVED_WORDS.split(' ').map(Row::Keyword).collect(),
            _ => vec![Row::Only],
        }
    }

    /// Returns `None` for the column's default.
    pub(super) fn value(&self, row: &Row<'_>, name: &str) -> Option<String> {
        match (row, name) {
            (Row::Column(relation, column, at), _) => column_value(relation, column, *at, name),
            (_, "rolname" | "usename" | "schema_owner" | "tableowner" | "viewowner" | "matviewowner") => {
                text(&self.user)
            }
            (Row::Only, "rolsuper" | "usesuper") => text(self.is_admin),
            (Row::Schema(schema), "oid") => text(oid_of(schema)),
            (Row::Schema(schema), "nspname" | "schema_name") => text(schema),
            (Row::Relation(relation), _) => relation_value(relation, name),
            (Row::Method(oid, ..), "oid") => text(oid),
            (Row::Method(_, method, _), "amname") => text(method),
            (Row::Method(.., kind), "amtype") => text(kind),
            (Row::Type(of), _) => type_value(*of, name),
            (Row::Setting(setting, _), "name") => text(setting.name),
            (Row::Setting(setting, _), "short_desc") => text(setting.description),
            (Row::Setting(setting, _), "boot_val") => text(setting.default),
            (Row::Setting(_, value), "setting") | (Row::Keyword(value), "word") => text(value),
            _ => None,
        }
    }
}

fn text(value: impl ToString) -> Option<String> {
    Some(value.to_string())
}

fn yes_or_no(is_so: bool) -> Option<String> {
    text(if is_so { "YES" } else { "NO" })
}

fn relation_value(relation: &Relation, name: &str) -> Option<String> {
    let Relation { oid, schema, kind, details, .. } = relation;
    let (letter, words) = match kind {
        RelationKind::Table if schema == TEMPORARY_SCHEMA => ('r', "LOCAL TEMPORARY"),
        RelationKind::Table | RelationKind::Files => ('r', "BASE TABLE"),
        RelationKind::View => ('v', "VIEW"),
        RelationKind::MaterializedView => ('m', "VIEW"),
        RelationKind::Index => ('i', "INDEX"),
    };
    match name {
        "oid" | "relid" | "objoid" => text(oid),
        "relname" | "tablename" | "viewname" | "matviewname" | "table_name" => text(&relation.name),
        "schemaname" | "table_schema" => text(schema),
        "relnamespace" => text(oid_of(schema)),
        "relkind" => text(letter),
        "table_type" => text(words),
        "relpersistence" => text(if schema == TEMPORARY_SCHEMA { 't' } else { 'p' }),
        "relam" if *kind == RelationKind::Table => text(HEAP),
        "relam" if *kind == RelationKind::Index => text(BTREE),
        "relhasindex" | "hasindexes" => text(relation.unique_keys().next().is_some()),
        // PostgreSQL checks foreign keys with triggers on both tables, and psql looks for them only if there may be some.
        "relhastriggers" | "hastriggers" => text(!relation.keys.is_empty()),
        "relnatts" => text(details.columns.len()),
        "reltuples" => details.rows.map_or(text(-1), text),
        "n_live_tup" => text(details.rows?),
        "description" => details.comment.clone(),
        "definition" | "view_definition" => details.query.clone(),
        "is_insertable_into" | "is_updatable" => yes_or_no(*kind == RelationKind::Table),
        _ => None,
    }
}

fn column_value(relation: &Relation, column: &Column, position: usize, name: &str) -> Option<String> {
    match name {
        "attrelid" | "adrelid" | "objoid" => text(relation.oid),
        "attname" | "column_name" => text(&column.name),
        "attnum" | "adnum" | "objsubid" | "ordinal_position" | "dtd_identifier" => text(position),
        "atttypid" => text(column.type_oid),
        "atttypmod" => text(column.typmod),
        "attnotnull" => text(column.is_required),
        "is_nullable" => yes_or_no(!column.is_required),
        "atthasdef" => text(column.default.is_some()),
        "adbin" | "column_default" => column.default.clone(),
        "description" => column.comment.clone(),
        "table_schema" | "table_name" | "is_updatable" => relation_value(relation, name),
        _ => type_value(column.column_type(), name),
    }
}

fn type_value(of: ColumnType, name: &str) -> Option<String> {
    let ColumnType { base, is_array, .. } = of;
    let function = |ending| text(if is_array { "array_recv" } else { base.receive }.replace("recv", ending));
    match name {
        "oid" => text(of.oid()),
        "typname" | "udt_name" => text(of.name()),
        "typlen" | "attlen" => text(of.length()),
        "typbyval" | "attbyval" => text((1..=8).contains(&of.length())),
        "attstorage" if base == PgType::NUMERIC && !is_array => text('m'),
        "attstorage" => text(if of.length() < 0 { 'x' } else { 'p' }),
        "attndims" => text(u8::from(is_array)),
        "typtype" => text(if matches!(base.category, 'P' | 'X') { 'p' } else { 'b' }),
        "typcategory" => text(if is_array { 'A' } else { base.category }),
        "typinput" => function("in"),
        "typoutput" => function("out"),
        "typreceive" => function("recv"),
        "typsend" => function("send"),
        "data_type" => text(if is_array { "ARRAY" } else { base.sql_name }),
        "typelem" if of.without_vector().is_array => text(of.without_vector().base.oid),
        _ if is_array => None,
        "typarray" => text(base.array_oid),
        "character_maximum_length" => text(of.characters_max()?),
        "numeric_precision" => text(digits(of)?.0),
        "numeric_scale" => text(digits(of)?.1?),
        "numeric_precision_radix" => digits(of).and(text(if base == PgType::NUMERIC { 10 } else { 2 })),
        "datetime_precision" if matches!(base.category, 'D' | 'T') => text(if base == PgType::DATE { 0 } else { 6 }),
        _ => None,
    }
}

/// Returns the precision and the scale of a number.
fn digits(of: ColumnType) -> Option<(i32, Option<i32>)> {
    match of.base.name {
        "int2" | "int4" | "int8" => Some((8 * i32::from(of.length()), Some(0))),
        "float4" => Some((24, None)),
        "float8" => Some((53, None)),
        _ => of.precision_and_scale().map(|(precision, scale)| (precision, Some(scale))),
    }
}
