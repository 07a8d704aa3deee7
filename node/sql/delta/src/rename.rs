//! Moves a table with its history to another folder: freezes it by a tombstone, copies its files behind a claim, and
//! deletes the old ones.
//!
//! `docs/design/changing-tables.md` has the protocol.

mod copies;
mod marker;

use std::time::Duration;

use serde_json::json;
use shoal_types::{Error, Result, is_remote_url};

use self::marker::{RenameMarker, RenameStage};
use crate::commit::now_ms;
use crate::log::{LogAnchor, VersionEntry};
use crate::protocol::RENAMED;
use crate::transaction::json_lines;
use crate::{DeltaLog, DropEnd, Isolation, PreparedCommit, Snapshot, Transaction};

/// How long others leave a rename to the statement that began it.
const GRACE_MS: u64 = if cfg!(test) { 0 } else { 3_000 };

/// How often they look meanwhile whether it has ended.
const POLL_MS: u64 = 50;

/// How often a rename begins. Others call one off whose statement has stalled before its claim.
const ATTEMPTS_MAX: u32 = 4;

/// The operation of a rename in a table's history.
pub(crate) const RENAME_OPERATION: &str = "RENAME TABLE";

/// A rename that has frozen its table.
struct Rename {
    from: DeltaLog,
    to: DeltaLog,
    marker: RenameMarker,
}

impl DeltaLog {
    /// Moves the table that `snapshot` is a version of, with all that was committed since, into a folder of the same
    /// store. Returns the version that records it. That version also commits `changes`, so both happen or neither.
    ///
    /// # Errors
    /// After an [unknown outcome](Error::unknown_outcome) or an error that is retried, [`DeltaLog::finish_drop`] of
    /// either folder ends the rename. After any other the table has its old name.
    pub async fn rename(
        &self,
        snapshot: &Snapshot,
        to: &Self,
        id: &str,
        changes: Option<&PreparedCommit>,
    ) -> Result<u64> {
        let mut attempts = 0;
        while to.list().await?.latest_version().is_none() {
            attempts += 1;
            let marker = self.freeze(snapshot, to, id, changes).await?;
            let rename = Rename { from: self.clone(), to: to.clone(), marker };
            match rename.run().await.map_err(Error::after_write)? {
                Some(Error::Conflict { .. }) if attempts < ATTEMPTS_MAX => {}
                Some(obstacle) => return Err(obstacle),
                None => return Ok(rename.marker.version),
            }
        }
        Err(conflict(to, "took the name"))
    }

    /// Commits the first tombstone.
    async fn freeze(
        &self,
        snapshot: &Snapshot,
        to: &Self,
        id: &str,
        changes: Option<&PreparedCommit>,
    ) -> Result<RenameMarker> {
        let mut transaction = Transaction::new(id.to_owned(), RENAME_OPERATION, Some(snapshot), Isolation::Replaces);
        transaction.parameters.extend([("from", self), ("to", to)].map(|(key, log)| (key.into(), log.folder().into())));
        let (mut version, mut latest_ms) = (transaction.first_version(), snapshot.timestamp_ms);
        let metrics = Vec::from_iter(changes.iter().flat_map(|it| &it.metrics).map(|(key, count)| (&**key, *count)));
        let changes = changes.map(|it| &it.transaction);
        loop {
            match self.find_settled_entry(version).await? {
                Some(winner) if !winner.actions.drops_table() => {
                    if let Some(what) = changes.and_then(|it| it.conflict_with(self, &winner.actions, &|_| true)) {
                        return Err(self.conflict(what, Some(&winner)));
                    }
                    (version, latest_ms) = (version + 1, winner.timestamp_ms())
                }
                Some(winner) => match RenameMarker::of(&winner).filter(|marker| marker.id() == id) {
                    // The snapshot may be older than an attempt that was called off.
                    Some(marker) => match self.find_entry(version + 2).await? {
                        Some(thaw) => (version, latest_ms) = (version + 3, thaw.timestamp_ms()),
                        None => return Ok(marker),
                    },
                    None => break,
                },
                None if !self.exists(&snapshot.anchor).await? => break,
                None => {
                    let timestamp_ms = now_ms().max(latest_ms.saturating_add(1));
                    let info = transaction.commit_info(&metrics, timestamp_ms);
                    let mut marker = RenameMarker::new(&info, version, self.folder(), to.folder());
                    if let Some(changes) = changes {
                        // The first line is its `commitInfo`.
                        let entry = changes.entry(&[], &[], timestamp_ms)?;
                        marker.changes = String::from_utf8_lossy(&entry).split_inclusive('\n').skip(1).collect();
                    }
                    let put = async {
                        let is_put =
                            self.create_tombstone(RENAMED, version, marker.tombstone(RenameStage::Frozen)).await?;
                        // The version may have been free only because the table has gone.
                        if is_put && !self.exists(&snapshot.anchor).await? {
                            return self.retract(id, version).await.map(|()| false);
                        }
                        Ok(is_put)
                    };
                    if put.await.map_err(Error::after_write)? {
                        return Ok(marker);
                    }
                }
            }
        }
        Err(conflict(self, "dropped or renamed the table, or cleaned up its log"))
    }

    /// Waits for the rename that has left the last entry of this log, and ends it if its own statement does not.
    pub(crate) async fn finish_rename(&self, tombstone: &VersionEntry) -> Result<DropEnd> {
        let Some(marker) = RenameMarker::of(tombstone).filter(|_| !is_remote_url(self.folder())) else {
            return Err(self.damaged("it ends with a rename that cannot be finished here"));
        };
        let [from, to] = marker.folders(self.folder()).map(|folder| Self::new(self.store.clone(), &folder));
        let age_ms = u64::try_from(now_ms().saturating_sub(tombstone.timestamp_ms())).unwrap_or(0);
        let (rename, mut polls) = (Rename { from, to, marker }, GRACE_MS.saturating_sub(age_ms) / POLL_MS);
        while rename.last_tombstone(self).await?.is_some() {
            if polls == 0 {
                rename.finish().await?;
                break;
            }
            polls -= 1;
            tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
        }
        Ok(if self.replay_latest().await?.is_some() { DropEnd::Undropped } else { DropEnd::Dropped })
    }
}

