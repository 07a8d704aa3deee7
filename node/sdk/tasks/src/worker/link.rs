//! Multiplexes channels over one socket, with credit-based flow control for each channel.
//!
//! One thread reads the socket and another writes it, so copying a chunk never delays an executor. The reader never
//! waits for a consumer, so a slow channel does not block the others.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::{Arc, mpsc};
use std::task::{Poll, Waker};

use bytes::Bytes;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_ports::ByteStream;
use shoal_types::{Error, Result, wire};

use super::frame::{Frame, Kind, PAYLOAD_BYTES_MAX};

/// A sender waits while so many of its bytes are unconsumed.
const WINDOW_BYTES: u64 = 2 << 20;

/// The most open channels. Each temporary chunk that a running task has written keeps one open.
const CHANNELS_MAX: usize = 1 << 18;

/// Smaller frames share a system call.
const BUFFER_BYTES: usize = 64 << 10;

/// An end of a link. It determines the parity of the channels that this end opens.
#[derive(Debug, Clone, Copy)]
pub enum Side {
    Peer,
    Worker,
}

/// One end of the connection between a peer and a worker.
#[derive(Clone)]
pub struct Link(Arc<Mutex<LinkState>>);

/// The channels that the other end opens. The stream ends with the link.
pub type Incoming = UnboundedReceiver<Channel>;

/// An ordered exchange of messages in both directions. Dropping it closes it.
///
/// Once the other end has closed or cancelled it, its methods fail with [`Error::Cancelled`]. Messages that have
/// arrived by then can still be read.
pub struct Channel {
    link: Link,
    id: u64,
}

struct LinkState {
    /// The queue of the writing thread, which the windows bound. It is `None` once the link is closed.
    outgoing: Option<mpsc::Sender<Frame>>,
    channels: BTreeMap<u64, ChannelState>,
    last_id: u64,
}

#[derive(Default)]
struct ChannelState {
    arrived: VecDeque<Frame>,
    /// The bytes that were sent, received and consumed, and for which no credit was given yet.
    sent_bytes: u64,
    received_bytes: u64,
    consumed_bytes: u64,
    is_cancelled: bool,
    is_closed: bool,
    waiters: Vec<Waker>,
}

impl Link {
    /// Starts the two threads. They end when the socket is shut down or delivers an invalid frame.
    pub fn start(
        side: Side,
        input: impl Read + Send + 'static,
        output: impl Write + Send + 'static,
    ) -> io::Result<(Self, Incoming)> {
        let (link, frames) = Self::new(side);
        let (accepted, incoming) = unbounded();
        let reader = link.clone();
        // The reader notices a broken socket too, after it has delivered what is left.
        std::thread::Builder::new().name("shoal-link-out".into()).spawn(move || write_frames(&frames, output))?;
        std::thread::Builder::new().name("shoal-link-in".into()).spawn(move || reader.read_frames(input, &accepted))?;
        Ok((link, incoming))
    }

    pub fn open(&self) -> Channel {
        let mut state = self.0.lock();
        state.last_id += 2;
        let id = state.last_id;
        let is_closed = state.outgoing.is_none();
        state.channels.insert(id, ChannelState { is_closed, is_cancelled: is_closed, ..ChannelState::default() });
        drop(state);
        let channel = Channel { link: self.clone(), id };
        channel.signal(Kind::Open, Bytes::new());
        channel
    }

    /// Closes all channels, and sends nothing more.
    pub fn close(&self) {
        let mut state = self.0.lock();
        state.outgoing = None;
        let mut waiters = Vec::new();
        for channel in state.channels.values_mut() {
            channel.close();
            waiters.append(&mut channel.waiters);
        }
        drop(state);
        waiters.into_iter().for_each(Waker::wake);
    }

    pub fn is_closed(&self) -> bool {
        self.0.lock().outgoing.is_none()
    }

    fn new(side: Side) -> (Self, mpsc::Receiver<Frame>) {
        let (outgoing, frames) = mpsc::channel();
        let state = LinkState { outgoing: Some(outgoing), channels: BTreeMap::new(), last_id: side as u64 };
        (Self(Arc::new(Mutex::new(state))), frames)
    }

