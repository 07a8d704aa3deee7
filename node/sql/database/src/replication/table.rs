//! What the server's catalogue says of a table, and whether a source can follow it.

use serde::Deserialize;
use shoal_types::{Error, ErrorCode, Result};

use super::json::JsonField;
use super::spec::{DeclaredColumn, SourceSpec};
use crate::quoting::quote_name;

pub(super) const DESCRIBE: &str = include_str!("table.sql");

/// A table that a source can follow.
pub(super) struct SourceTable {
    pub catalog: CatalogTable,
    /// In the source's order.
    pub columns: Vec<SourceColumn>,
}

pub(super) struct SourceColumn {
    pub stored: CatalogColumn,
    pub declared_type: String,
    pub field: JsonField,
    pub is_key: bool,
}

#[derive(Deserialize)]
pub(super) struct CatalogTable {
    pub oid: u64,
    /// With its schema, and quoted.
    pub name: String,
    is_partitioned: bool,
    may_publish: bool,
    unreadable: Option<String>,
    hides_rows: bool,
    pub server_version: u32,
    /// The version of the publication, if that exists and has all kinds of changes.
    pub publication: Option<String>,
    /// By rising oid.
    pub leaves: Vec<Leaf>,
    columns: Vec<CatalogColumn>,
    /// Those that hold after each single change of a row.
    keys: Vec<UniqueKey>,
}

/// A table that stores rows: a partition, or the table itself.
#[derive(Deserialize)]
pub(super) struct Leaf {
    pub oid: u64,
    pub name: String,
    /// The transactions that made it a partition.
    pub attached: String,
    pub file: u64,
    /// Changes with `SET UNLOGGED`: its TOAST table, which other rewrites mostly keep, or else its file.
    /// It is 0 if the publication lists the leaf itself, since the server then refuses that.
    pub logging: u64,
    /// The entries of the publication that cover it.
    pub listings: String,
    /// Both are estimates.
    pub pages: i64,
    pub rows: u64,
    /// If not, it is read through its table.
    pub is_readable: bool,
    is_logged: bool,
    identity: Vec<String>,
    is_published: bool,
    published_columns: Option<Vec<String>>,
}

#[derive(Clone, Deserialize)]
pub(super) struct CatalogColumn {
    pub name: String,
    pub number: u16,
    /// The transaction that last altered it.
    pub version: String,
    pub sql_type: String,
    /// All that decides how a stored value is printed: output functions, fields, and the labels of enums.
    pub spelling: String,
    pub is_array: bool,
    /// The function that prints its values or their elements. A domain has that of its base type.
    pub output: String,
    is_required: bool,
    is_generated: bool,
}

#[derive(Deserialize)]
struct UniqueKey {
    /// That of its constraint, which outlasts a `REINDEX`, or else of its index.
    oid: u64,
    is_primary: bool,
    columns: Vec<String>,
}

impl SourceTable {
    pub(super) fn new(catalog: CatalogTable, spec: &SourceSpec) -> Result<Self> {
        catalog.check_readable()?;
        let columns = spec.columns.iter().map(|declared| catalog.bind(declared, spec)).collect::<Result<_>>()?;
        let table = Self { catalog, columns };
        table.check_key()?;
        table.check_publication(spec)?;
        Ok(table)
    }

    pub(super) fn key(&self) -> impl Iterator<Item = &CatalogColumn> {
        self.columns.iter().filter(|column| column.is_key).map(|column| &column.stored)
    }

    /// The oid of the oldest constraint that keeps the source's key unique.
    pub(super) fn key_constraint(&self) -> Option<u64> {
        let is_covered = |key: &&UniqueKey| key.columns.iter().all(|name| self.key().any(|it| it.name == *name));
        self.catalog.keys.iter().filter(is_covered).map(|key| key.oid).min()
    }

    /// Whether the publication has every change of the source's columns.
    pub(super) fn is_published(&self) -> bool {
        let has_columns = |listed: &Vec<String>| self.columns.iter().all(|it| listed.contains(&it.stored.name));
        let is_whole = |leaf: &Leaf| leaf.is_published && leaf.published_columns.as_ref().is_none_or(has_columns);
        self.catalog.publication.is_some() && self.catalog.leaves.iter().all(is_whole)
    }

