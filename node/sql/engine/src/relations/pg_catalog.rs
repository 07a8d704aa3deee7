//! The rows of PostgreSQL's catalogue, made from the facts that the planner has gathered for a query.
//!
//! ```text
//! CatalogNeeds ─▶ listing ─▶ details ─▶ CatalogFacts ─▶ rows, answers ─▶ provider
//! ```

mod answers;
mod indexes;
pub(crate) mod keys;
mod provider;
mod rows;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_sql::INFORMATION_SCHEMA;
use shoal_sql::postgres::{ColumnType, PG_CATALOG, PgType, SystemRelation};

/// PostgreSQL keeps lower OIDs for itself.
const OID_MIN: u32 = 16_384;

/// The schemas that always exist.
pub(crate) const FIXED_SCHEMAS: [(&str, u32); 3] = [(PG_CATALOG, 11), ("public", 2200), (INFORMATION_SCHEMA, 13_000)];

/// All that one query sees of the catalogue. It travels with the query, and is part of its plan's key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CatalogFacts {
    pub(crate) user: String,
    pub(crate) is_admin: bool,
    pub(crate) search_path: Vec<String>,
    /// The value of each of [`Setting::all`].
    pub(crate) settings: Vec<String>,
    /// Whether the caller may write to each schema.
    pub(crate) schemas: BTreeMap<String, bool>,
    pub(crate) relations: Vec<Relation>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Relation {
    pub(crate) oid: u32,
    pub(crate) schema: String,
    pub(crate) name: String,
    pub(crate) kind: RelationKind,
    pub(crate) may_write: bool,
    /// Empty unless the query needs them.
    pub(crate) details: Details,
    pub(crate) keys: Vec<keys::Key>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RelationKind {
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
pub(crate) struct Details {
    pub(crate) comment: Option<String>,
    pub(crate) query: Option<String>,
    pub(crate) bytes: u64,
    pub(crate) rows: Option<u64>,
    pub(crate) columns: Vec<Column>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) type_oid: u32,
    pub(crate) typmod: i32,
    pub(crate) is_required: bool,
    pub(crate) default: Option<String>,
    pub(crate) comment: Option<String>,
}

impl Column {
    pub(crate) fn new(name: &str, of: ColumnType) -> Self {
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

/// Derives the OID of a schema or a relation from its folder, so that all peers agree. It fits a signed integer.
pub(crate) fn oid_of(folder: &str) -> u32 {
    FIXED_SCHEMAS.iter().find(|(name, _)| *name == folder).map(|(_, oid)| *oid).unwrap_or_else(|| {
        let [a, b, c, d, ..] = *blake3::hash(folder.as_bytes()).as_bytes();
        OID_MIN + u32::from_le_bytes([a, b, c, d]) % (i32::MAX.cast_unsigned() - 2 * OID_MIN)
    })
}
