//! The rows of PostgreSQL's catalogue, made from ours with the caller's rights when a query names it.
//!
//! ```text
//! CatalogNeeds ─▶ listing ─▶ details ─▶ CatalogFacts ─▶ rows, answers ─▶ provider
//! ```

mod answers;
mod details;
mod indexes;
mod keys;
mod listing;
mod provider;
mod rows;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_sql::postgres::{CatalogNeeds, ColumnType, PG_CATALOG, PgType, RelationFilter, SystemRelation};
use shoal_sql::{CATALOG, INFORMATION_SCHEMA, Setting, TEMPORARY_SCHEMA};
use shoal_types::Result;

pub(crate) use self::details::DetailsCache;
use super::{Catalog, LOOKUPS_AT_ONCE};

/// PostgreSQL keeps lower OIDs for itself.
const OID_MIN: u32 = 16_384;

/// The schemas that always exist.
const FIXED_SCHEMAS: [(&str, u32); 3] = [(PG_CATALOG, 11), ("public", 2200), (INFORMATION_SCHEMA, 13_000)];

/// All that one query sees of the catalogue. It travels with the query, and is part of its plan's key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CatalogFacts {
    user: String,
    is_admin: bool,
    search_path: Vec<String>,
    /// The value of each of [`Setting::all`].
    settings: Vec<String>,
    /// Whether the caller may write to each schema.
    schemas: BTreeMap<String, bool>,
    relations: Vec<Relation>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Relation {
    oid: u32,
    schema: String,
    name: String,
    kind: RelationKind,
    may_write: bool,
    /// Empty unless the query needs them.
    details: Details,
    keys: Vec<keys::Key>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum RelationKind {
    /// Also a source.
    Table,
    View,
    MaterializedView,
    /// An external table, or a folder of plain files. It shows as a table, since tools leave out foreign ones.
    Files,
    /// A primary or unique key, as PostgreSQL's tools expect it.
    Index,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Details {
    comment: Option<String>,
    query: Option<String>,
    bytes: u64,
    rows: Option<u64>,
    columns: Vec<Column>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Column {
    name: String,
    type_oid: u32,
    typmod: i32,
    is_required: bool,
    default: Option<String>,
    comment: Option<String>,
}

impl Column {
    fn new(name: &str, of: ColumnType) -> Self {
        Self { name: name.to_owned(), type_oid: of.oid(), typmod: of.typmod, ..Self::default() }
    }

    fn column_type(&self) -> ColumnType {
        ColumnType { typmod: self.typmod, ..ColumnType::of_oid(self.type_oid).unwrap_or(PgType::TEXT.into()) }
    }
}

impl CatalogFacts {
    /// Returns the relations of the catalogue itself, and then the others.
    fn all_relations(&self) -> impl Iterator<Item = &Relation> {
        static SYSTEM: std::sync::LazyLock<Vec<Relation>> = std::sync::LazyLock::new(|| {
            let relation = |system: &SystemRelation| {
                let columns = system.columns.iter().map(|it| Column::new(it.name, it.column_type)).collect();
                let ((schema, name), details) = (system.schema_and_name(), Details { columns, ..Details::default() });
                let (oid, kind) = (system.oid, RelationKind::View);
                Relation {
                    oid,
                    schema: schema.into(),
                    name: name.into(),
                    kind,
                    may_write: false,
                    details,
                    keys: Vec::new(),
                }
            };
            SystemRelation::all().iter().map(relation).collect()
        });
        SYSTEM.iter().chain(&self.relations)
    }
}

impl Catalog<'_> {
    /// Gathers what a query needs. That plans views, so the future is boxed.
    pub(crate) fn facts<'f>(&'f self, needs: &'f CatalogNeeds) -> BoxFuture<'f, Result<CatalogFacts>> {
        async move {
            let settings = self.with_session(|session| session.current_settings()).unwrap_or_default();
            let is_listed = needs.lists_schemas || !needs.relations.is_empty();
            let mut folders = if is_listed { self.folders("").await? } else { Vec::new() };
            folders.retain(|folder| ![PG_CATALOG, INFORMATION_SCHEMA].contains(&folder.as_str()));
            let relations = self.relations(&folders, needs).await?;
            let mut schemas: BTreeSet<&str> = relations.iter().map(|relation| relation.schema.as_str()).collect();
            schemas.extend(FIXED_SCHEMAS.map(|(name, _)| name));
            let others: Vec<_> =
                folders.iter().filter(|it| needs.lists_schemas && !schemas.contains(it.as_str())).collect();
            let exist = at_once(others.iter().map(|folder| self.is_schema(folder)).collect()).await?;
            schemas.extend(others.iter().zip(exist).filter(|(_, exists)| *exists).map(|(name, _)| name.as_str()));
            Ok(CatalogFacts {
                user: settings.get("session_authorization").unwrap_or_else(|_| CATALOG.into()),
                is_admin: self.planning.caller().is_admin(),
                settings: Setting::all().iter().map(|setting| settings.get(setting.name)).collect::<Result<_>>()?,
                search_path: settings.search_path,
                schemas: schemas.into_iter().map(|schema| (schema.to_owned(), self.may_write(schema))).collect(),
                relations,
            })
        }
        .boxed()
    }

    async fn relations(&self, schemas: &[String], needs: &CatalogNeeds) -> Result<Vec<Relation>> {
        let list = |schema| {
            let filters = needs.relations.iter().map(|(_, filter)| filter).filter(|it| takes(&it.schemas, schema));
            let names: Option<Vec<_>> = filters.map(|filter| filter.names.clone()).collect();
            self.list_relations(schema, names.map(|names| names.concat()))
        };
        let listed = at_once(schemas.iter().map(list).collect()).await?;
        let (mut taken, mut described) = (HashSet::new(), Vec::new());
        for (schema, relations) in schemas.iter().zip(listed) {
            for (name, found) in relations {
                let folder = format!("{schema}/{name}");
                // Of two names with one hash, the later gets the next free OID.
                let oid = (oid_of(&folder)..).find(|oid| taken.insert(*oid)).unwrap_or_default();
                let is_chosen = |filter: &RelationFilter| {
                    takes(&filter.schemas, schema) && takes(&filter.names, &name) && takes(&filter.oids, &oid)
                };
                let wanted = needs.relations.iter().filter(|(_, filter)| is_chosen(filter));
                let needs_keys = needs.keyed.iter().any(is_chosen);
                let Some(detail) = wanted.map(|(detail, _)| *detail).max() else { continue };
                described.push(async move {
                    let (details, kind) = (Box::pin(self.details(&folder, &found, detail)).await?, found.kind());
                    let may_write = kind == RelationKind::Table && self.may_write(schema);
                    let has_keys = needs_keys && kind == RelationKind::Table;
                    let keys = if has_keys { Box::pin(self.keys_of(&folder)).await? } else { Vec::new() };
                    Ok(Relation { oid, schema: schema.clone(), name, kind, may_write, details, keys })
                });
            }
        }
        let tables = at_once(described).await?;
        // If an index has the name of a table, the later of the two is meant.
        let mut relations: Vec<_> = tables.iter().flat_map(Relation::indexes).collect();
        relations.extend(tables);
        Ok(relations)
    }

    fn may_write(&self, schema: &str) -> bool {
        schema == TEMPORARY_SCHEMA || self.planning.caller().check_write(schema).is_ok()
    }
}

async fn at_once<T>(steps: Vec<impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    stream::iter(steps).buffered(LOOKUPS_AT_ONCE).try_collect().await
}

fn takes<T: PartialEq>(chosen: &Option<Vec<T>>, value: &T) -> bool {
    chosen.as_ref().is_none_or(|chosen| chosen.contains(value))
}

/// Derives the OID of a schema or a relation from its folder, so that all peers agree. It fits a signed integer.
fn oid_of(folder: &str) -> u32 {
    FIXED_SCHEMAS.iter().find(|(name, _)| *name == folder).map(|(_, oid)| *oid).unwrap_or_else(|| {
        let [a, b, c, d, ..] = *blake3::hash(folder.as_bytes()).as_bytes();
        OID_MIN + u32::from_le_bytes([a, b, c, d]) % (i32::MAX.cast_unsigned() - 2 * OID_MIN)
    })
}
