//! Sends the plans of jobs to the peers that run their tasks.

use shoal_cluster::common::rpc::{send_error, send_with_length};
use shoal_ports::FlowWriter;
use shoal_types::{Error, FragmentId, JobId, PeerId, Result};

use crate::jobs::Jobs;
use crate::jobs::exchange::plan_cache;

impl Jobs {
    /// Sends a plan fragment of a job that this peer coordinates, or one that it has fetched itself.
    pub(crate) async fn serve_fragment(
        &self,
        to: PeerId,
        job: JobId,
        fragment: FragmentId,
        writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        let bytes = match self.fragment(job, fragment, to) {
            Some((_, Some(source))) => return plan_cache::refer(writer, source).await,
            Some((bytes, None)) => Some(bytes),
            None => self.exchange.fetched_fragments.once_fetched(fragment).await,
        };
        match bytes {
            Some(bytes) => send_with_length(writer, bytes).await,
            None => send_error(writer, Error::Cancelled).await,
        }
    }
}
