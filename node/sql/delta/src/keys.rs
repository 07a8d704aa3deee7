//! The keys and identity columns of a table.
//!
//! Both are stored as properties, which other engines ignore. `docs/design/keys.md` has the design.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use shoal_types::{Error, Result};

use crate::TableMetadata;
use crate::metadata::uuid_of;
use crate::relative_path::{follow, path_between};

pub(crate) const KEYS: &str = "shoal.keys";
pub(crate) const IDENTITY_COLUMNS: &str = "shoal.identityColumns";

/// A primary, unique or foreign key.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct TableKey {
    /// Identifies the key across renames of its table and its columns.
    pub id: String,
    pub name: String,
    /// For a foreign key, in the order of the referenced key's columns.
    pub columns: Vec<String>,
    pub kind: KeyKind,
    pub is_enforced: bool,
    /// Whether a transaction checks it only at `COMMIT`.
    pub is_deferred: bool,
    /// Whether `CREATE UNIQUE INDEX` has made it. PostgreSQL's catalogue then lists it only as an index.
    #[serde(default)]
    pub is_index: bool,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum KeyKind {
    Primary,
    Unique,
    Foreign(KeyReference),
}

/// The key that a foreign key references.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct KeyReference {
    /// The path to the parent table at the time of the declaration, relative to the child.
    path: String,
    /// The names of the referenced columns at that time.
    pub columns: Vec<String>,
    /// `None` unless the foreign key is enforced.
    pub key_id: Option<String>,
}

/// A column that is numbered from a sequence.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct IdentityColumn {
    pub column: String,
    /// The id of its sequence.
    pub sequence: String,
    pub start: i64,
    /// The first number of the present sequence, if `RESTART WITH` has chosen one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<i64>,
    /// Whether writers may not give it values.
    pub is_always: bool,
}

impl TableKey {
    pub fn reference(&self) -> Option<&KeyReference> {
        match &self.kind {
            KeyKind::Foreign(reference) => Some(reference),
            KeyKind::Primary | KeyKind::Unique => None,
        }
    }

    /// Whether it is an enforced primary or unique key.
    pub fn is_unique(&self) -> bool {
        self.is_enforced && self.reference().is_none()
    }

    /// The id of the key that it references, if it is an enforced foreign key.
    pub fn referenced_id(&self) -> Option<&str> {
        self.reference()?.key_id.as_deref()
    }
}

impl KeyReference {
    pub fn new((child, parent): (&str, &str), columns: Vec<String>, key_id: Option<String>) -> Self {
        Self { path: path_between(child, parent), columns, key_id }
    }

    /// The folder of the parent table, unless that has been renamed.
    pub fn declared_parent(&self, child: &str) -> String {
        if self.path.is_empty() { child.to_owned() } else { follow(child, &self.path) }
    }
}

impl TableMetadata {
    pub fn keys(&self) -> Result<Vec<TableKey>> {
        self.list_property(KEYS)
    }

    pub fn set_keys(&mut self, keys: &[TableKey]) {
        self.set_list_property(KEYS, keys);
    }

    pub fn has_keys(&self) -> bool {
        self.properties.contains_key(KEYS)
    }

    pub fn identity_columns(&self) -> Result<Vec<IdentityColumn>> {
        self.list_property(IDENTITY_COLUMNS)
    }

    pub fn set_identity_columns(&mut self, columns: &[IdentityColumn]) {
        self.set_list_property(IDENTITY_COLUMNS, columns);
    }

    /// Gives the identity columns new sequences. `id` is unique to the statement.
    pub fn restart_identity_columns(&mut self, id: &str) -> Result<()> {
        let mut columns = self.identity_columns()?;
        columns.iter_mut().for_each(|it| (it.sequence, it.restart) = (uuid_of(&format!("{id}{}", it.sequence)), None));
        self.set_identity_columns(&columns);
        Ok(())
    }

    /// Adapts the keys to a copy of the table: it has no foreign keys, and no table references it.
    pub fn detach_keys(&mut self, id: &str) -> Result<()> {
        let mut keys = self.keys()?;
        keys.retain(|key| key.reference().is_none());
        keys.iter_mut().for_each(|key| key.id = uuid_of(&format!("{id}{}", key.id)));
        self.set_keys(&keys);
        self.restart_identity_columns(id)
    }

    /// The columns that a key or an identity uses.
    pub(crate) fn key_columns(&self) -> Result<Vec<String>> {
        let numbered = self.identity_columns()?.into_iter().map(|it| it.column);
        Ok(self.keys()?.into_iter().flat_map(|key| key.columns).chain(numbered).collect())
    }

    /// Renames a column in all keys. Without a new name, it drops the keys that use the column.
    pub(crate) fn replace_key_column(&mut self, old: &str, new: Option<&str>) -> Result<()> {
        let (mut keys, mut identities) = (self.keys()?, self.identity_columns()?);
        if let Some(new) = new {
            let in_keys = keys.iter_mut().flat_map(|key| &mut key.columns);
            let names = in_keys.chain(identities.iter_mut().map(|it| &mut it.column));
            names.filter(|name| *name == old).for_each(|name| new.clone_into(name));
        } else {
            keys.retain(|key| key.columns.iter().all(|name| name != old));
            identities.retain(|it| it.column != old);
        }
        self.set_keys(&keys);
        self.set_identity_columns(&identities);
        Ok(())
    }

    fn list_property<T: DeserializeOwned>(&self, key: &str) -> Result<Vec<T>> {
        self.properties.get(key).map_or(Ok(Vec::new()), |text| {
            serde_json::from_str(text).map_err(|error| {
                let what = format!("the table's property {key} cannot be read: {error}");
                Error::invalid(what, "RESTORE the table to a version from before it was changed")
            })
        })
    }

    fn set_list_property<T: Serialize>(&mut self, key: &str, items: &[T]) {
        self.set_setting(key, (!items.is_empty()).then(|| json!(items).to_string()));
    }
}
