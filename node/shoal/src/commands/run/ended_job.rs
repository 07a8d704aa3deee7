//! Fetches the report and the logs of a job, from a mesh or from the peer in this process.

use shoal_gateway::view::{LogView, RunReport};
use shoal_gateway::{Client, ClientError};
use shoal_runtime::Peer;
use shoal_types::{JobId, ProgramLog};

/// A job that has ended, and the peer that ran it.
pub(super) enum EndedJob<'a> {
    Mesh(&'a Client, &'a str),
    Here(&'a Peer, JobId),
}

impl EndedJob<'_> {
    pub(super) async fn report(&self) -> Result<RunReport, ClientError> {
        match self {
            Self::Mesh(client, job) => client.run_report(job).await,
            Self::Here(peer, job) => Ok(peer.program_report(*job).await?.into()),
        }
    }

    /// The logs that can still be had.
    pub(super) async fn logs(&self) -> Vec<ProgramLog> {
        match self {
            Self::Mesh(client, job) => {
                let log = |view: LogView| ProgramLog { program: view.program, text: view.stderr };
                client.logs(job).await.unwrap_or_default().into_iter().map(log).collect()
            }
            Self::Here(peer, job) => peer.program_logs(*job).await.into_iter().flat_map(|(_, logs)| logs).collect(),
        }
    }
}
