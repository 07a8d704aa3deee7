//! Merges the changes of a transaction into files that other commits have rewritten meanwhile.
//!
//! Rows have no ids, so a row is its values, and a file is a multiset of rows. `docs/design/transactions.md` has the rules.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use shoal_delta::{DataFile, DeltaLog, NewFile, PendingStatement, Snapshot, Transaction};
use shoal_ports::TableStore;
use shoal_types::{Error, Result};
use uuid::Uuid;

use super::row_files::{Partition, RowFiles, hash_rows};

/// The limits for all files that one merge compares. The hashes of their rows take 64 MiB.
const FILES_MAX: usize = 1_000;
const BYTES_MAX: u64 = 64 << 20;
const ROWS_MAX: usize = 4 << 20;

/// The number of a row's partition, and the hash of its other columns.
type RowId = (usize, u128);

/// What a transaction does to the rows with some values.
#[derive(Default)]
struct RowChange {
    /// How many it adds; negative if it removes some.
    balance: i64,
    /// How many committed ones it has updated or deleted. They must still exist.
    needed: i64,
}

struct Merge<'a> {
    files: RowFiles<'a>,
    partitions: HashMap<Partition, usize>,
    /// The hashes of the rows of each file that was read, in their order.
    hashes: HashMap<String, Arc<Vec<u128>>>,
    read_bytes: u64,
    read_rows: usize,
    changes: HashMap<RowId, RowChange>,
}

/// Moves a transaction that [reads committed rows](Transaction::reads_committed) to a later version. `joined` is the
/// net effect of its pending entries up to `last`. Returns its new last entry, or `None` if it needs none.
///
/// # Errors
/// A conflict, if another commit has changed one of the same rows, or the files exceed the limits.
pub(crate) async fn merge_rows(
    (store, folder): (&Arc<dyn TableStore>, &str),
    (joined, last): (&Transaction, &str),
    later: &Snapshot,
) -> Result<Option<String>> {
    let log = DeltaLog::new(Arc::clone(store), folder);
    let Some(successors) = log.successor_files(joined, later).await? else { return Ok(None) };
    let mut statements = log.pending_statements(last).await?;

    // The files of inserts stay as they are, unless a later statement has rewritten them.
    let inserts = statements.iter().filter(|it| it.removed.is_empty());
    let inserted: HashSet<_> = inserts.flat_map(|it| &it.added).map(|file| &file.path).collect();
    let (kept, own): (Vec<_>, Vec<_>) = joined.restored.iter().cloned().partition(|it| inserted.contains(&it.path));
    let kept_paths: HashSet<_> = kept.iter().map(|file| &file.path).collect();
    statements.iter_mut().for_each(|it| it.added.retain(|file| !kept_paths.contains(&file.path)));

    let (partitions, hashes, changes) = Default::default();
    let files = RowFiles::new(store, &log, later)?;
    let mut merge = Merge { files, partitions, hashes, read_bytes: 0, read_rows: 0, changes };
    for statement in &statements {
        merge.add_statement(statement).await?;
    }
    let removed = merge.find_needed_rows(successors).await?;
    if merge.changes.values().any(|change| change.needed > 0) {
        let found = "conflict with a concurrent write that changed the same rows; this transaction changed nothing";
        return Err(Error::conflict(folder, found));
    }
    let added = merge.copy_rows(&removed, &own).await?;
    let name = format!("{}/{}", last.rsplit_once('/').unwrap_or_default().0, Uuid::new_v4().simple());
    log.write_rebase((last, &name), later, (removed, kept), &added).await?;
    Ok(Some(name))
}

