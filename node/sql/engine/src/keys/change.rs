//! Checks the change of one table against its primary and unique keys.
//!
//! The result depends only on the log, so all attempts at a commit reach the same one.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use shoal_delta::{AsOf, DataFile, DeltaLog, Isolation, KeyVerdict, NewFile, SnapshotCache, TableKey, Transaction};
use shoal_sql::TableName;
use shoal_types::{Error, ErrorCode, Result};

use super::key_set::{KeySet, Search};
use super::reader::{KeyFiles, KeyReader};
use super::related::TableState;

/// A commit that has not been made yet.
pub(super) struct TableChange {
    /// The transaction, with its verdict.
    pub transaction: Transaction,
    pub before: Option<TableState>,
    pub after: TableState,
    /// The files that it has written or restored.
    added: Vec<DataFile>,
    /// The keys that it adds, by the id of their constraint. If a constraint must be checked as a whole, all its keys.
    new_keys: HashMap<String, KeySet>,
    /// The keys that it removes. They are read only if another table references them.
    old_keys: Mutex<HashMap<String, Arc<KeySet>>>,
    /// The first version whose files have not been searched for the new keys.
    unchecked_version: AtomicU64,
}

impl TableChange {
    /// Checks a transaction against the version that it has read.
    pub(super) async fn check(
        (reader, snapshots): (&KeyReader, &SnapshotCache),
        (name, log): (&str, &DeltaLog),
        transaction: &Transaction,
        written: &[NewFile],
    ) -> Result<Self> {
        let before = read_state(snapshots, (name, log), transaction).await?;
        let metadata = transaction.metadata.as_ref().or(before.as_ref().map(|it| &it.metadata));
        let metadata = metadata.ok_or_else(|| Error::bug("a table is created without columns"))?.clone();
        let written: Vec<_> = written.iter().filter(|file| !file.is_change_data()).map(DataFile::of_new).collect();
        let after = TableState {
            name: TableName::of_folder(name),
            keys: metadata.keys()?,
            log: log.clone(),
            mapping: transaction.column_mapping(&metadata)?,
            files: transaction.files_after(before.as_ref().map_or(&[], |it| &it.files), &written),
            base: before.as_ref().and_then(|it| it.base.clone()),
            metadata,
        };
        let was_valid = match (&before, transaction.read_version()) {
            (Some(before), Some(version)) if !before.keys.is_empty() && !before.files.is_empty() => {
                log.has_valid_keys(version).await?
            }
            _ => true,
        };
        let mut change = Self {
            added: [&transaction.restored[..], &written].concat(),
            unchecked_version: AtomicU64::new(transaction.read_version().map_or(0, |version| version + 1)),
            transaction: transaction.clone(),
            before,
            after,
            new_keys: HashMap::new(),
            old_keys: Mutex::default(),
        };
        change.transaction.key_verdict = Some(change.check_unique_keys(reader, was_valid).await?);
        Ok(change)
    }

    async fn check_unique_keys(&mut self, reader: &KeyReader, was_valid: bool) -> Result<KeyVerdict> {
        let verdict = |is_valid| if is_valid { KeyVerdict::Valid } else { KeyVerdict::Unverified };
        if self.transaction.isolation == Isolation::Rearranges {
            return Ok(verdict(was_valid));
        }
        let is_statement = self.transaction.pending.is_some();
        let due = self.after.keys.iter().filter(|key| key.is_enforced && !(key.is_deferred && is_statement));
        let due: Vec<TableKey> = due.cloned().collect();
        // A version that another engine has written can be restored as it was.
        let is_restore = self.transaction.operation == "RESTORE";
        let is_replaced = was_valid && self.added.len() == self.after.files.len();
        let (mut as_whole, mut adds_keys) = (Vec::new(), false);
        for key in &due {
            let Some(removed) = self.removed_files(key)? else {
                as_whole.push(key);
                continue;
            };
            let removed = (!(is_replaced && key.is_unique())).then_some(removed);
            let keys = KeySet::new(self.after.key_files(key, &self.added)?, removed);
            adds_keys = adds_keys || !was_valid && !is_restore && keys.find(reader, Search::Any).await?.is_some();
            self.new_keys.insert(key.id.clone(), keys);
        }
        if adds_keys {
            as_whole = due.iter().collect();
        }
        for key in &as_whole {
            self.new_keys.insert(key.id.clone(), KeySet::new(self.after.key_files(key, &self.after.files)?, None));
        }
        let kept = &self.after.files[..self.after.files.len() - self.added.len()];
        for (key, keys) in self.new_keys().filter(|(key, _)| key.is_unique() && !is_restore) {
            let others = self.after.key_files(key, if as_whole.contains(&key) { &[] } else { kept })?;
            if let Some(value) = keys.find(reader, Search::Duplicate(&others)).await? {
                // Each statement has checked this key, so the other row has been committed since.
                if self.transaction.reads_committed && !key.is_deferred && !adds_keys {
                    return Err(self.added_concurrently(key, &value));
                }
                let error = self.duplicate(key, &value);
                return Err(if adds_keys { error.with_hint(self.hint_for_unverified_rows(key)) } else { error });
            }
        }
        Ok(verdict(!is_restore && (was_valid || adds_keys)))
    }

