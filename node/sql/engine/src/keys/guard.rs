//! Checks and commits the changes of one statement or transaction.
//!
//! | the change | its commit |
//! |---|---|
//! | has no keys | is not checked |
//! | adds keys or references | is checked again whenever another commit to its table comes first |
//! | removes referenced keys, or adds a foreign key | also holds the related tables, with intents in their logs |

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

use futures::FutureExt;
use parking_lot::Mutex;
use shoal_delta::{
    DeltaLog, Isolation, JointPart, JointVersion, NewFile, PartitionTest, PreparedCommit, SnapshotCache, TableMetadata,
    Transaction, commit_jointly,
};
use shoal_ports::{TableStore, TaskIo};
use shoal_tables::snapshot::ByteSource;
use shoal_types::{Error, ErrorCode, Result};
use uuid::Uuid;

use super::change::TableChange;
use super::reader::KeyReader;
use super::references::{CheckedFiles, HeldTables};
use super::related::{RelatedNames, new_foreign_key};
use crate::catalog::Catalog;
use crate::catalog::scratch::is_in_scratch;

/// The tables with keys that tasks have committed to.
static SNAPSHOTS_OF_TASKS: LazyLock<SnapshotCache> = LazyLock::new(SnapshotCache::default);

pub(crate) struct KeyGuard<'a> {
    pub(super) reader: KeyReader,
    pub(super) snapshots: &'a SnapshotCache,
    pub(super) related: RelatedNames,
    pub(super) checked_files: CheckedFiles,
    changes: Mutex<Vec<Arc<TableChange>>>,
    /// Set once the outcome has depended on other tables.
    has_seen_other_tables: AtomicBool,
}

impl<'a> KeyGuard<'a> {
    /// Returns a guard for commits that a planner makes. It knows no table until [`KeyGuard::look_around`].
    pub(crate) fn of_planner(catalog: &'a Catalog<'a>) -> Result<Self> {
        let reader = KeyReader::new(Arc::clone(catalog.store()?), ByteSource::Planning(Arc::clone(catalog.planning)));
        Ok(Self::new(reader, &catalog.planner.delta_snapshots, RelatedNames::default()))
    }

    pub(crate) fn of_task(store: Arc<dyn TableStore>, io: Arc<dyn TaskIo>, related: RelatedNames) -> Self {
        Self::new(KeyReader::new(store, ByteSource::Task(io)), &SNAPSHOTS_OF_TASKS, related)
    }

    fn new(reader: KeyReader, snapshots: &'a SnapshotCache, related: RelatedNames) -> Self {
        let (checked_files, changes, has_seen_other_tables) = Default::default();
        Self { reader, snapshots, related, checked_files, changes, has_seen_other_tables }
    }

    /// Lets the guard open the tables that are related to one.
    pub(crate) async fn look_around(&mut self, catalog: &Catalog<'_>, name: &str, table: &TableMetadata) -> Result<()> {
        self.related.add(catalog, name, table).await
    }

    /// Adds a change that a planner will commit, and checks its unique keys.
    pub(crate) async fn admit(
        &mut self,
        catalog: &Catalog<'_>,
        (name, log): (&str, &DeltaLog),
        transaction: &Transaction,
    ) -> Result<()> {
        if transaction.involves_keys() {
            let change = Box::pin(self.change((name, log), transaction, &[])).await?;
            self.look_around(catalog, name, &change.after.metadata).await?;
        }
        Ok(())
    }

    /// Checks all changes together, against the latest versions of all tables.
    pub(crate) async fn check_all(&self) -> Result<()> {
        Box::pin(self.check(&self.changes())).await.map(drop)
    }