    fn check_key(&self) -> Result<()> {
        let CatalogTable { name, keys, leaves, is_partitioned, .. } = &self.catalog;
        // A partition inherits a primary key, and no other replica identity.
        let Some(best) = keys.first().filter(|key| key.is_primary || !is_partitioned) else {
            let what = format!("the table {name} has no primary key, or a deferrable one");
            return Err(Error::invalid(what, format!("ALTER TABLE {name} ADD PRIMARY KEY (…)")));
        };
        if self.key_constraint().is_none() || !self.key().all(|column| column.is_required) {
            let what = format!("the source needs a primary key that is unique and NOT NULL in {name}");
            return Err(Error::invalid(what, format!("declare PRIMARY KEY ({})", best.columns.join(", "))));
        }
        match leaves.iter().find(|leaf| !self.key().all(|column| leaf.identity.contains(&column.name))) {
            None => Ok(()),
            Some(Leaf { name, .. }) => Err(Error::invalid(
                format!("the replica identity of {name} lacks the source's key, so a deletion would not tell its row"),
                format!("run there: ALTER TABLE {name} REPLICA IDENTITY FULL"),
            )),
        }
    }

    fn check_publication(&self, spec: &SourceSpec) -> Result<()> {
        let name = &self.catalog.name;
        let (what, hint) = if spec.owns_publication() && !self.catalog.is_safe_to_publish() {
            let what = format!("the replica identity of {name} has a generated column, so updates would fail");
            (what, format!("run there: ALTER TABLE {name} REPLICA IDENTITY DEFAULT"))
        } else if self.is_published() || spec.owns_publication() && self.catalog.may_publish {
            return Ok(());
        } else if spec.owns_publication() {
            let what = format!("only an owner of {name} who may CREATE in the database can publish it");
            (what, format!("let one run CREATE PUBLICATION shoal FOR TABLE {name}, and add publication = 'shoal'"))
        } else {
            let publication = quote_name(&spec.publication);
            let what = format!("there is no publication {publication} with all changes of {name}");
            (what, format!("create it without filters or options: CREATE PUBLICATION {publication} FOR TABLE {name}"))
        };
        Err(Error::invalid(what, hint))
    }
}

impl CatalogTable {
    /// Whether the server goes on taking updates and deletions while the table is in a publication.
    pub(super) fn is_safe_to_publish(&self) -> bool {
        let barred = || self.columns.iter().filter(|column| column.is_generated && self.server_version >= 180_000);
        self.leaves.iter().all(|leaf| !leaf.identity.is_empty() && !barred().any(|it| leaf.identity.contains(&it.name)))
    }

    fn check_readable(&self) -> Result<()> {
        let (what, hint) = if let Some(Leaf { name, .. }) = self.leaves.iter().find(|leaf| !leaf.is_logged) {
            let hint = "name a table that is neither a view, foreign nor UNLOGGED";
            (format!("the server does not log the changes of {name}"), hint.into())
        } else if !self.is_partitioned && self.leaves.len() > 1 {
            (format!("other tables inherit from {}", self.name), "create a source for each of those".into())
        } else if let Some(name) = &self.unreadable {
            (format!("the user may not read {name}"), format!("GRANT SELECT ON {name} to the user of the credential"))
        } else if self.hides_rows {
            let what = format!("{} has row-level security, which replication does not heed", self.name);
            (what, "take a user with BYPASSRLS".into())
        } else {
            return Ok(());
        };
        Err(Error::invalid(what, hint))
    }

    fn bind(&self, declared: &DeclaredColumn, spec: &SourceSpec) -> Result<SourceColumn> {
        let (table, name) = (&self.name, &declared.name);
        let mut alike = self.columns.iter().filter(|column| column.name.to_lowercase() == name.to_lowercase());
        let only = alike.next().filter(|_| alike.next().is_none());
        let Some(stored) = self.columns.iter().find(|column| column.name == *name).or(only) else {
            let names = Vec::from_iter(self.columns.iter().map(|column| column.name.as_str())).join(", ");
            let hint = format!(
                "it has: {names}; add the column there, or follow a change there with ALTER SOURCE … DROP COLUMN \
                 {name}, or RENAME COLUMN {name} TO …"
            );
            return Err(Error::invalid(format!("the table {table} has no column {name}"), hint)
                .with_code(ErrorCode::MissingColumn));
        };
        if stored.is_generated {
            let what = format!("the column {name} of {table} is generated, and replication leaves it out");
            return Err(Error::invalid(what, "leave it out of the source, and compute it in a view"));
        }
        let field = JsonField::new(declared, stored, spec.clamps_infinity).ok_or_else(|| {
            let what = format!("the column {name} is {} in {table}, not {}", stored.sql_type, declared.sql_type);
            Error::invalid(what, "declare it with that type, or as VARCHAR")
        })?;
        Ok(SourceColumn {
            stored: stored.clone(),
            declared_type: declared.sql_type.clone(),
            field,
            is_key: declared.is_key,
        })
    }
}
