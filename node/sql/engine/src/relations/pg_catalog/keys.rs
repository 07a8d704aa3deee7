//! The rows of `pg_constraint`, and of the views of `information_schema` that list keys.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_delta::TableMetadata;
use shoal_sql::CATALOG;
use shoal_sql::postgres::quote_ident;

use super::{CatalogFacts, Relation, oid_of};

/// The values of a row, by their columns. The numbers of an array are separated by spaces.
pub(super) type KeyRow = BTreeMap<&'static str, String>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Key {
    pub is_primary: bool,
    pub is_enforced: bool,
    pub is_deferred: bool,
    /// Whether it is listed only as an index.
    pub(crate) is_index: bool,
    pub own: KeyPlace,
    /// What a foreign key references.
    pub parent: Option<KeyPlace>,
}

/// A constraint and its columns in one table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyPlace {
    schema: String,
    table: String,
    pub constraint: String,
    /// Each with its position in the table, from 1.
    pub columns: Vec<(String, usize)>,
}

impl KeyPlace {
    pub(crate) fn new(folder: &str, table: Option<&TableMetadata>, constraint: String, columns: Vec<String>) -> Self {
        let schema = table.and_then(|it| it.schema().ok());
        let position = |name: &str| schema.as_ref().and_then(|it| it.index_of(name).ok()).map_or(0, |at| at + 1);
        let columns = columns.into_iter().map(|name| (name.clone(), position(&name))).collect();
        let (schema, table) = folder.split_once('/').unwrap_or(("", folder));
        Self { schema: schema.to_owned(), table: table.to_owned(), constraint, columns }
    }

    pub(super) fn index_oid(&self) -> u32 {
        oid_of(&format!("{}/{}/{}/index", self.schema, self.table, self.constraint))
    }

    pub(super) fn names(&self) -> String {
        self.columns.iter().map(|(name, _)| quote_ident(name)).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn positions(&self) -> String {
        self.columns.iter().map(|(_, at)| at.to_string()).collect::<Vec<_>>().join(" ")
    }
}

impl Key {
    fn oid(&self) -> u32 {
        oid_of(&format!("{}/{}/{}", self.own.schema, self.own.table, self.own.constraint))
    }

    fn kind(&self) -> (&'static str, &'static str) {
        match (&self.parent, self.is_primary) {
            (Some(_), _) => ("f", "FOREIGN KEY"),
            (None, true) => ("p", "PRIMARY KEY"),
            (None, false) => ("u", "UNIQUE"),
        }
    }

    /// Returns the values that it has in all relations.
    fn row(&self, relation: &Relation) -> KeyRow {
        let word = |is_so: bool| if is_so { "YES" } else { "NO" };
        let (Self { own, is_deferred, is_enforced, .. }, (letter, words)) = (self, self.kind());
        let mut row = KeyRow::new();
        let mut set = |columns: &'static str, value: &dyn ToString| {
            row.extend(columns.split(' ').map(|column| (column, value.to_string())));
        };
        set("oid", &self.oid());
        set("conname constraint_name", &own.constraint);
        set("connamespace", &oid_of(&own.schema));
        set("conrelid", &relation.oid);
        set("contype", &letter);
        set("constraint_type", &words);
        set("conkey", &own.positions());
        set("condeferrable condeferred", is_deferred);
        set("is_deferrable initially_deferred", &word(*is_deferred));
        set("convalidated", is_enforced);
        set("enforced", &word(*is_enforced));
        set("conislocal connoinherit", &true);
        set("conindid", &self.parent.as_ref().unwrap_or(own).index_oid());
        set("contypid conparentid confrelid coninhcount", &0);
        set("constraint_catalog table_catalog unique_constraint_catalog", &CATALOG);
        set("constraint_schema table_schema", &own.schema);
        set("table_name", &own.table);
        if let Some(parent) = &self.parent {
            set("confrelid", &oid_of(&format!("{}/{}", parent.schema, parent.table)));
            set("confkey", &parent.positions());
            set("confupdtype confdeltype", &"a");
            set("confmatchtype", &"s");
            set("unique_constraint_schema", &parent.schema);
            set("unique_constraint_name", &parent.constraint);
            set("match_option", &"NONE");
            set("update_rule delete_rule", &"NO ACTION");
        }
        row
    }
}

impl CatalogFacts {
    /// Returns `None` for a relation that does not list keys.
    pub(super) fn key_rows(&self, relation: &str) -> Option<Vec<KeyRow>> {
        let keys = self
            .relations
            .iter()
            .flat_map(|table| table.keys.iter().filter(|key| !key.is_index).map(move |key| (key, key.row(table))));
        let by_column = |place: &KeyPlace, row: KeyRow, is_foreign: bool| {
            let of_column = |((name, _), at): (&(String, usize), usize)| {
                let mut row = row.clone();
                row.extend([("table_schema", place.schema.clone()), ("table_name", place.table.clone())]);
                row.extend([("column_name", name.clone()), ("ordinal_position", at.to_string())]);
                row.extend(is_foreign.then(|| ("position_in_unique_constraint", at.to_string())));
                row
            };
            place.columns.iter().zip(1..).map(of_column).collect::<Vec<_>>()
        };
        Some(match relation {
            "pg_constraint" | "table_constraints" => keys.map(|(_, row)| row).collect(),
            "pg_index" | "pg_indexes" => self.index_rows(),
            "referential_constraints" => keys.filter(|(key, _)| key.parent.is_some()).map(|(_, row)| row).collect(),
            "key_column_usage" => keys.flat_map(|(key, row)| by_column(&key.own, row, key.parent.is_some())).collect(),
            "constraint_column_usage" => {
                keys.flat_map(|(key, row)| by_column(key.parent.as_ref().unwrap_or(&key.own), row, false)).collect()
            }
            _ => return None,
        })
    }

    /// Returns the OID of each key, and the key as `pg_get_constraintdef` prints it.
    pub(super) fn key_definitions(&self) -> impl Iterator<Item = (u32, String)> {
        self.relations.iter().flat_map(|table| &table.keys).map(|key| {
            let mut text = format!("{} ({})", key.kind().1, key.own.names());
            if let Some(parent) = &key.parent {
                let is_visible = self.search_path.first() == Some(&parent.schema);
                let schema = if is_visible { String::new() } else { format!("{}.", quote_ident(&parent.schema)) };
                text += &format!(" REFERENCES {schema}{}({})", quote_ident(&parent.table), parent.names());
            }
            text += if key.is_deferred { " DEFERRABLE INITIALLY DEFERRED" } else { "" };
            text += if key.is_enforced { "" } else { " NOT ENFORCED" };
            (key.oid(), text)
        })
    }
}
