//! Reads what the tasks of a shipped program have printed.

use shoal_types::{JobId, PeerId};

use crate::Mesh;

/// Lines that a worker process has written to its standard output and standard error.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskLog {
    pub peer: PeerId,
    pub text: String,
}

impl Mesh {
    /// Returns what the tasks of a job have printed in worker processes so far, like `shoal job logs`.
    ///
    /// Each peer keeps the last 512 KiB of its last 64 jobs in memory. Unreachable peers are left out. Jobs of one
    /// program that run at the same time on a peer also get each other's lines.
    pub async fn logs(&self, job: JobId) -> Vec<TaskLog> {
        let peers = self.peer.program_logs(job).await.into_iter();
        peers.flat_map(|(peer, logs)| logs.into_iter().map(move |log| TaskLog { peer, text: log.text })).collect()
    }
}
