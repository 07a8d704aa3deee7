//! Lets each statement at `READ COMMITTED` read the latest version of a table that its transaction has changed.
//!
//! The pin of the table moves forward, and the pending entries then apply to that version. This is safe if the commits
//! in between would not have made a `COMMIT` fail.

use shoal_types::Result;

use super::{Catalog, CatalogEntry};
use crate::writer::ReadPartitions;

impl Catalog<'_> {
    /// Moves the pin of the table in a home to the version that this statement reads.
    ///
    /// # Errors
    /// A conflict, if a commit since the pinned version rules out the transaction's changes.
    pub(super) async fn follow_commits(&self, home: &str) -> Result<()> {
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
        if let Some(last_entry) = last_entry
            && let Some(base) = self.pinned_table(home).await?
        {
            let commit = base.log.join_pending(&base.snapshot, &last_entry, &id).await?;
            base.log.check_conflicts(&commit.transaction, &*ReadPartitions::of_commit(&commit)).await?;
        }
        self.with_transaction(|it| it.pins.get_mut(home).map(|pin| pin.version = version));
        Ok(())
    }
}
