//! Keeps a source equal to its table: copies what it lacks, follows the slot, and starts anew after a loss.

use std::convert::Infallible;

use shoal_ports::Offsets;
use shoal_types::{Error, Result};

use super::control::Control;
use super::handover::Handover;
use super::progress::{LogPlace, Loss, Progress, RowPlace, TableShape, hash};
use super::table::SourceTable;

pub(super) const OPEN_TRANSACTIONS: &str = "the snapshot waits for open transactions in the database; \
    find them with: SELECT pid, xact_start, query FROM pg_stat_activity WHERE backend_xid IS NOT NULL";

const LOCKED_TABLE: &str =
    "the database does not answer, or another session has locked the table; see pg_stat_activity";

pub(super) struct Replica {
    pub control: Control,
    pub handover: Handover,
}

/// Why a round has ended.
pub(super) enum Interruption {
    /// The table is not as the round has found it, or is to be copied again.
    Altered,
    Lost(Loss),
    Failed(Error),
}

impl From<Error> for Interruption {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Replica {
    pub(super) async fn run(self, from: Offsets) -> Result<Infallible> {
        self.control.check_wal_level().await?;
        let history = hash(self.control.identify_system().await?);
        let mut progress = Progress::decode(&from);
        loop {
            match self.round(history, &mut progress).await {
                Ok(()) | Err(Interruption::Altered) => {}
                Err(Interruption::Lost(loss)) => {
                    self.handover.give_up(loss, self.control.slot_state().await?.end_lsn).await;
                    progress = None;
                }
                Err(Interruption::Failed(error)) => return Err(error),
            }
        }
    }

    /// Makes one copy, or follows the slot for as long as the table keeps its shape.
    async fn round(&self, history: u64, progress: &mut Option<Progress>) -> Result<(), Interruption> {
        let (table, slot) = (self.describe().await?, self.control.slot_state().await?);
        self.handover.note_retained(&slot);
        let Some(progress) = progress else {
            self.handover.explaining(OPEN_TRANSACTIONS, self.control.ensure_slot()).await?;
            let snapshot = self.take_snapshot(&table).await?;
            let (log, shape) = (LogPlace { lsn: snapshot.lsn, changes: 0 }, TableShape::of(&table));
            let progress = progress.insert(Progress { history, log, copied: RowPlace::START, shape });
            return Ok(self.copy(&table, snapshot, progress, true).await?);
        };
        if progress.history != history || progress.log.lsn > slot.end_lsn {
            return Err(Interruption::Lost("the database was restored, or another server has taken its place"));
        }
        check_slot(slot.confirmed_lsn, progress)?;
        progress.adapt(&table).map_err(Interruption::Lost)?;
        if progress.copied == RowPlace::END {
            return self.follow(&table, progress, None).await;
        }
        let snapshot = self.take_snapshot(&table).await?;
        self.follow(&table, progress, Some(snapshot.lsn)).await?;
        Ok(self.copy(&table, snapshot, progress, false).await?)
    }

    pub(super) async fn check_unaltered(&self, table: &SourceTable) -> Result<(), Interruption> {
        self.handover.note_retained(&self.control.slot_state().await?);
        let is_same = TableShape::of(&self.describe().await?) == TableShape::of(table);
        if is_same { Ok(()) } else { Err(Interruption::Altered) }
    }

    async fn describe(&self) -> Result<SourceTable> {
        self.control.check_credential().await?;
        self.handover.explaining(LOCKED_TABLE, self.control.published_table()).await
    }
}

/// The server would silently begin behind a position that it no longer has.
pub(super) fn check_slot(confirmed_lsn: Option<u64>, progress: &Progress) -> Result<(), Interruption> {
    match confirmed_lsn {
        None => Err(Interruption::Lost("the replication slot was dropped or invalidated")),
        Some(lsn) if lsn > progress.log.lsn => {
            Err(Interruption::Lost("the replication slot was made anew, or another client has moved it"))
        }
        Some(_) => Ok(()),
    }
}
