//! Fetches outputs from other peers, with one flow from each.
//!
//! A consumer reads its producers in their order, wherever they ran. With few holders, all flows are open at once, and
//! each runs a little ahead of the reader. With many, some flows are open at a time, and each is read to its end into a
//! *spool*: memory of the exchange, and a file beyond that.
//!
//! Holders and relays limit their flows. So while a task waits for a flow, its open ones spool too: tasks that held
//! some flows and waited for more would block each other.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use futures::future::{Either, select};
use futures::stream::{self, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use shoal_ports::{FrameStream, TaskIo};
use shoal_types::{Error, InputPin, OutputId, PeerId, Result};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::AbortHandle;

use super::outputs::{MemoryShare, TaskOutputs};
use super::spill::{FrameSpan, SpillDir, SpillFile, SpillWriter};

/// A reader has at most this many flows open.
const FLOWS_AT_ONCE: usize = 8;

/// A flow asks for at most this many outputs, so that its request fits into a frame.
const FLOW_OUTPUTS_MAX: usize = 16_384;

/// The flows of a reader without a spool are ahead by at most this many bytes together: two frames each.
const AHEAD_BYTES: usize = 16 << 20;

/// Fetches outputs for one task.
#[derive(Clone)]
pub struct Fetcher {
    pub io: Arc<dyn TaskIo>,
    pub outputs: Arc<TaskOutputs>,
    pub spill_dir: Arc<SpillDir>,
    /// The threads that receive frames while the task computes.
    pub threads: Handle,
    pub fetched_bytes: Arc<AtomicU64>,
}

/// The order in which a consumer reads its producers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadOrder {
    OneByOne,
    Interleaved,
}

/// The outputs of one flow, each with the queue of its frames.
type Flow = Vec<(OutputId, UnboundedSender<FlowEvent>)>;

enum FlowEvent {
    Frame { frame: Bytes, _memory: MemoryShare, _credit: Option<OwnedSemaphorePermit> },
    Spilled(Arc<SpillFile>, FrameSpan),
    End,
    Failed(Error),
}

/// Where the frames of a flow wait for their reader.
struct FlowBuffer {
    /// The bytes by which the flow may still run ahead. Without, it is read to its end.
    credit: Option<Arc<Semaphore>>,
    spool: Arc<Mutex<Option<SpillWriter>>>,
    opening: OpeningFlows,
}

impl FlowBuffer {
    /// Waits until the flow may run ahead by a frame. `None` if the frame goes to the spool.
    async fn take_credit(&self, frame: &Bytes) -> Option<OwnedSemaphorePermit> {
        let credit = self.credit.clone()?.acquire_many_owned(frame.len().min(AHEAD_BYTES / FLOWS_AT_ONCE) as u32);
        let mut opening = self.opening.0.subscribe();
        match select(pin!(credit), pin!(opening.wait_for(|flows| *flows > 0))).await {
            Either::Left((credit, _)) => credit.ok(),
            Either::Right(_) => None,
        }
    }
}

/// Counts the flows that a task has asked for, and that are not open yet.
#[derive(Clone, Default)]
pub(super) struct OpeningFlows(watch::Sender<usize>);

/// One of them, until it is dropped.
struct OpeningFlow<'a>(&'a watch::Sender<usize>);

impl OpeningFlows {
    fn begin(&self) -> OpeningFlow<'_> {
        self.0.send_modify(|flows| *flows += 1);
        OpeningFlow(&self.0)
    }
}

impl Drop for OpeningFlow<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|flows| *flows -= 1);
    }
}

