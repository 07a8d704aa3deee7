//! What the log contributes when a transaction at `READ COMMITTED` moves to a later version. The engine merges the rows.

use std::collections::HashSet;

use shoal_types::Result;

use crate::actions::FileAction;
use crate::pending::PendingHeader;
use crate::{DataFile, DeltaLog, Isolation, NewFile, Snapshot, Transaction};

/// What one statement of a transaction has done to a table's files.
pub struct PendingStatement {
    pub removed: Vec<DataFile>,
    pub added: Vec<DataFile>,
    /// How many rows it has updated or deleted.
    pub changed_rows: u64,
    /// See [`PendingPlace::written_rows`](crate::PendingPlace::written_rows).
    pub written_rows: Vec<u64>,
}

impl DeltaLog {
    /// Returns the files of a later version that can hold rows of the files which a transaction removes. Returns `None`
    /// if nobody has rewritten those.
    ///
    /// # Errors
    /// A conflict, if a commit up to that version rules the transaction out in another way, or is its own.
    pub async fn successor_files(&self, transaction: &Transaction, later: &Snapshot) -> Result<Option<Vec<DataFile>>> {
        let mut paths: HashSet<_> = transaction.removed.iter().map(|file| file.path.clone()).collect();
        let (without_files, mut is_rewritten) = (Transaction { removed: Vec::new(), ..transaction.clone() }, false);
        for version in transaction.first_version()..=later.settled_version() {
            let winner = self.find_entry(version).await?.ok_or_else(|| self.conflict("cleaned up the log", None))?;
            let is_own = winner.actions.info.transaction_id() == Some(&transaction.id);
            let conflict = without_files.conflict_with(self, &winner.actions, &|_| true);
            if let Some(what) = conflict.or(is_own.then_some("committed the same transaction")) {
                return Err(self.conflict(what, Some(&winner)));
            }
            let count = paths.len();
            for file in &winner.actions.removed {
                paths.remove(&self.decode_path(&file.path)?);
            }
            if paths.len() < count {
                is_rewritten = true;
                for file in &winner.actions.added {
                    paths.insert(self.decode_path(&file.path)?);
                }
            }
        }
        Ok(is_rewritten.then(|| later.files.iter().filter(|file| paths.contains(&file.path)).cloned().collect()))
    }

    /// Returns the statements of the pending entries up to `last`, oldest first. It omits those that changed no row.
    pub async fn pending_statements(&self, last: &str) -> Result<Vec<PendingStatement>> {
        let files = |actions: Vec<FileAction>| actions.into_iter().map(|it| self.data_file(it)).collect::<Result<_>>();
        let mut statements = Vec::new();
        for pending in self.pending_up_to(self.read_pending(last).await?).await? {
            let (header, actions) = (pending.header, pending.entry.actions);
            if header.isolation != Isolation::Rearranges {
                let count = |key: &str| actions.info.0["operationMetrics"][key].as_u64().unwrap_or(0);
                let changed_rows = count("numUpdatedRows").saturating_add(count("numDeletedRows"));
                let (removed, added) = (files(actions.removed)?, files(actions.added)?);
                statements.push(PendingStatement { removed, added, changed_rows, written_rows: header.written_rows });
            }
        }
        Ok(statements)
    }

    /// Writes the pending entry `name`, which supersedes the files of the entries up to `last`. The transaction then
    /// changes `base` by removing `removed`, and by adding `kept` and `added`.
    pub async fn write_rebase(
        &self,
        (last, name): (&str, &str),
        base: &Snapshot,
        (removed, kept): (Vec<DataFile>, Vec<DataFile>),
        added: &[NewFile],
    ) -> Result<()> {
        let isolation = Isolation::Rearranges;
        let mut transaction = Transaction::new(String::new(), "REBASE", Some(base), isolation);
        (transaction.removed, transaction.restored) = (removed, kept);
        let previous = Some(last.to_owned());
        let header =
            PendingHeader { previous, isolation, read_partitions: None, written_rows: Vec::new(), is_rebase: true };
        self.put_pending((name, header), &transaction, added, &[]).await
    }
}