    fn read_frames(&self, input: impl Read, accepted: &UnboundedSender<Channel>) {
        let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
        while Frame::read(&mut input).ok().and_then(|frame| self.deliver(frame, accepted)).is_some() {}
        self.close();
    }

    /// Returns `None` if the frame violates the protocol.
    fn deliver(&self, frame: Frame, accepted: &UnboundedSender<Channel>) -> Option<()> {
        let id = frame.channel;
        let mut state = self.0.lock();
        if let Some(channel) = state.channels.get_mut(&id) {
            channel.receive(frame)?;
            let waiters = std::mem::take(&mut channel.waiters);
            drop(state);
            waiters.into_iter().for_each(Waker::wake);
        } else if frame.kind == Kind::Open {
            if id % 2 == state.last_id % 2 || state.channels.len() >= CHANNELS_MAX {
                return None;
            }
            state.channels.insert(id, ChannelState::default());
            drop(state);
            // Without a receiver the channel is dropped, which closes it.
            drop(accepted.unbounded_send(Channel { link: self.clone(), id }));
        }
        Some(())
    }

    fn post(&self, frame: Frame) {
        if let Some(outgoing) = &self.0.lock().outgoing {
            drop(outgoing.send(frame));
        }
    }
}

fn write_frames(frames: &mpsc::Receiver<Frame>, output: impl Write) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(BUFFER_BYTES, output);
    for first in frames {
        std::iter::once(first).chain(frames.try_iter()).try_for_each(|frame| frame.write(&mut output))?;
        output.flush()?;
    }
    Ok(())
}

impl ChannelState {
    fn receive(&mut self, frame: Frame) -> Option<()> {
        match frame.kind {
            Kind::Open => return None,
            Kind::Part | Kind::Message | Kind::End | Kind::Failure => {
                if self.received_bytes >= WINDOW_BYTES {
                    return None;
                }
                self.received_bytes += frame.cost();
                self.arrived.push_back(frame);
            }
            Kind::Credit => {
                let credit = u64::from_le_bytes(frame.payload[..].try_into().ok()?);
                self.sent_bytes = self.sent_bytes.checked_sub(credit)?;
            }
            Kind::Cancel => self.is_cancelled = true,
            Kind::Close => self.close(),
        }
        Some(())
    }

    fn close(&mut self) {
        self.is_cancelled = true;
        self.is_closed = true;
    }

    /// Takes the next frame, and the credit that is due with it.
    fn consume(&mut self) -> Option<(Frame, u64)> {
        let frame = self.arrived.pop_front()?;
        self.consumed_bytes += frame.cost();
        let credit = if self.consumed_bytes >= WINDOW_BYTES / 2 { std::mem::take(&mut self.consumed_bytes) } else { 0 };
        self.received_bytes -= credit;
        Some((frame, credit))
    }
}

impl Channel {
    /// The channel's number, which is the same at both ends.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Sends a message of any length.
    pub async fn send(&self, mut message: Bytes) -> Result<()> {
        while message.len() > PAYLOAD_BYTES_MAX {
            self.send_frame(Kind::Part, message.split_to(PAYLOAD_BYTES_MAX)).await?;
        }
        self.send_frame(Kind::Message, message).await
    }

    pub async fn send_value<T: Serialize>(&self, value: &T) -> Result<()> {
        self.send(wire::encode(value)?).await
    }

    /// Sends a sequence of messages, and marks its end unless the stream fails.
    pub async fn send_all(&self, mut messages: ByteStream) -> Result<()> {
        while let Some(message) = messages.try_next().await? {
            self.send(message).await?;
        }
        self.send_frame(Kind::End, Bytes::new()).await
    }

