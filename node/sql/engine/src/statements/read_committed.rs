//! Lets each statement at `READ COMMITTED` read the latest version of a table that its transaction has changed.
//!
//! The pin of the table moves forward, and the pending entries then apply to that version. This is safe if the commits
//! in between would not have made a `COMMIT` fail.

use shoal_delta::{Snapshot, Transaction};
use shoal_types::{Error, Result};

use crate::catalog::{Catalog, CatalogEntry, CatalogTable};
use crate::session::values::read_partitions::ReadPartitions;
use crate::writer::merge_rows;

impl Catalog<'_> {
    /// Moves the pin of the table in a home to the version that this statement reads.
    ///
    /// # Errors
    /// A conflict, if a commit since the pinned version rules out the transaction's changes.
    pub(crate) async fn follow_commits(&self, home: &str) -> Result<()> {
        let pinned = self.with_transaction(|it| {
            let pin = it.pins.get(home).filter(|_| it.reads_committed)?;
            Some((pin.clone(), it.changes.entries.get(home).cloned(), it.id.clone()))
        });
        let Some((pin, last_entry, id)) = pinned.flatten() else { return Ok(()) };
        let Some(CatalogEntry::Table(latest)) = self.stored_entry(home).await? else { return Ok(()) };
        let latest = self.fit_to_statement(home, latest).await?;
        let version = latest.snapshot.settled_version();
        if version <= pin.version || latest.snapshot.metadata.id != pin.table_id {
            return Ok(());
        }
        let mut merged = None;
        if let Some(last) = last_entry
            && let Some(base) = self.pinned_table(home).await?
        {
            let commit = base.log.join_pending(&base.snapshot, &last, &id, true).await?;
            if commit.transaction.reads_committed {
                merged = self.rebase(&base, (&commit.transaction, &last), &latest.snapshot).await?;
            } else {
                base.log.check_conflicts(&commit.transaction, &*ReadPartitions::of_commit(&commit)).await?;
            }
        }
        self.with_transaction(|it| {
            // Another look-up of this statement may have been faster.
            if let Some(now) = it.pins.get_mut(home).filter(|now| **now == pin) {
                now.version = version;
                it.changes.entries.extend(merged.map(|last| (home.to_owned(), last)));
            }
        });
        Ok(())
    }

    /// Moves the changes of a table from `base` to a later version, as [`merge_rows`] does.
    pub(crate) async fn rebase(
        &self,
        base: &CatalogTable,
        changes: (&Transaction, &str),
        later: &Snapshot,
    ) -> Result<Option<String>> {
        // The new files are no effect of the statement, so they must leave no doubt about its outcome.
        let store = self.planning.cleanup_store().ok_or_else(|| Error::bug("a transaction has no store"))?;
        Box::pin(merge_rows((&store, base.log.folder()), changes, later)).await
    }
}
