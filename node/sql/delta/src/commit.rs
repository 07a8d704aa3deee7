//! Commits a transaction exactly once, by a put-if-absent of the next log entry.
//!
//! `docs/design/delta.md` has the protocol.

use std::collections::HashSet;
use std::ops::RangeInclusive;

pub(crate) use shoal_arrow::wall_clock::now_ms;
use shoal_types::{Error, Result};

use crate::log::{LogListing, VersionEntry};
use crate::{CommitCheck, DeltaLog, NewFile, PartitionTest, Transaction};

/// What has become of the table that a transaction read.
enum TableFate {
    /// Its log has all entries since.
    Intact,
    /// Another engine has deleted old entries, the one that was read among them.
    CleanedUp(LogListing),
    /// It is being dropped, and its log still has the tombstone.
    Dropping,
    /// Its log is gone, or is that of another table.
    Gone,
}

impl DeltaLog {
    /// The version in which an earlier attempt committed the transaction, if one did.
    pub async fn find_commit(&self, transaction: &Transaction) -> Result<Option<u64>> {
        match &transaction.pending {
            Some(place) => Ok(self.store.find(&place.name).await?.map(|_| transaction.first_version())),
            None => self.find_commit_from(transaction.first_version(), &transaction.id).await,
        }
    }

    /// The version, this one or a later, that the transaction `id` has committed.
    pub async fn find_commit_from(&self, mut version: u64, id: &str) -> Result<Option<u64>> {
        while let Some(entry) = self.find_settled_entry(version).await? {
            if entry.actions.info.transaction_id() == Some(id) {
                return Ok(Some(version));
            }
            version += 1;
        }
        Ok(None)
    }

    /// Fails if a commit so far rules the transaction out. It changes nothing.
    pub async fn check_conflicts(&self, transaction: &Transaction, was_read: &PartitionTest<'_>) -> Result<()> {
        let mut version = transaction.first_version();
        while let Some(winner) = self.find_settled_entry(version).await?
            && winner.actions.info.transaction_id() != Some(&transaction.id)
        {
            if let Some(what) = transaction.conflict_with(self, &winner.actions, was_read) {
                return Err(self.conflict(what, Some(&winner)));
            }
            version += 1;
        }
        Ok(())
    }

    /// Fails if the store could lose a commit.
    pub async fn check_store(&self) -> Result<()> {
        self.store.check_create(&self.entry_name(0)).await
    }

    /// Commits the transaction and returns its version. Attempts may repeat or overlap: the
    /// files of only one are added, and all return its version.
    ///
    /// # Errors
    /// [`Error::Conflict`] if another commit rules this one out; no attempt has committed it or
    /// ever will. After an [unknown outcome](Error::unknown_outcome) or an error that is retried,
    /// it may be committed. After any other, this attempt has not committed it.
    pub async fn commit(&self, transaction: &Transaction, added: &[NewFile], metrics: &[(&str, u64)]) -> Result<u64> {
        self.commit_reading(transaction, &|_| true, added, metrics).await
    }

    /// Like [`DeltaLog::commit`], for a transaction that depends only on the partitions that pass `was_read`.
    pub async fn commit_reading(
        &self,
        transaction: &Transaction,
        was_read: &PartitionTest<'_>,
        added: &[NewFile],
        metrics: &[(&str, u64)],
    ) -> Result<u64> {
        self.commit_checked((transaction, was_read), added, metrics, None).await
    }