/// Ends all flows once nobody reads them.
struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Fetcher {
    /// Starts to fetch a bucket of each output, and returns their frames; `None` for those that are here.
    pub(super) fn start(
        &self,
        pins: &[InputPin],
        bucket: u32,
        order: ReadOrder,
        opening: &OpeningFlows,
    ) -> Vec<Option<FrameStream>> {
        let mut holders: BTreeMap<PeerId, Flow> = BTreeMap::new();
        let enqueue = |pin: &InputPin| {
            (!self.io.is_local(pin)).then(|| {
                let (sender, queue) = mpsc::unbounded();
                holders.entry(pin.holder).or_default().push((pin.output, sender));
                queue
            })
        };
        let queues: Vec<_> = pins.iter().map(enqueue).collect();
        let mut flows: Vec<(PeerId, Flow)> = Vec::new();
        for (holder, mut outputs) in holders {
            while outputs.len() > FLOW_OUTPUTS_MAX {
                flows.push((holder, outputs.drain(..FLOW_OUTPUTS_MAX).collect()));
            }
            flows.push((holder, outputs));
        }
        let count = flows.len();
        if count == 0 {
            return queues.into_iter().map(|_| None).collect();
        }
        // The consumers of a stage begin with different holders.
        flows.rotate_left(bucket as usize % count);
        // A flow that waits for the reader must not keep back a frame that the reader waits for.
        let may_wait = count <= FLOWS_AT_ONCE && order == ReadOrder::OneByOne;
        let (spool, opening) = (Arc::default(), opening.clone());
        let buffer = move || FlowBuffer {
            credit: may_wait.then(|| Arc::new(Semaphore::new(AHEAD_BYTES / count))),
            spool: Arc::clone(&spool),
            opening: opening.clone(),
        };
        let this = self.clone();
        let receive = move |(holder, flow)| this.clone().receive(holder, flow, bucket, buffer());
        let receiving = self.threads.spawn(stream::iter(flows).for_each_concurrent(FLOWS_AT_ONCE, receive));
        let receiving = Arc::new(AbortOnDrop(receiving.abort_handle()));
        queues.into_iter().map(|queue| Some(frames_of(queue?, Arc::clone(&receiving)))).collect()
    }

    /// Passes the frames of a flow to the queues of its outputs. An empty frame ends each output.
    async fn receive(self, holder: PeerId, flow: Flow, bucket: u32, buffer: FlowBuffer) {
        let (outputs, queues): (Vec<_>, Vec<_>) = flow.into_iter().unzip();
        let opened = {
            let _opening = buffer.opening.begin();
            self.io.fetch_several(holder, outputs, bucket).await
        };
        let frames = stream::iter([opened]).try_flatten();
        let (mut frames, mut at) = (frames.chain(stream::iter([Ok(Bytes::new())])), 0);
        // A queue fails only if its reader has left.
        while let Some(queue) = queues.get(at)
            && let Some(frame) = frames.next().await
        {
            let arrival = match frame {
                Ok(frame) if frame.is_empty() => Ok(FlowEvent::End),
                Ok(frame) => self.keep(frame, &buffer).await,
                Err(error) => Err(error),
            };
            match arrival {
                Ok(arrival) => {
                    at += usize::from(matches!(arrival, FlowEvent::End));
                    let _ = queue.unbounded_send(arrival);
                }
                Err(error) => {
                    queues[at..].iter().for_each(|queue| _ = queue.unbounded_send(FlowEvent::Failed(error.clone())));
                    return;
                }
            }
        }
    }

    async fn keep(&self, frame: Bytes, buffer: &FlowBuffer) -> Result<FlowEvent> {
        self.fetched_bytes.fetch_add(frame.len() as u64, Ordering::Relaxed);
        let memory = self.outputs.memory();
        let credit = buffer.take_credit(&frame).await;
        if credit.is_none() && memory.is_over() {
            let mut spool = buffer.spool.lock();
            let writer = self.spill_dir.writer_in(&mut spool)?;
            return Ok(FlowEvent::Spilled(writer.file(), writer.append(&frame)?));
        }
        Ok(FlowEvent::Frame { _memory: memory.add(frame.len() as u64), frame, _credit: credit })
    }
}

fn frames_of(queue: UnboundedReceiver<FlowEvent>, receiving: Arc<AbortOnDrop>) -> FrameStream {
    let frames = stream::try_unfold((queue, receiving), |(mut queue, receiving)| async move {
        let frame = match queue.next().await {
            Some(FlowEvent::Frame { frame, .. }) => frame,
            Some(FlowEvent::Spilled(file, span)) => file.read(span)?,
            Some(FlowEvent::End) => return Ok(None),
            Some(FlowEvent::Failed(error)) => return Err(error),
            None => return Err(Error::BadFrame { what: "an exchange ended before its last output".into() }),
        };
        Ok(Some((frame, (queue, receiving))))
    });
    frames.boxed()
}