    /// Searches the files that concurrent commits have added for the new keys.
    pub(super) async fn check_winners(&self, reader: &KeyReader) -> Result<()> {
        if self.before.is_none() || self.added.is_empty() || !self.new_keys().any(|(key, _)| key.is_unique()) {
            return Ok(());
        }
        let first = self.unchecked_version.load(Ordering::Relaxed);
        let (files, next) = self.after.log.files_of_winners(&self.transaction, first).await?;
        for (key, keys) in self.new_keys().filter(|(key, _)| key.is_unique()) {
            if let Some(value) = keys.find(reader, Search::In(&self.after.key_files(key, &files)?)).await? {
                return Err(self.added_concurrently(key, &value));
            }
        }
        self.unchecked_version.store(next, Ordering::Relaxed);
        Ok(())
    }

    /// The constraints that are due, each with the keys that the change adds to it.
    pub(super) fn new_keys(&self) -> impl Iterator<Item = (&TableKey, &KeySet)> {
        self.after.keys.iter().filter_map(|key| Some((key, self.new_keys.get(&key.id)?)))
    }

    /// Returns the values that the change removes from a key; `None` if they have another type now.
    pub(super) fn old_keys(&self, key: &TableKey) -> Result<Option<Arc<KeySet>>> {
        let Some(removed) = self.removed_files(key)? else { return Ok(None) };
        let keys = KeySet::new(removed, Some(self.after.key_files(key, &self.added)?));
        let mut known = self.old_keys.lock();
        Ok(Some(Arc::clone(known.entry(key.id.clone()).or_insert_with(|| Arc::new(keys)))))
    }

    /// Returns the table as the change would leave its latest version.
    pub(super) async fn on_latest(&self, snapshots: &SnapshotCache) -> Result<TableState> {
        let TableState { name, keys, metadata, log, mapping, files, base } = &self.after;
        let latest = match (base, &self.transaction.pending) {
            (Some(_), None) => log.latest_decided(snapshots).await?,
            _ => None,
        };
        Ok(TableState {
            name: name.clone(),
            keys: keys.clone(),
            metadata: metadata.clone(),
            log: log.clone(),
            mapping: *mapping,
            files: latest.map_or_else(|| files.clone(), |it| self.files_on(&it.files)),
            base: base.clone(),
        })
    }

    fn files_on(&self, files: &[DataFile]) -> Vec<DataFile> {
        self.transaction.files_after(files, &self.added[self.transaction.restored.len()..])
    }

    /// Returns a key's columns in the removed files; `None` if the key is new, or its values have another type now.
    fn removed_files(&self, key: &TableKey) -> Result<Option<KeyFiles>> {
        let Some((before, old)) = self.before.as_ref().and_then(|it| Some((it, it.key(&key.id)?))) else {
            return Ok(None);
        };
        let types = |it: &KeyFiles| Vec::from_iter(it.columns.iter().map(|it| (it.compared_as.clone(), it.is_padded)));
        let (removed, now) = (before.key_files(old, &self.transaction.removed)?, self.after.key_files(key, &[])?);
        Ok((types(&removed) == types(&now)).then_some(removed))
    }

    fn added_concurrently(&self, key: &TableKey, value: &str) -> Error {
        if self.transaction.isolation == Isolation::BlindAppend {
            return self.duplicate(key, value);
        }
        // A statement that has looked for the key, such as an upsert, may succeed if it runs again.
        let found = format!(
            "conflict with a concurrent write that added the key ({}) = ({value}); this statement changed nothing",
            key.columns.join(", ")
        );
        Error::conflict(self.after.log.folder(), found)
    }

    fn duplicate(&self, key: &TableKey, value: &str) -> Error {
        let (constraint, columns) = (self.after.describe(key), key.columns.join(", "));
        let what = format!("a duplicate key violates {constraint}: ({columns}) = ({value})");
        let hint = if self.before.as_ref().is_some_and(|before| before.key(&key.id).is_none()) {
            "nothing was changed; DELETE or UPDATE the duplicates first".to_owned()
        } else if self.transaction.progress.is_some() {
            format!(
                "a sink cannot go on until you DELETE the table's row with that key, or say {}; \
                 the sink of a source with a PRIMARY KEY replaces rows instead",
                self.after.drop_statement(key)
            )
        } else if self.transaction.metadata.is_some() && !self.transaction.removed.is_empty() {
            format!("nothing was changed; leave such rows out, or first say {}", self.after.drop_statement(key))
        } else {
            "nothing was changed; leave such rows out, or say INSERT … ON CONFLICT".to_owned()
        };
        Error::invalid(what, hint).with_code(ErrorCode::UniqueViolation)
    }

    fn hint_for_unverified_rows(&self, key: &TableKey) -> String {
        let statement = self.after.drop_statement(key);
        format!("nothing was changed; if another engine has added the duplicates, DELETE them, or say {statement}")
    }
}

/// Returns the table as a transaction has read it.
async fn read_state(
    snapshots: &SnapshotCache,
    (name, log): (&str, &DeltaLog),
    transaction: &Transaction,
) -> Result<Option<TableState>> {
    let Some(version) = transaction.read_version() else { return Ok(None) };
    let base = match log.as_of(snapshots, AsOf::Version(version)).await {
        Ok(Some(base)) if transaction.has_read(&base) => base,
        Ok(_) | Err(Error::Invalid { .. }) => {
            let found =
                "conflict with a concurrent write that dropped or renamed the table; this statement changed nothing";
            return Err(Error::conflict(log.folder(), found));
        }
        Err(error) => return Err(error),
    };
    let snapshot = match transaction.pending.as_ref().and_then(|place| place.previous.as_ref()) {
        Some(last) => log.with_pending(&base, last, snapshots).await?,
        None => Arc::clone(&base),
    };
    Ok(Some(TableState { base: Some(base), ..TableState::of(name, log.clone(), snapshot)? }))
}
