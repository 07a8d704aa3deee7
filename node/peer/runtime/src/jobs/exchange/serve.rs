//! Sends outputs to the peers that run the tasks of a job.

use shoal_ports::{FlowWriter, FrameStream};
use shoal_types::{OutputId, PeerId, Result};

use crate::jobs::answer::AnswerEncoding;
use crate::jobs::exchange;
use crate::jobs::exchange::Exchange;

impl Exchange {
    /// Sends a peer these buckets of these outputs, as far as they are kept here.
    pub(crate) async fn serve_outputs(
        &self,
        to: PeerId,
        parts: impl Iterator<Item = (OutputId, u32)>,
        writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        let is_nearby = self.node.members.look(|members| members.machine(to)) == Some(self.node.config.info.machine);
        exchange::send(parts.map(|(output, bucket)| self.output_frames(output, bucket, is_nearby)), writer).await
    }

    /// One bucket of an output that is kept here. The reader of an answer names its encoding, wherever it is.
    pub(crate) fn output_frames(&self, output: OutputId, bucket: u32, is_nearby: bool) -> Result<FrameStream> {
        let (bucket, is_uncompressed) = match AnswerEncoding::of_bucket(bucket) {
            Some(encoding) => (0, encoding == AnswerEncoding::Uncompressed),
            None => (bucket, is_nearby),
        };
        match self.node.ports.rust.as_ref().map(|rust| rust.output(output, bucket)) {
            Some(Ok(frames)) => Ok(frames),
            _ if is_uncompressed => self.node.ports.compute.output_nearby(output, bucket),
            _ => self.node.ports.compute.output(output, bucket),
        }
    }
}
