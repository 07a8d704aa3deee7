//! Checks the change of one table against foreign keys: its own, and those that reference it.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_delta::{DataFile, DeltaLog, Isolation, Snapshot, TableKey};
use shoal_types::{Error, ErrorCode, Result};

use super::change::TableChange;
use super::guard::KeyGuard;
use super::key_set::{KeySet, Search};
use super::related::TableState;

/// The tables that must not change between a check and its commit, by their names.
pub(super) type HeldTables = BTreeMap<String, (DeltaLog, Arc<Snapshot>)>;

/// The files of related tables that have passed a check, so that a repeated check reads only what has changed.
#[derive(Default)]
pub(super) struct CheckedFiles(Mutex<HashMap<(Side, String), HashSet<String>>>);

/// The role of the changed table in a foreign key.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Side {
    Child,
    Parent,
}

impl CheckedFiles {
    fn get(&self, side: Side, key: &TableKey) -> Option<HashSet<String>> {
        self.0.lock().get(&(side, key.id.clone())).cloned()
    }

    fn set(&self, side: Side, key: &TableKey, files: &[DataFile]) {
        self.0.lock().insert((side, key.id.clone()), ids_of(files));
    }
}

impl KeyGuard<'_> {
    /// Checks a change against the latest versions of the related tables. Returns those that its commit must hold.
    pub(super) async fn check_references(&self, change: &TableChange) -> Result<HeldTables> {
        let mut held = HeldTables::new();
        if change.transaction.isolation != Isolation::Rearranges {
            self.check_parents(change, &mut held).await?;
            self.check_children(change, &mut held).await?;
        }
        held.remove(&change.after.name.folder);
        Ok(held)
    }

    async fn check_parents(&self, change: &TableChange, held: &mut HeldTables) -> Result<()> {
        let child = &change.after;
        for (key, new_keys) in change.new_keys().filter(|(key, _)| key.referenced_id().is_some()) {
            let is_new = change.before.as_ref().is_none_or(|before| before.key(&key.id).is_none());
            let is_redefined = change.transaction.metadata.is_some();
            if !is_redefined && new_keys.find(&self.reader, Search::Any).await?.is_none() {
                continue;
            }
            let Some((parent, parent_key)) = self.parent_of(&child.name.folder, key).await? else {
                let is_detached = self.is_detached((&child.name.folder, &child.keys), key).await?;
                if !is_new && (is_detached || new_keys.find(&self.reader, Search::Any).await?.is_none()) {
                    continue;
                }
                let what = format!("{} references a table or a key that no longer exists", child.describe(key));
                let hint = format!("bring that table back, or say {}", child.drop_statement(key));
                return Err(Error::invalid(what, hint).with_code(ErrorCode::ForeignKeyViolation));
            };
            let checked = self.checked_files.get(Side::Child, key);
            if !checked.is_some_and(|files| files.is_subset(&ids_of(&parent.files))) {
                self.require_parents((child, key), new_keys, (&parent, &parent_key)).await?;
                self.checked_files.set(Side::Child, key, &parent.files);
            }
            // A delete from the parent that has not seen the new foreign key must not commit after it.
            if is_new {
                hold(&parent, held);
            }
        }
        Ok(())
    }

    async fn check_children(&self, change: &TableChange, held: &mut HeldTables) -> Result<()> {
        let (Some(before), parent) = (&change.before, &change.after) else { return Ok(()) };
        let is_at_risk = |key: &&TableKey| !change.transaction.removed.is_empty() || parent.key(&key.id).is_none();
        let at_risk: Vec<_> = before.keys.iter().filter(|key| key.is_unique()).filter(is_at_risk).cloned().collect();
        if at_risk.is_empty() {
            return Ok(());
        }
        for (child, keys) in self.children_of(&parent.name.folder, &at_risk).await? {
            for key in &keys {
                let Some(parent_key) = key.referenced_id().and_then(|id| parent.key(id)) else {
                    self.require_moved_key(&child, key, parent).await?;
                    continue;
                };
                let is_due = !(key.is_deferred && change.transaction.pending.is_some());
                if is_due && self.check_removed_keys(change, parent_key, (&child, key)).await? {
                    hold(&child, held);
                }
            }
        }
        Ok(())
    }

    /// Fails if a child references a key that the change removes. Returns whether it removes any.
    async fn check_removed_keys(
        &self,
        change: &TableChange,
        parent_key: &TableKey,
        (child, key): (&TableState, &TableKey),
    ) -> Result<bool> {
        let parent = &change.after;
        let old_keys = change.old_keys(parent_key)?;
        let any_old_key = match &old_keys {
            Some(keys) => Some(keys.find(&self.reader, Search::Any).await),
            None => None,
        };
        let old_keys = match (old_keys, any_old_key) {
            (_, Some(Ok(None))) => return Ok(false),
            (Some(keys), Some(Ok(Some(_)))) => keys,
            (_, Some(Err(error))) if !matches!(error, Error::BadData { .. }) => return Err(error),
            // The removed files are lost, or their keys have another type now.
            _ => {
                let all = KeySet::new(child.key_files(key, &child.files)?, None);
                return self.require_parents((child, key), &all, (parent, parent_key)).await.map(|()| true);
            }
        };
        let checked = self.checked_files.get(Side::Parent, key).unwrap_or_default();
        let unchecked: Vec<_> = child.files.iter().filter(|file| !checked.contains(&file.rows_id())).cloned().collect();
        let (references, left) = (child.key_files(key, &unchecked)?, parent.key_files(parent_key, &parent.files)?);
        if let Some(value) = old_keys.find(&self.reader, Search::OnlyIn(&references, &left)).await? {
            let what = format!(
                "a change of {} violates {}: ({}) = ({value}) is still referenced",
                parent.name,
                child.describe(key),
                parent_key.columns.join(", ")
            );
            let hint = format!("nothing was changed; DELETE or UPDATE those rows of {} first", child.name);
            return Err(Error::invalid(what, hint).with_code(ErrorCode::ForeignKeyViolation));
        }
        self.checked_files.set(Side::Parent, key, &child.files);
        Ok(true)
    }

    async fn require_parents(
        &self,
        (child, key): (&TableState, &TableKey),
        keys: &KeySet,
        (parent, parent_key): (&TableState, &TableKey),
    ) -> Result<()> {
        let (referenced, own) = (parent.key_files(parent_key, &parent.files)?, child.key_files(key, &[])?);
        if !own.columns.iter().map(|it| &it.compared_as).eq(referenced.columns.iter().map(|it| &it.compared_as)) {
            let what = format!("{} and {} have different types", child.describe(key), parent.describe(parent_key));
            return Err(Error::invalid(what, "give their columns the same types").with_code(ErrorCode::TypeMismatch));
        }
        let Some(value) = keys.find(&self.reader, Search::NotIn(&referenced)).await? else { return Ok(()) };
        let (constraint, columns) = (child.describe(key), key.columns.join(", "));
        let what = format!("a row violates {constraint}: ({columns}) = ({value}) is not in {}", parent.name);
        let hint = format!("nothing was changed; insert that key into {} first, or correct such rows", parent.name);
        Err(Error::invalid(what, hint).with_code(ErrorCode::ForeignKeyViolation))
    }

    /// Refuses to take a referenced key from a table, unless the transaction gives it to another name.
    async fn require_moved_key(&self, child: &TableState, key: &TableKey, parent: &TableState) -> Result<()> {
        for name in self.neighbours(&parent.name.folder).await? {
            if self.open(&name).await?.is_some_and(|it| key.referenced_id().is_some_and(|id| it.key(id).is_some())) {
                return Ok(());
            }
        }
        let what = format!("{} cannot lose the key that {} references", parent.name, child.describe(key));
        let hint = format!("nothing was changed; first say {}", child.drop_statement(key));
        Err(Error::invalid(what, hint).with_code(ErrorCode::DependentObjects))
    }
}

fn hold(table: &TableState, held: &mut HeldTables) {
    // No other session can change a table that is in a transaction's hidden folder.
    let base = table.base.clone().filter(|_| !crate::catalog::scratch::is_in_scratch(table.log.folder()));
    held.extend(base.map(|base| (table.name.folder.clone(), (table.log.clone(), base))));
}

fn ids_of(files: &[DataFile]) -> HashSet<String> {
    files.iter().map(DataFile::rows_id).collect()
}
