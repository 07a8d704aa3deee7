use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use shoal_types::Result;

use super::database::Table;
use super::journal::Journal;

/// Rows to be written, by table and key; `None` removes one.
pub(super) type Rows = BTreeMap<(Table, Vec<u8>), Option<Bytes>>;

/// Group commit: many callers share a sync.
///
/// While one commit is being synced, later callers gather in the next batch; one of them
/// commits it for all. A single caller never waits. A batch has at most as many callers as
/// there are blocking threads.
pub(super) struct GroupCommit {
    journal: Arc<Journal>,
    state: Mutex<CommitState>,
    committed: Condvar,
}

#[derive(Default)]
struct CommitState {
    gathering: Arc<Batch>,
    rows: Rows,
    committing: bool,
}

#[derive(Default)]
struct Batch {
    result: OnceLock<Result<()>>,
}

impl GroupCommit {
    pub(super) fn new(journal: Arc<Journal>) -> Self {
        Self { journal, state: Mutex::default(), committed: Condvar::new() }
    }

    /// Writes the rows, all or none. They are durable on `Ok`.
    pub(super) fn commit(&self, rows: Rows) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let mut state = self.state.lock();
        state.rows.extend(rows);
        let batch = state.gathering.clone();
        loop {
            if let Some(result) = batch.result.get() {
                return result.clone();
            }
            if !state.committing {
                break;
            }
            self.committed.wait(&mut state);
        }
        // No commit is running and our batch is not done: it is the gathering one.
        state.committing = true;
        state.gathering = Arc::default();
        let rows = std::mem::take(&mut state.rows);
        drop(state);
        let result = self.journal.write(rows);
        let mut state = self.state.lock();
        state.committing = false;
        let result = batch.result.get_or_init(|| result).clone();
        drop(state);
        self.committed.notify_all();
        result
    }
}