    /// Returns the next message of a sequence, or `None` at its end.
    pub async fn next(&self) -> Result<Option<Bytes>> {
        let mut parts = Vec::new();
        loop {
            let Frame { kind, payload, .. } = self.next_frame().await?;
            match kind {
                Kind::Message if parts.is_empty() => return Ok(Some(payload)),
                Kind::End if parts.is_empty() => return Ok(None),
                Kind::Message | Kind::Part => parts.extend_from_slice(&payload),
                Kind::Failure => return Err(wire::decode(&payload)?),
                Kind::End | Kind::Open | Kind::Credit | Kind::Cancel | Kind::Close => return Err(missing_message()),
            }
            if kind == Kind::Message {
                return Ok(Some(parts.into()));
            }
        }
    }

    pub async fn receive(&self) -> Result<Bytes> {
        self.next().await?.ok_or_else(missing_message)
    }

    pub async fn receive_value<T: DeserializeOwned>(&self) -> Result<T> {
        wire::decode(&self.receive().await?)
    }

    /// Reads one sequence of messages.
    pub fn into_stream(self: Arc<Self>) -> ByteStream {
        let next = |channel: Arc<Self>| async move { Ok(channel.next().await?.map(|message| (message, channel))) };
        stream::try_unfold(self, next).boxed()
    }

    /// Runs the work that answers this channel, and sends its error if it fails. Cancellation drops the work.
    pub async fn answer_with(&self, work: impl Future<Output = Result<()>>) {
        let answer = async {
            let Err(error) = work.await else { return Ok(()) };
            self.send_frame(Kind::Failure, wire::encode(&error)?).await
        };
        let cancelled = self.wait(|state| state.is_cancelled.then_some(()));
        // The work comes first, so that a request which needs no answer is read even from a closed channel.
        futures::future::select(std::pin::pin!(answer), std::pin::pin!(cancelled)).await;
    }

    /// Asks the other end to stop its work, and then to close the channel.
    pub fn cancel(&self) {
        self.signal(Kind::Cancel, Bytes::new());
    }

    /// Waits until the other end has closed the channel.
    pub async fn closed(&self) {
        self.wait(|state| state.is_closed.then_some(())).await;
    }

    async fn send_frame(&self, kind: Kind, payload: Bytes) -> Result<()> {
        let frame = Frame { kind, channel: self.id, payload };
        let reserve = |state: &mut ChannelState| {
            if state.is_cancelled {
                return Some(Err(Error::Cancelled));
            }
            (state.sent_bytes < WINDOW_BYTES).then(|| state.sent_bytes += frame.cost()).map(Ok)
        };
        if let Err(closed) = self.wait(reserve).await {
            // The other end may have said why it stopped reading.
            return Err(self.next().await.err().unwrap_or(closed));
        }
        self.link.post(frame);
        Ok(())
    }

    async fn next_frame(&self) -> Result<Frame> {
        let next = self.wait(|state| state.consume().map(Ok).or(state.is_cancelled.then_some(Err(Error::Cancelled))));
        let (frame, credit) = next.await?;
        if credit > 0 {
            self.signal(Kind::Credit, Bytes::copy_from_slice(&credit.to_le_bytes()));
        }
        Ok(frame)
    }

    fn signal(&self, kind: Kind, payload: Bytes) {
        self.link.post(Frame { kind, channel: self.id, payload });
    }

    fn wait<T>(&self, mut check: impl FnMut(&mut ChannelState) -> Option<T>) -> impl Future<Output = T> {
        poll_fn(move |context| {
            let mut link = self.link.0.lock();
            let state = link.channels.entry(self.id).or_default();
            let value = check(state);
            if value.is_none() && !state.waiters.iter().any(|waiter| waiter.will_wake(context.waker())) {
                state.waiters.push(context.waker().clone());
            }
            value.map_or(Poll::Pending, Poll::Ready)
        })
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        let state = self.link.0.lock().channels.remove(&self.id);
        if state.is_some_and(|state| !state.is_closed) {
            self.signal(Kind::Close, Bytes::new());
        }
    }
}

fn missing_message() -> Error {
    Error::BadFrame { what: "a message between a peer and its worker is incomplete".into() }
}

#[cfg(test)]
mod tests;