    /// Like [`DeltaLog::commit_reading`], with a check before each attempt to write the entry.
    pub async fn commit_checked(
        &self,
        (transaction, was_read): (&Transaction, &PartitionTest<'_>),
        added: &[NewFile],
        metrics: &[(&str, u64)],
        check: Option<&CommitCheck<'_>>,
    ) -> Result<u64> {
        transaction.require_verdict(added)?;
        if transaction.read.is_none() && transaction.metadata.is_none() {
            return Err(Error::bug("a table is created without columns"));
        }
        self.check_store().await?;
        if let Some(place) = &transaction.pending {
            return self.write_pending((transaction, place), added, metrics).await;
        }
        let mut version = transaction.first_version();
        let mut latest_ms = transaction.read.as_ref().map_or(0, |read| read.latest_ms);
        // A put that finds the name taken may have taken it itself, in a request whose answer was lost.
        let mut has_put = false;
        // Each round that fails is another writer's success, so the rounds need no limit.
        loop {
            let failed = move |error: Error| if has_put { error.after_write() } else { error };
            if let Some(winner) = self.find_settled_entry(version).await.map_err(failed)? {
                if winner.actions.info.transaction_id() == Some(&transaction.id) {
                    return self.confirm(transaction, added, version).await;
                }
                if let Some(what) = transaction.conflict_with(self, &winner.actions, was_read) {
                    return Err(self.conflict(what, Some(&winner)));
                }
                let files_ms = winner.actions.added.iter().filter_map(|file| file.modification_time);
                latest_ms = files_ms.fold(latest_ms.max(winner.timestamp_ms()), i64::max);
                (version, has_put) = (version + 1, false);
                continue;
            }
            let is_log_end = match &transaction.read {
                None => self.list().await.map_err(failed)?.latest_version().is_none(),
                Some(_) => match self.fate(transaction).await.map_err(failed)? {
                    TableFate::Intact => true,
                    TableFate::CleanedUp(listing) => listing.latest_version() < Some(version),
                    TableFate::Dropping | TableFate::Gone => return Err(self.conflict("dropped the table", None)),
                },
            };
            if !is_log_end {
                match (self.find_entry(version).await.map_err(failed)?, &transaction.read) {
                    // Another writer or attempt was faster.
                    (Some(_), _) => continue,
                    (None, None) => return Err(failed(self.cleaned_up("it was created"))),
                    (None, Some(_)) => return Err(failed(self.cleaned_up("it was changed"))),
                }
            }
            if let Some(check) = check {
                check().await.map_err(failed)?;
            }
            let entry = transaction.entry(added, metrics, now_ms().max(latest_ms.saturating_add(1)))?;
            if self.store.create(&self.entry_name(version), entry).await.map_err(Error::after_write)? {
                self.confirm(transaction, added, version).await?;
                self.checkpoint_if_due(transaction, version..=version).await;
                return Ok(version);
            }
            has_put = true;
        }
    }

    async fn fate(&self, transaction: &Transaction) -> Result<TableFate> {
        if let Some(read) = &transaction.read
            && self.exists(&read.anchor).await?
        {
            return Ok(TableFate::Intact);
        }
        let listing = self.list().await?;
        if self.find_tombstone(&listing).await?.is_some() {
            return Ok(TableFate::Dropping);
        }
        let Some(read) = &transaction.read else { return Ok(TableFate::Intact) };
        // A cleanup leaves a checkpoint.
        let Some(version) = listing.checkpoints().map(|(version, _)| version).next_back() else {
            return Ok(TableFate::Gone);
        };
        Ok(match self.replay(&listing, version).await? {
            Some(table) if table.metadata.id == read.table_id => TableFate::CleanedUp(listing),
            Some(_) | None => TableFate::Gone,
        })
    }

    /// Checks that the transaction's entry counts. Its name may have been free only because a drop or a cleanup had
    /// deleted another entry.
    async fn confirm(&self, transaction: &Transaction, added: &[NewFile], version: u64) -> Result<u64> {
        let unknown = |what: &str| Error::unknown_outcome(format!("'{}' {what} during the commit", self.folder()), "");
        match self.fate(transaction).await.map_err(Error::after_write)? {
            TableFate::Intact => Ok(version),
            // An entry is deleted only if a later version has a checkpoint.
            TableFate::CleanedUp(listing) if listing.checkpoints().all(|(at, _)| at <= version) => Ok(version),
            TableFate::CleanedUp(_) => {
                let latest = self.replay_latest().await.map_err(Error::after_write)?;
                let ours: HashSet<&str> = added.iter().map(|file| file.path.as_str()).collect();
                let has_ours = latest.is_some_and(|table| table.files.iter().any(|file| ours.contains(&*file.path)));
                if has_ours { Ok(version) } else { Err(unknown("had its log cleaned up")) }
            }
            TableFate::Dropping if transaction.read.is_none() => Err(unknown("was dropped")),
            fate @ (TableFate::Dropping | TableFate::Gone) => {
                let entry = self.find_entry(version).await.map_err(Error::after_write)?;
                let is_left = entry.is_some_and(|entry| entry.actions.info.transaction_id() == Some(&transaction.id));
                self.retract(&transaction.id, version).await.map_err(Error::after_write)?;
                // A drop leaves no entry of its table, so one that is left came too late.
                match fate {
                    TableFate::Gone if is_left => Err(self.conflict("dropped the table", None)),
                    _ => Err(unknown("was dropped")),
                }
            }
        }
    }

    /// Deletes the entry of this version if it belongs to the transaction `id`.
    pub(crate) async fn retract(&self, id: &str, version: u64) -> Result<()> {
        match self.find_entry(version).await? {
            Some(entry) if entry.actions.info.transaction_id() == Some(id) => self.store.remove(&entry.file).await,
            _ => Ok(()),
        }
    }

    /// Writes the checkpoint of the last of a transaction's versions, if one of them is due for one.
    pub(crate) async fn checkpoint_if_due(&self, transaction: &Transaction, mut versions: RangeInclusive<u64>) {
        let version = *versions.end();
        if let Some(read) = &transaction.read
            && versions.any(|version| version.is_multiple_of(read.checkpoint_interval))
            && let Err(error) = self.write_checkpoint(version, &read.anchor).await
        {
            tracing::warn!(table = self.folder(), version, %error, "cannot write a checkpoint");
        }
    }

    /// It is no conflict, since an entry that is gone may have been that of another attempt.
    fn cleaned_up(&self, what: &str) -> Error {
        Error::invalid(
            format!("the log of '{}' was cleaned up after {what}, while this statement ran", self.folder()),
            "run the statement again; a longer delta.logRetentionDuration avoids this",
        )
    }

    pub(crate) fn conflict(&self, what: &str, winner: Option<&VersionEntry>) -> Error {
        let winner = winner.map(|entry| match entry.actions.info.operation() {
            Some(operation) => format!(" ({operation}, version {})", entry.version),
            None => format!(" (version {})", entry.version),
        });
        let winner = winner.unwrap_or_default();
        let found = format!("conflict with a concurrent write that {what}{winner}; this statement changed nothing");
        Error::conflict(self.folder(), found)
    }
}
