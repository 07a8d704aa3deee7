//! Commits a transaction exactly once, by a put-if-absent of the next log entry.
//!
//! `docs/design/delta.md` has the protocol.

use std::time::{SystemTime, UNIX_EPOCH};

use shoal_types::{Error, Result};

use crate::log::VersionEntry;
use crate::{DeltaLog, NewFile, Transaction};

impl DeltaLog {
    /// The version in which an earlier attempt committed the transaction, if one did.
    pub async fn find_commit(&self, transaction: &Transaction) -> Result<Option<u64>> {
        let mut version = transaction.first_version();
        while let Some(entry) = self.find_entry(version).await? {
            if entry.actions.info.transaction_id() == Some(&transaction.id) {
                return Ok(Some(version));
            }
            if transaction.conflict_with(self, &entry.actions).is_some() {
                break;
            }
            version += 1;
        }
        Ok(None)
    }

    /// Commits the transaction and returns its version. Attempts may repeat or overlap: the
    /// files of only one are added, and all return its version.
    ///
    /// # Errors
    /// [`Error::Conflict`] if another commit rules this one out; no attempt has committed it or
    /// ever will. After an error of the store, it may have been committed.
    pub async fn commit(&self, transaction: &Transaction, added: &[NewFile], metrics: &[(&str, u64)]) -> Result<u64> {
        if transaction.read.is_none() && transaction.metadata.is_none() {
            return Err(Error::bug("a table is created without columns"));
        }
        let mut version = transaction.first_version();
        let mut latest_ms = transaction.read.as_ref().map_or(0, |read| read.latest_ms);
        // Each round that fails is another writer's success, so the rounds need no limit.
        loop {
            if let Some(winner) = self.find_entry(version).await? {
                if winner.actions.info.transaction_id() == Some(&transaction.id) {
                    self.confirm(transaction, version).await?;
                    return Ok(version);
                }
                if let Some(what) = transaction.conflict_with(self, &winner.actions) {
                    return Err(self.conflict(what, Some(&winner)));
                }
                let files_ms = winner.actions.added.iter().filter_map(|file| file.modification_time);
                latest_ms = files_ms.fold(latest_ms.max(winner.timestamp_ms()), i64::max);
                version += 1;
                continue;
            }
            if !self.may_write(transaction).await? {
                match transaction.read {
                    Some(_) => return Err(self.conflict("dropped the table", None)),
                    // Another attempt may have been faster.
                    None if self.find_entry(0).await?.is_some() => continue,
                    None => return Err(self.conflict("created the table", None)),
                }
            }
            let entry = transaction.entry(added, metrics, now_ms().max(latest_ms.saturating_add(1)))?;
            if self.store.create(&self.entry_name(version), entry).await? {
                self.confirm(transaction, version).await?;
                self.checkpoint_if_due(transaction, version).await;
                return Ok(version);
            }
        }
    }

    /// Whether the table is still the one that was read, or for a creator still absent.
    async fn may_write(&self, transaction: &Transaction) -> Result<bool> {
        match &transaction.read {
            Some(read) => self.exists(&read.anchor).await,
            None => Ok(self.list().await?.latest_version().is_none()),
        }
    }

    /// Takes the transaction's entry back if its name was free only because a drop had deleted it.
    async fn confirm(&self, transaction: &Transaction, version: u64) -> Result<()> {
        let is_dropped = match &transaction.read {
            Some(read) => !self.exists(&read.anchor).await?,
            None => self.find_tombstone(&self.list().await?).await?.is_some(),
        };
        if !is_dropped {
            return Ok(());
        }
        self.retract(&transaction.id, version).await?;
        Err(self.conflict("dropped the table", None))
    }

    /// Deletes the entry of this version if it belongs to the transaction `id`.
    pub(crate) async fn retract(&self, id: &str, version: u64) -> Result<()> {
        match self.find_entry(version).await? {
            Some(entry) if entry.actions.info.transaction_id() == Some(id) => self.store.remove(&entry.file).await,
            _ => Ok(()),
        }
    }

    async fn checkpoint_if_due(&self, transaction: &Transaction, version: u64) {
        if let Some(read) = &transaction.read
            && version.is_multiple_of(read.checkpoint_interval)
            && let Err(error) = self.write_checkpoint(version, &read.anchor).await
        {
            tracing::warn!(table = self.folder(), version, %error, "cannot write a checkpoint");
        }
    }

    fn conflict(&self, what: &str, winner: Option<&VersionEntry>) -> Error {
        let winner = winner.map(|entry| match entry.actions.info.operation() {
            Some(operation) => format!(" ({operation}, version {})", entry.version),
            None => format!(" (version {})", entry.version),
        });
        let winner = winner.unwrap_or_default();
        let found = format!("conflict with a concurrent write that {what}{winner}; this statement changed nothing");
        Error::Conflict { name: self.folder().to_owned(), found }
    }
}

pub(crate) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64
}
