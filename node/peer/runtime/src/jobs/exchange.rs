//! Outputs between peers: one bucket of several outputs in one flow.
//!
//! ```text
//! Ok(()) | frames of the first | empty frame | frames of the second | … | end
//! ```

pub(crate) mod batches;
pub(crate) mod plan_cache;
pub(crate) mod prefetch;
mod serve;
pub(crate) mod shared_pins;
mod values;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_cluster::common::node::Node;
use shoal_cluster::common::rpc::{first_frame, send_error};
use shoal_messages::FlowHeader;
use shoal_ports::{Flow, FlowReader, FlowWriter, FrameStream};
use shoal_types::{Error, InputPin, OutputId, PeerId, Result, wire};

use self::plan_cache::PlanCache;
use self::prefetch::Prefetched;

/// Fetches plans and outputs from other peers, and serves the outputs that are kept here.
pub(crate) struct Exchange {
    pub(super) node: Arc<Node>,
    pub(super) fetched_fragments: PlanCache,
    pub(super) prefetched: Prefetched,
}

impl Exchange {
    /// One bucket of an output, from its holder.
    pub(crate) async fn fetch_output(&self, pin: InputPin, bucket: u32) -> Result<FrameStream> {
        if pin.holder == self.node.me {
            return self.output_frames(pin.output, bucket, false);
        }
        self.fetch_outputs(pin.holder, vec![pin.output], bucket).await
    }

    /// One bucket of each of these outputs of another peer. Any error of the holder
    /// becomes `OutputLost`: the task that made that output runs again.
    pub(crate) async fn fetch_outputs(
        &self,
        holder: PeerId,
        outputs: Vec<OutputId>,
        bucket: u32,
    ) -> Result<FrameStream> {
        let header = FlowHeader::OutputsGet { outputs: outputs.clone(), bucket }.encode()?;
        self.fetch_by(holder, header, outputs).await
    }

    /// The same for other buckets of each output.
    pub(super) async fn fetch_parts(&self, holder: PeerId, parts: Vec<(OutputId, u32)>) -> Result<FrameStream> {
        let outputs = parts.iter().map(|(output, _)| *output).collect();
        self.fetch_by(holder, FlowHeader::OutputParts { parts }.encode()?, outputs).await
    }

    async fn fetch_by(&self, holder: PeerId, header: Bytes, outputs: Vec<OutputId>) -> Result<FrameStream> {
        let Some(&first) = outputs.first() else { return Ok(stream::empty().boxed()) };
        let opened = async {
            loop {
                match self.open_outputs(holder, header.clone()).await {
                    Err(Error::Busy { retry_after_ms, .. }) => {
                        self.node.ports.clock.sleep(Duration::from_millis(retry_after_ms.clamp(10, 2_000))).await;
                    }
                    result => return result,
                }
            }
        };
        let reader = self.node.timeout("fetching an output", self.node.config.timing.chunk, opened).await;
        let reader = reader.map_err(|error| lost(first, holder, &error))?;
        Ok(receive(reader, holder, first, outputs.into_iter().skip(1)))
    }

    pub(super) async fn open_outputs(&self, holder: PeerId, header: Bytes) -> Result<Box<dyn FlowReader>> {
        let Flow { writer, mut reader } = self.node.ports.transport.open(holder, header).await?;
        writer.finish().await?;
        first_frame::<()>(&mut reader, holder).await?;
        Ok(reader)
    }
}

/// Sends outputs up to the first one that is not there.
pub(super) async fn send(
    outputs: impl Iterator<Item = Result<FrameStream>>,
    mut writer: Box<dyn FlowWriter>,
) -> Result<()> {
    for (at, frames) in outputs.enumerate() {
        let mut frames = match frames {
            Ok(frames) => frames,
            Err(error) if at == 0 => return send_error(writer, error).await,
            Err(_) => break,
        };
        writer.send(if at == 0 { wire::named::encode(&Ok::<(), Error>(()))? } else { Bytes::new() }).await?;
        while let Some(frame) = frames.next().await {
            // An error here resets the flow, and the reader tries elsewhere.
            writer.send(frame?).await?;
        }
    }
    writer.finish().await
}

