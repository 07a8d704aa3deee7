//! Searches the log for a transaction whose writer has not learned its outcome.

use futures::TryStreamExt;
use shoal_types::Result;

use crate::history::describe;
use crate::{DeltaLog, HistoryEntry};

/// How far the clocks of a table's writers may differ.
const CLOCK_SKEW_MS: i64 = 3_600_000;

/// What the log says of a transaction.
#[derive(Debug, PartialEq, Eq)]
pub enum TransactionStatus {
    Committed(HistoryEntry),
    NotCommitted,
    /// Entries among which it could be have been deleted.
    CleanedUp,
}

impl DeltaLog {
    /// Looks for the transaction `id`, which began at `since_ms`. It reads all entries since then, newest first.
    pub async fn transaction_status(&self, id: &str, since_ms: i64) -> Result<TransactionStatus> {
        let tail = self.list_tail().await?;
        let mut entries = self.read_backward(&tail);
        let mut is_complete = tail.latest_version().is_none();
        while let Some(entry) = entries.try_next().await? {
            if entry.actions.info.transaction_id() == Some(id) {
                return Ok(TransactionStatus::Committed(describe(entry)));
            }
            is_complete = entry.version == 0 || entry.timestamp_ms() < since_ms.saturating_sub(CLOCK_SKEW_MS);
            if is_complete {
                break;
            }
        }
        Ok(if is_complete { TransactionStatus::NotCommitted } else { TransactionStatus::CleanedUp })
    }
}