impl Merge<'_> {
    /// Adds the difference between the files that a statement has removed and those that it has added.
    async fn add_statement(&mut self, statement: &PendingStatement) -> Result<()> {
        // An update may leave a row as it was. It has changed that row nevertheless.
        let noted: HashSet<u64> = statement.written_rows.iter().copied().collect();
        let mut old = self.sorted_rows(&statement.removed).await?.into_iter().peekable();
        let (mut taken, mut written) = (Vec::new(), Vec::new());
        for row in self.sorted_rows(&statement.added).await? {
            taken.extend(std::iter::from_fn(|| old.next_if(|it| *it < row)));
            if noted.contains(&(row.1 as u64)) || old.next_if_eq(&row).is_none() {
                written.push(row);
            }
        }
        taken.extend(old);
        if (taken.len() as u64) < statement.changed_rows {
            return Err(self.files.refusal("a large update has left some rows as they were"));
        }
        for row in taken {
            let change = self.changes.entry(row).or_default();
            change.balance -= 1;
            change.needed = change.needed.max(-change.balance);
        }
        written.into_iter().for_each(|row| self.changes.entry(row).or_default().balance += 1);
        Ok(())
    }

    /// Returns those of the files that have needed rows. The rows that it finds are no longer needed.
    async fn find_needed_rows(&mut self, files: Vec<DataFile>) -> Result<Vec<DataFile>> {
        let mut found = Vec::new();
        for file in files {
            if !self.partitions.contains_key(&self.files.partition_of(&file)) {
                continue;
            }
            let ((partition, hashes), mut has_needed) = (self.rows_of(&file).await?, false);
            for hash in hashes.iter() {
                if let Some(change) = self.changes.get_mut(&(partition, *hash)).filter(|it| it.needed > 0) {
                    change.needed -= 1;
                    has_needed = true;
                }
            }
            found.extend(has_needed.then_some(file));
        }
        Ok(found)
    }

    /// Copies the committed rows that the transaction does not remove, and those of its own that it adds.
    async fn copy_rows(&mut self, committed: &[DataFile], own: &[DataFile]) -> Result<Vec<NewFile>> {
        let mut sources = Vec::new();
        for (files, is_own) in [(committed, false), (own, true)] {
            let sign = if is_own { 1 } else { -1 };
            for file in files {
                let (partition, hashes) = self.rows_of(file).await?;
                let is_copied = |hash: &u128| {
                    let change = self.changes.get_mut(&(partition, *hash)).filter(|it| it.balance.signum() == sign);
                    change.map(|it| it.balance -= sign).is_some() == is_own
                };
                sources.push((file, hashes.iter().map(is_copied).collect()));
            }
        }
        let is_complete = self.changes.values().all(|change| change.balance == 0);
        match is_complete {
            true => self.files.copy(sources).await,
            false => Err(Error::bug("a merge has not found all rows that its transaction changes")),
        }
    }

    async fn sorted_rows(&mut self, files: &[DataFile]) -> Result<Vec<RowId>> {
        let mut rows = Vec::new();
        for file in files {
            let (partition, hashes) = self.rows_of(file).await?;
            rows.extend(hashes.iter().map(|hash| (partition, *hash)));
        }
        rows.sort_unstable();
        Ok(rows)
    }

    /// Returns the number of a file's partition, and the hashes of its rows.
    async fn rows_of(&mut self, file: &DataFile) -> Result<(usize, Arc<Vec<u128>>)> {
        let next = self.partitions.len();
        let partition = *self.partitions.entry(self.files.partition_of(file)).or_insert(next);
        if let Some(known) = self.hashes.get(&file.rows_id()) {
            return Ok((partition, Arc::clone(known)));
        }
        self.read_bytes = self.read_bytes.saturating_add(file.bytes);
        self.check_limits()?;
        let (batches, mut hashes) = (self.files.read(file).await?, Vec::new());
        for rows in batches {
            let rows = rows?;
            self.read_rows += rows.num_rows();
            self.check_limits()?;
            hashes.extend(hash_rows(&rows).map_err(|error| self.files.refusal(error))?);
            tokio::task::yield_now().await;
        }
        Ok((partition, Arc::clone(self.hashes.entry(file.rows_id()).or_insert(hashes.into()))))
    }

    fn check_limits(&self) -> Result<()> {
        if self.hashes.len() > FILES_MAX || self.read_bytes > BYTES_MAX || self.read_rows > ROWS_MAX {
            return Err(self.files.refusal("they are too large (a lower delta.targetFileSize makes them smaller)"));
        }
        Ok(())
    }
}