/// The frames after the first. An error names the output that did not come whole.
pub(super) fn receive(
    reader: Box<dyn FlowReader>,
    holder: PeerId,
    first: OutputId,
    others: impl Iterator<Item = OutputId> + Send + 'static,
) -> FrameStream {
    let frames = stream::try_unfold((reader, first, others), move |(mut reader, mut output, mut others)| async move {
        let bad = |what: &str| Error::BadFrame { what: what.into() };
        let Some(frame) = reader.next().await.map_err(|error| lost(output, holder, &error))? else {
            return others.next().map_or(Ok(None), |missing| Err(lost(missing, holder, &bad("it was left out"))));
        };
        if frame.is_empty() {
            output = others.next().ok_or_else(|| lost(output, holder, &bad("more outputs than were asked for")))?;
        }
        Ok(Some((frame, (reader, output, others))))
    });
    frames.boxed()
}

fn lost(output: OutputId, holder: PeerId, error: &Error) -> Error {
    tracing::info!(%error, %output, holder = %holder.short(), "a task output could not be fetched");
    Error::OutputLost { output, holder }
}

#[cfg(test)]
mod tests {
    use futures::channel::mpsc;
    use futures::executor::block_on;
    use futures::future::{BoxFuture, FutureExt};
    use shoal_types::{JobId, StageId, TaskId};

    use super::*;

    const HOLDER: PeerId = PeerId::from_bytes([1; 32]);

    /// A flow in memory. `None` is its end; without that it was reset.
    struct Writer(mpsc::UnboundedSender<Option<Bytes>>);
    struct Reader(mpsc::UnboundedReceiver<Option<Bytes>>);

    impl FlowWriter for Writer {
        fn send(&mut self, frame: Bytes) -> BoxFuture<'_, Result<()>> {
            async { self.0.unbounded_send(Some(frame)).map_err(|_| Error::Cancelled) }.boxed()
        }

        fn finish(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
            async move { self.0.unbounded_send(None).map_err(|_| Error::Cancelled) }.boxed()
        }
    }

    impl FlowReader for Reader {
        fn next(&mut self) -> BoxFuture<'_, Result<Option<Bytes>>> {
            async { self.0.next().await.ok_or(Error::Cancelled) }.boxed()
        }
    }

    fn output(partition: u32) -> OutputId {
        OutputId { task: TaskId { job: JobId::from_bytes([2; 10]), stage: StageId(0), partition }, attempt: 0 }
    }

    /// What arrives of outputs with a frame for each letter. `!` cannot be read, `None` is not kept.
    fn arriving(outputs: &[Option<&'static str>]) -> Vec<Result<Bytes>> {
        let frame = |letter: &'static [u8]| if letter == b"!" { Err(Error::Cancelled) } else { Ok(letter.into()) };
        let frames = |letters: &'static str| stream::iter(letters.as_bytes().chunks(1).map(frame)).boxed();
        let (writer, reader) = mpsc::unbounded();
        let kept = outputs.iter().map(|letters| letters.map(frames).ok_or(Error::Cancelled));
        let _ = block_on(send(kept, Box::new(Writer(writer))));
        let mut reader: Box<dyn FlowReader> = Box::new(Reader(reader));
        block_on(first_frame::<()>(&mut reader, HOLDER)).unwrap();
        block_on(receive(reader, HOLDER, output(0), (1..outputs.len() as u32).map(output)).collect())
    }

    #[test]
    fn outputs_arrive_with_an_empty_frame_between_two() {
        let expected = ["a", "b", "", "c", "", "d"].map(|frame| Ok(Bytes::from(frame)));
        assert_eq!(arriving(&[Some("ab"), Some("c"), Some("d")]), expected);
    }

    #[test]
    fn the_output_that_is_missing_or_broken_off_is_the_one_that_is_lost() {
        for (outputs, partition) in [
            ([Some("a"), None, Some("c")], 1),
            ([Some("a"), Some("b"), None], 2),
            ([Some("a!"), Some("b"), Some("c")], 0),
            ([Some("a"), Some("b"), Some("c!")], 2),
        ] {
            let lost = Error::OutputLost { output: output(partition), holder: HOLDER };
            assert_eq!(arriving(&outputs).pop(), Some(Err(lost)), "{outputs:?}");
        }
    }
}
