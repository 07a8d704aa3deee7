//! Sends plans and outputs to the peers that run the tasks of a job.

use shoal_cluster::common::rpc::{send_error, send_with_length};
use shoal_ports::FlowWriter;
use shoal_types::{Error, FragmentId, JobId, OutputId, PeerId, Result};

use crate::jobs::{Jobs, exchange, plan_cache};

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
            None => self.fetched_fragments.once_fetched(fragment).await,
        };
        match bytes {
            Some(bytes) => send_with_length(writer, bytes).await,
            None => send_error(writer, Error::Cancelled).await,
        }
    }

    /// Sends a peer one bucket of each of these outputs, as far as they are kept here.
    pub(crate) async fn serve_outputs(
        &self,
        to: PeerId,
        outputs: &[OutputId],
        bucket: u32,
        writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        let is_nearby = self.members.look(|members| members.machine(to)) == Some(self.config.info.machine);
        let frames = outputs.iter().map(|output| match is_nearby {
            true => self.ports.compute.output_nearby(*output, bucket),
            false => self.ports.compute.output(*output, bucket),
        });
        exchange::send(frames, writer).await
    }
}
