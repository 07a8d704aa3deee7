//! Files in other stores as tables and as output: see `docs/design/remote.md`.

mod output;
mod read;
mod resolve;
mod table_store;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::Mutex;
use shoal_ports::RemoteStores;
use shoal_types::{ProgramReport, RemoteStats, Result};

pub(crate) use self::output::StagedFile;
use crate::jobs::tables::output::JobFiles;

/// Reaches remote files for one task or one planner, and counts its requests.
#[derive(Clone)]
pub(crate) struct RemoteFiles {
    job_files: Arc<JobFiles>,
    traffic: Arc<Mutex<RemoteStats>>,
}

impl RemoteFiles {
    pub(crate) fn new(job_files: &Arc<JobFiles>) -> Self {
        Self { job_files: job_files.clone(), traffic: Arc::default() }
    }

    /// The traffic so far, as counters of the group `remote`. Empty if there was none.
    pub(crate) fn report(&self) -> ProgramReport {
        let RemoteStats { requests, read_bytes, written_bytes } = *self.traffic.lock();
        let mut report = ProgramReport::default();
        for (name, amount) in [("requests", requests), ("read_bytes", read_bytes), ("written_bytes", written_bytes)] {
            if amount > 0 {
                report.count("remote", name, i64::try_from(amount).unwrap_or(i64::MAX));
            }
        }
        report
    }

    /// Counts one request, and returns the port to send it through.
    fn request(&self, url: &str) -> Result<Arc<dyn RemoteStores>> {
        let stores = self.job_files.remote_blocks.remote_stores(url)?;
        self.count(RemoteStats { requests: 1, ..RemoteStats::default() });
        Ok(stores)
    }

    fn count(&self, more: RemoteStats) {
        let traffic = &mut *self.traffic.lock();
        traffic.requests = traffic.requests.saturating_add(more.requests);
        traffic.read_bytes = traffic.read_bytes.saturating_add(more.read_bytes);
        traffic.written_bytes = traffic.written_bytes.saturating_add(more.written_bytes);
    }
}
