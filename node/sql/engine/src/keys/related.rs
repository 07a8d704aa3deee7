//! Finds the tables that foreign keys connect.
//!
//! A foreign key names the id of its parent's key. Copies of a table have the same ids, so the two folders must also
//! link to each other.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_delta::{ColumnMapping, DataFile, DeltaLog, KeyKind, Snapshot, TableKey, TableMetadata};
use shoal_sql::{TableName, quoted_name};
use shoal_types::{Error, ErrorClass, Result, is_remote_url};

use super::guard::KeyGuard;
use super::reader::{KeyColumn, KeyFiles, compared_type};
use crate::catalog::Catalog;

/// What the names of related tables stand for in a session. A task has no rights of its own, so it opens only these.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RelatedNames(BTreeMap<String, RelatedName>);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct RelatedName {
    /// The folder of its files; `None` if the transaction has dropped it.
    home: Option<String>,
    /// The transaction's last pending entry.
    pending: Option<String>,
    read_refusal: Option<Error>,
    write_refusal: Option<Error>,
}

/// The definition and the files of a table at one time.
pub(crate) struct TableState {
    pub name: TableName,
    pub keys: Vec<TableKey>,
    pub metadata: TableMetadata,
    pub(super) log: DeltaLog,
    pub(super) mapping: ColumnMapping,
    pub(super) files: Vec<DataFile>,
    /// The committed version that it builds on, if any.
    pub(super) base: Option<Arc<Snapshot>>,
}

impl RelatedNames {
    /// Adds the tables that may be related to one with this definition.
    pub(crate) async fn add(&mut self, catalog: &Catalog<'_>, name: &str, metadata: &TableMetadata) -> Result<()> {
        let keys = metadata.keys()?;
        let parents = keys.iter().filter(|key| key.is_enforced).filter_map(TableKey::reference);
        let mut names: Vec<_> = parents.map(|it| it.declared_parent(name)).chain([name.to_owned()]).collect();
        if may_have_links(name) {
            names.extend(catalog.stored_log(name)?.linked_folders().await?);
        }
        for name in names {
            let home = catalog.home(&name).ok();
            let pending = catalog.with_transaction(|it| it.changes.entries.get(home.as_ref()?).cloned()).flatten();
            let check_read = |place: &String| match is_remote_url(place) {
                true => catalog.planning.check_write(place),
                false => catalog.planning.caller().check_read(place),
            };
            let read_refusal = home.iter().chain(&pending).try_for_each(check_read).err();
            let write_refusal = catalog.check_write(&name).err();
            self.0.insert(name, RelatedName { home, pending, read_refusal, write_refusal });
        }
        Ok(())
    }

    /// The homes of those tables that the transaction has changed.
    pub(crate) fn changed_homes(&self) -> Vec<String> {
        self.0.values().filter(|it| it.pending.is_some()).filter_map(|it| it.home.clone()).collect()
    }

    pub(super) fn check_write(&self, name: &str) -> Result<()> {
        self.get(name)?.write_refusal.clone().map_or(Ok(()), Err)
    }

    fn get(&self, name: &str) -> Result<&RelatedName> {
        self.0.get(name).ok_or_else(|| new_foreign_key(name))
    }
}

pub(super) fn new_foreign_key(table: &str) -> Error {
    Error::conflict(table, "conflict with a concurrent write that added a foreign key; this statement changed nothing")
}

/// Temporary tables and those in other stores can reference only themselves.
fn may_have_links(name: &str) -> bool {
    !is_remote_url(name) && name.split('/').next() != Some(shoal_sql::TEMPORARY_SCHEMA)
}

impl TableState {
    pub(super) fn of(name: &str, log: DeltaLog, snapshot: Arc<Snapshot>) -> Result<Self> {
        Ok(Self {
            name: TableName::of_folder(name),
            keys: snapshot.metadata.keys()?,
            metadata: snapshot.metadata.clone(),
            log,
            mapping: snapshot.column_mapping()?,
            files: snapshot.files.clone(),
            base: Some(snapshot),
        })
    }

    pub(super) fn key(&self, id: &str) -> Option<&TableKey> {
        self.keys.iter().find(|key| key.id == id)
    }

    /// Describes a key for a message.
    pub(super) fn describe(&self, key: &TableKey) -> String {
        let kind = match key.kind {
            KeyKind::Primary => "primary key",
            KeyKind::Unique => "unique constraint",
            KeyKind::Foreign(_) => "foreign key",
        };
        format!("the {kind} {} of {}", key.name, self.name)
    }

    pub(super) fn drop_statement(&self, key: &TableKey) -> String {
        format!("ALTER TABLE {} DROP CONSTRAINT {}", self.name.as_sql(), quoted_name(&key.name))
    }

    /// Finds the columns of a key in some of the table's files.
    pub(super) fn key_files(&self, key: &TableKey, files: &[DataFile]) -> Result<KeyFiles> {
        let (schema, physical) = (self.metadata.schema()?, self.metadata.physical_schema(self.mapping)?);
        let rules = self.metadata.column_rules()?;
        let column = |name: &String| {
            let at = schema.index_of(name).ok();
            let (at, compared_as) =
                at.zip(at.and_then(|at| compared_type(schema.field(at).data_type()))).ok_or_else(|| {
                    let what =
                        format!("{} needs the column {name}, with a type that is not nested", self.describe(key));
                    Error::invalid(what, format!("keep the column, or say {}", self.drop_statement(key)))
                })?;
            Ok(KeyColumn {
                stored: Arc::clone(&physical.fields()[at]),
                compared_as,
                is_partition: self.metadata.partition_columns.iter().any(|it| it.eq_ignore_ascii_case(name)),
                is_padded: rules[at].padded_length().is_some(),
            })
        };
        let columns = key.columns.iter().map(column).collect::<Result<_>>()?;
        Ok(KeyFiles { log: self.log.clone(), columns, files: files.to_vec() })
    }
}