impl Rename {
    /// Claims the new name and takes all further steps. Returns why the rename was called off, if it was.
    ///
    /// Nobody else puts the claim. So a tombstone alone, which any writer of the old folder can forge, moves nothing.
    async fn run(&self) -> Result<Option<Error>> {
        let claim = self.marker.tombstone(RenameStage::Claim);
        let obstacle = obstacle_of(self.to.create_tombstone(RENAMED, self.next_version(), claim).await.map(drop))?;
        let obstacle = obstacle.or(self.finish().await?);
        let decision = self.own_entry(&self.from, self.next_version()).await?;
        if decision.and_then(|it| RenameMarker::of(&it)).is_some_and(|it| it.stage == RenameStage::CalledOff) {
            return Ok(obstacle.or_else(|| Some(conflict(&self.from, "called the rename off"))));
        }
        match self.own_entry(&self.to, self.marker.version).await? {
            Some(_) => Ok(None),
            None => Err(Error::unknown_outcome(format!("'{}' was dropped during the rename", self.to.folder()), "")),
        }
    }

    /// Takes the steps that are left. Several peers may do so at once.
    async fn finish(&self) -> Result<Option<Error>> {
        let mut obstacle = None;
        while let Some((tombstone, stage)) = self.last_tombstone(&self.from).await? {
            let step = async {
                match stage {
                    RenameStage::Frozen => {
                        obstacle = obstacle_of(self.copy(&tombstone).await)?;
                        let next = if obstacle.is_some() { RenameStage::CalledOff } else { RenameStage::Moved };
                        self.decide(&tombstone, next).await
                    }
                    RenameStage::Moved => {
                        self.release_claim().await?;
                        self.from.delete_remains(&tombstone, self.remains(&tombstone).await?).await.map(drop)
                    }
                    RenameStage::CalledOff => {
                        self.delete_copies(&tombstone).await?;
                        self.release_claim().await?;
                        self.thaw(&tombstone).await
                    }
                    RenameStage::Claim => Err(self.from.damaged("it is renamed to itself")),
                }
            };
            // A step also fails if another peer is ahead.
            if let Err(error) = step.await
                && self.from.is_last(&tombstone).await?
            {
                return Err(error);
            }
        }
        // A claim that is left came too late.
        self.release_claim().await.map(|()| obstacle)
    }

    /// Puts the second tombstone. Of all peers, the first to do so decides how the rename ends.
    async fn decide(&self, frozen: &VersionEntry, stage: RenameStage) -> Result<()> {
        if self.from.is_last(frozen).await?
            && self.from.create_tombstone(RENAMED, self.next_version(), self.marker.tombstone(stage)).await?
            && !self.from.exists(&LogAnchor::of(&frozen.file)).await?
        {
            self.from.retract(self.marker.id(), self.next_version()).await?;
        }
        Ok(())
    }

    /// Commits the table's protocol again, under its old name.
    async fn thaw(&self, tombstone: &VersionEntry) -> Result<()> {
        let protocol = json!({ "protocol": self.frozen_table().await?.protocol.to_action() });
        let entry = json_lines([self.marker.called_off(), protocol]);
        if self.from.is_last(tombstone).await? {
            self.from.store.create(&self.from.entry_name(tombstone.version + 1), entry).await?;
        }
        Ok(())
    }

    async fn frozen_table(&self) -> Result<Snapshot> {
        let table = self.from.replay(&self.from.list().await?, self.marker.version - 1).await?;
        table.ok_or_else(|| self.from.damaged("a dropped table was renamed"))
    }

    async fn release_claim(&self) -> Result<()> {
        self.to.retract(self.marker.id(), self.next_version()).await
    }

    /// The version of the claim in the new log, and of the decision in the old one.
    fn next_version(&self) -> u64 {
        self.marker.version + 1
    }

    /// The tombstone of this rename that ends one of the two logs.
    async fn last_tombstone(&self, log: &DeltaLog) -> Result<Option<(VersionEntry, RenameStage)>> {
        // In the order in which they are put and deleted, so that a rename under way is not missed.
        for version in [self.marker.version, self.next_version()] {
            if let Some(entry) = self.own_entry(log, version).await?
                && let Some(marker) = RenameMarker::of(&entry).filter(|it| it.version == self.marker.version)
                && log.is_last(&entry).await?
            {
                return Ok(Some((entry, marker.stage)));
            }
        }
        Ok(None)
    }

    async fn own_entry(&self, log: &DeltaLog, version: u64) -> Result<Option<VersionEntry>> {
        Ok(log.find_entry(version).await?.filter(|it| it.actions.info.transaction_id() == Some(self.marker.id())))
    }
}

/// Tells the errors that no peer would get past from those after which another may go on.
fn obstacle_of(step: Result<()>) -> Result<Option<Error>> {
    match step {
        Err(
            error @ (Error::Invalid { .. } | Error::BadData { .. } | Error::Conflict { .. } | Error::NotFound { .. }),
        ) if !error.is_in_doubt() => Ok(Some(error)),
        step => step.map(|()| None),
    }
}

fn conflict(log: &DeltaLog, what: &str) -> Error {
    let found = format!("conflict with a concurrent write that {what}; this statement changed nothing");
    Error::conflict(log.folder(), found)
}