    /// Checks and commits a transaction, and returns its version. It fails as [`DeltaLog::commit`] does, or for a key.
    pub(crate) async fn commit(
        &self,
        (name, log): (&str, &DeltaLog),
        (transaction, was_read): (&Transaction, &PartitionTest<'_>),
        added: &[NewFile],
        metrics: &[(&str, u64)],
    ) -> Result<u64> {
        if !transaction.involves_keys() {
            return log.commit_reading(transaction, was_read, added, metrics).await;
        }
        if let Some(version) = log.find_commit(transaction).await? {
            return Ok(version);
        }
        let change = Box::pin(self.change((name, log), transaction, added)).await?;
        let mut checked = transaction.clone();
        checked.key_verdict = change.transaction.key_verdict;
        Box::pin(self.commit_change(change, (&checked, was_read), added, metrics)).await
    }

    async fn commit_change(
        &self,
        change: Arc<TableChange>,
        (transaction, was_read): (&Transaction, &PartitionTest<'_>),
        added: &[NewFile],
        metrics: &[(&str, u64)],
    ) -> Result<u64> {
        let (log, changes) = (&change.after.log, std::slice::from_ref(&change));
        if transaction.pending.is_some() {
            self.check_references(&change).await?;
            return log.commit_reading(transaction, was_read, added, metrics).await;
        }
        let mut held = self.check(changes).await?;
        // The COMMIT that moves a table out of a hidden folder holds its parents.
        let is_private = is_in_scratch(log.folder());
        held.retain(|_, _| !is_private);
        let names: Vec<_> = held.keys().cloned().collect();
        let recheck = || self.recheck(changes, (!is_private).then_some(&names)).boxed();
        if held.is_empty() {
            return log.commit_checked((transaction, was_read), added, metrics, Some(&recheck)).await;
        }
        let (id, mut parts) = (Uuid::new_v4().to_string(), self.holds(held)?);
        if transaction.read_version().is_none() {
            // A new table has no log for an intent, so it is created while its parents are held.
            let version = OnceLock::new();
            let create = || {
                let created = log.commit_checked((transaction, was_read), added, metrics, Some(&recheck));
                created.map(|created| created.map(|it| _ = version.set(it))).boxed()
            };
            let released = commit_jointly((&id, &id), parts, Vec::new(), Some(&create)).await;
            return version
                .get()
                .copied()
                .ok_or_else(|| released.err().unwrap_or_else(|| Error::bug("no table was created")));
        }
        let metrics = metrics.iter().map(|(key, count)| ((*key).to_owned(), *count)).collect();
        let commit = PreparedCommit { transaction: transaction.clone().adding(added), metrics, read_partitions: None };
        parts.push(JointPart { log: log.clone(), commit, was_read: Box::new(was_read) });
        commit_jointly((&id, &id), parts, transaction.created.clone(), Some(&recheck)).await?;
        let lost = || Error::unknown_outcome(format!("'{}' was dropped during the commit", log.folder()), "");
        log.find_commit(transaction).await.map_err(Error::after_write)?.ok_or_else(lost)
    }

    /// Like [`commit_jointly`], for changes that have been [admitted](KeyGuard::admit).
    pub(crate) async fn commit_jointly(
        &self,
        ids: (&str, &str),
        mut parts: Vec<JointPart<'_>>,
        created: Vec<JointVersion>,
    ) -> Result<()> {
        let mut changes = Vec::new();
        for part in &mut parts {
            let Some(change) = self.change_of(part.log.folder()) else { continue };
            part.commit.transaction.key_verdict = change.transaction.key_verdict;
            changes.push(change);
        }
        let mut held = Box::pin(self.check(&changes)).await?;
        let mut names: Vec<_> = held.keys().cloned().collect();
        names.extend(parts.iter().map(|part| part.log.folder().to_owned()));
        held.retain(|_, (log, _)| parts.iter().all(|part| part.log.folder() != log.folder()));
        parts.extend(self.holds(held)?);
        commit_jointly(ids, parts, created, Some(&|| self.recheck(&changes, Some(&names)).boxed())).await
    }

    /// Whether every attempt at the commit fails as this one has, so that its files can be deleted.
    pub(crate) fn is_final(&self, error: &Error) -> bool {
        let is_refusal = matches!(error, Error::Conflict { .. }) || error.is(ErrorCode::UniqueViolation);
        is_refusal && !error.is_in_doubt() && !self.has_seen_other_tables.load(Ordering::Relaxed)
    }

    pub(super) fn log_of(&self, folder: &str) -> DeltaLog {
        DeltaLog::new(Arc::clone(&self.reader.store), folder)
    }

    fn changes(&self) -> Vec<Arc<TableChange>> {
        self.changes.lock().clone()
    }

    pub(super) fn change_of(&self, name: &str) -> Option<Arc<TableChange>> {
        self.changes().into_iter().find(|change| change.after.name.folder == name)
    }

    async fn change(
        &self,
        (name, log): (&str, &DeltaLog),
        transaction: &Transaction,
        added: &[NewFile],
    ) -> Result<Arc<TableChange>> {
        if let Some(known) = self.change_of(name) {
            return Ok(known);
        }
        let change =
            Arc::new(TableChange::check((&self.reader, self.snapshots), (name, log), transaction, added).await?);
        self.changes.lock().push(Arc::clone(&change));
        Ok(change)
    }

    async fn check(&self, changes: &[Arc<TableChange>]) -> Result<HeldTables> {
        let mut held = HeldTables::new();
        for change in changes {
            change.check_winners(&self.reader).await?;
            let checked = self.check_references(change).await;
            if !checked.as_ref().is_ok_and(BTreeMap::is_empty) {
                self.has_seen_other_tables.store(true, Ordering::Relaxed);
            }
            held.extend(checked?);
        }
        Ok(held)
    }

    /// Checks again just before a commit. It fails if the commit needs a table that it does not hold.
    async fn recheck(&self, changes: &[Arc<TableChange>], held: Option<&Vec<String>>) -> Result<()> {
        let needed = self.check(changes).await?;
        needed
            .keys()
            .find(|name| held.is_some_and(|held| !held.contains(name)))
            .map_or(Ok(()), |name| Err(new_foreign_key(name)))
    }

    /// Returns the parts of a joint commit that hold tables without changing them.
    fn holds<'p>(&self, held: HeldTables) -> Result<Vec<JointPart<'p>>> {
        let mut parts = Vec::new();
        for (name, (log, base)) in held {
            self.related.check_write(&name)?;
            let transaction =
                Transaction::new(Uuid::new_v4().to_string(), "CHECK KEYS", Some(&base), Isolation::BlindAppend);
            let commit = PreparedCommit { transaction, metrics: BTreeMap::new(), read_partitions: None };
            parts.push(JointPart { log, commit, was_read: Box::new(|_| false) });
        }
        Ok(parts)
    }
}
