//! Sends plans and outputs to the peers that run the tasks of a job.

use shoal_cluster::common::rpc::{send_error, send_with_length};
use shoal_ports::{FlowWriter, FrameStream};
use shoal_types::{Error, FragmentId, JobId, OutputId, PeerId, Result};

use crate::jobs::answer::AnswerEncoding;
use crate::jobs::exchange::plan_cache;
use crate::jobs::{Jobs, exchange};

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

    /// Sends a peer these buckets of these outputs, as far as they are kept here.
    pub(crate) async fn serve_outputs(
        &self,
        to: PeerId,
        parts: impl Iterator<Item = (OutputId, u32)>,
        writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        let is_nearby = self.members.look(|members| members.machine(to)) == Some(self.config.info.machine);
        exchange::send(parts.map(|(output, bucket)| self.output_frames(output, bucket, is_nearby)), writer).await
    }

    /// One bucket of an output that is kept here. The reader of an answer names its encoding, wherever it is.
    pub(crate) fn output_frames(&self, output: OutputId, bucket: u32, is_nearby: bool) -> Result<FrameStream> {
        let (bucket, is_uncompressed) = match AnswerEncoding::of_bucket(bucket) {
            Some(encoding) => (0, encoding == AnswerEncoding::Uncompressed),
            None => (bucket, is_nearby),
        };
        match self.ports.rust.as_ref().map(|rust| rust.output(output, bucket)) {
            Some(Ok(frames)) => Ok(frames),
            _ if is_uncompressed => self.ports.compute.output_nearby(output, bucket),
            _ => self.ports.compute.output(output, bucket),
        }
    }
}