impl KeyGuard<'_> {
    /// Returns the table that a foreign key references, and its key. It follows renames.
    pub(crate) async fn parent_of(&self, child: &str, key: &TableKey) -> Result<Option<(TableState, TableKey)>> {
        let (Some(reference), Some(id)) = (key.reference(), key.referenced_id()) else { return Ok(None) };
        let with_key = |table: Option<TableState>| {
            let key = table.as_ref()?.key(id)?.clone();
            Some((table?, key))
        };
        let (declared, mut names) = (reference.declared_parent(child), self.linked_by(child, key).await?);
        names.extend((declared == child).then(|| child.to_owned()));
        names.sort_by_key(|name| *name != declared);
        for name in names {
            if let Some(found) = with_key(self.open(&name).await?) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Whether a foreign key was copied or restored without its parent. It is not enforced then.
    pub(crate) async fn is_detached(&self, (child, keys): (&str, &[TableKey]), key: &TableKey) -> Result<bool> {
        let has_other_parent = key.referenced_id().is_some_and(|id| keys.iter().all(|own| own.id != id));
        Ok(has_other_parent && self.linked_by(child, key).await?.is_empty())
    }

    /// Returns the keys of a table as users see them: a detached foreign key is `NOT ENFORCED`.
    pub(crate) async fn current_keys(catalog: &Catalog<'_>, name: &str, stored: &[TableKey]) -> Result<Vec<TableKey>> {
        let (guard, mut keys) = (KeyGuard::of_planner(catalog)?, stored.to_vec());
        for key in &mut keys {
            match guard.is_detached((name, stored), key).await {
                Ok(is_detached) => key.is_enforced &= !is_detached,
                // The caller may not read the parent.
                Err(error) if error.class() == ErrorClass::User => {}
                Err(error) => return Err(error),
            }
        }
        Ok(keys)
    }

    /// Returns the present names of the table and the columns that a foreign key references, if they can be found.
    pub(crate) async fn current_parent(
        catalog: &Catalog<'_>,
        (child, table): (&str, &TableMetadata),
        key: &TableKey,
    ) -> Result<Option<(TableName, Vec<String>)>> {
        let Some(reference) = key.reference() else { return Ok(None) };
        let mut guard = KeyGuard::of_planner(catalog)?;
        guard.look_around(catalog, child, table).await?;
        Ok(Some(match Box::pin(guard.parent_of(child, key)).await {
            Ok(Some((parent, key))) => (parent.name, key.columns),
            Err(error) if error.class() != ErrorClass::User => return Err(error),
            Ok(None) | Err(_) => (TableName::of_folder(&reference.declared_parent(child)), reference.columns.clone()),
        }))
    }

    /// Returns the tables that reference some of a table's keys, each with those foreign keys.
    pub(crate) async fn children_of(
        &self,
        parent: &str,
        keys: &[TableKey],
    ) -> Result<Vec<(TableState, Vec<TableKey>)>> {
        let is_reference = |key: &&TableKey| keys.iter().any(|it| key.referenced_id() == Some(&it.id));
        let mut children = Vec::new();
        for name in self.neighbours(parent).await? {
            let Some(table) = self.open(&name).await? else { continue };
            let mut references = Vec::new();
            for key in table.keys.iter().filter(is_reference) {
                let is_linked = name == parent || self.linked_by(parent, key).await?.contains(&name);
                references.extend(is_linked.then(|| key.clone()));
            }
            children.extend((!references.is_empty()).then_some((table, references)));
        }
        Ok(children)
    }

    async fn linked_by(&self, name: &str, key: &TableKey) -> Result<Vec<String>> {
        if may_have_links(name) { self.log_of(name).folders_linked_by(key).await } else { Ok(Vec::new()) }
    }

    /// Returns a name and those that it is linked to.
    pub(super) async fn neighbours(&self, name: &str) -> Result<Vec<String>> {
        let mut names = vec![name.to_owned()];
        if may_have_links(name) {
            names.extend(self.log_of(name).linked_folders().await?.into_iter().filter(|other| other != name));
        }
        Ok(names)
    }

    /// Returns the latest version of a table, with the changes that are being checked and those of the transaction.
    pub(super) async fn open(&self, name: &str) -> Result<Option<TableState>> {
        if let Some(change) = self.change_of(name) {
            return change.on_latest(self.snapshots).await.map(Some);
        }
        let RelatedName { home, pending, read_refusal, .. } = self.related.get(name)?;
        if let Some(refusal) = read_refusal {
            return Err(refusal.clone());
        }
        let Some(home) = home else { return Ok(None) };
        // A COMMIT may have moved the table to its new name already.
        for log in
            [self.log_of(home)].into_iter().chain((home != name && may_have_links(name)).then(|| self.log_of(name)))
        {
            let Some(base) = log.latest_decided(self.snapshots).await? else { continue };
            let snapshot = match pending {
                Some(last) => log.with_pending(&base, last, self.snapshots).await?,
                None => Arc::clone(&base),
            };
            return Ok(Some(TableState { base: Some(base), ..TableState::of(name, log, snapshot)? }));
        }
        Ok(None)
    }
}
