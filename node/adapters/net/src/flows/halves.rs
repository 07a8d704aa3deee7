//! The two halves of a flow.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{AsyncRead, AsyncReadExt, FutureExt};
use libp2p::Stream;
use shoal_ports::{FlowReader, FlowWriter};
use shoal_types::wire::FRAME_BYTES_MAX;
use shoal_types::{Error, Result};

use super::{FlowPermit, reuse};
use crate::calls::too_long;
use crate::frame::{FrameSink, bounded, length};
use crate::link::Link;
use crate::shared::NetState;

/// In place of a length: the sender has sent everything.
const END: [u8; 4] = [0xff; 4];

/// A payload is zeroed in steps of this size, so that each part is still in the processor's cache when it is filled.
const ZEROED_BYTES_MAX: usize = 64 << 10;

pub(super) struct FlowWriteHalf {
    shared: Arc<NetState>,
    link: Arc<Link>,
    /// Gone once it broke, or a frame was given up halfway.
    sink: Option<FrameSink<Stream>>,
    sent_bytes: usize,
    _held: Arc<FlowPermit>,
}

impl FlowWriteHalf {
    pub(super) fn new(shared: Arc<NetState>, link: Arc<Link>, stream: Stream, held: Arc<FlowPermit>) -> Self {
        Self { shared, link, sink: Some(FrameSink::new(stream)), sent_bytes: 0, _held: held }
    }

    async fn write(&mut self, frame: Bytes) -> Result<()> {
        if frame.len() > FRAME_BYTES_MAX {
            return Err(too_long(frame.len(), FRAME_BYTES_MAX, "flow's frame"));
        }
        let broken = |error: io::Error| broken(&self.link, &error);
        // Taken out while it writes: should this future be dropped midway, the
        // stream is reset rather than continued in the middle of a frame.
        let mut sink = self.sink.take().ok_or_else(|| self.link.unreachable())?;
        let writing = async {
            sink.push(&length(&frame)?, &frame).await?;
            sink.flush().await
        };
        self.link.closed.run_until_cancelled(writing).await.ok_or_else(|| self.link.unreachable())?.map_err(broken)?;
        self.sink = Some(sink);
        self.sent_bytes = self.sent_bytes.saturating_add(frame.len());
        Ok(())
    }

    async fn end(mut self: Box<Self>) -> Result<()> {
        let mut sink = self.sink.take().ok_or_else(|| self.link.unreachable())?;
        let (shared, link, is_long) = (&self.shared, &self.link, self.sent_bytes > reuse::CARRIED_BYTES_MAX);
        let ending = async {
            if is_long {
                sink.push(&END, &[]).await?;
                return sink.close().await;
            }
            sink.push(&END, &[reuse::LISTENS]).await?;
            sink.flush().await?;
            reuse::listen(shared.clone(), link, sink.into_inner());
            Ok(())
        };
        self.link
            .closed
            .run_until_cancelled(ending)
            .await
            .ok_or_else(|| self.link.unreachable())?
            .map_err(|error| broken(&self.link, &error))
    }
}

impl FlowWriter for FlowWriteHalf {
    fn send(&mut self, frame: Bytes) -> BoxFuture<'_, Result<()>> {
        self.write(frame).boxed()
    }

    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        self.end().boxed()
    }
}

pub(super) struct FlowReadHalf {
    link: Arc<Link>,
    stream: Option<Stream>,
    ended: bool,
    frame: PartialFrame,
    _held: Arc<FlowPermit>,
}

/// What has been read of the next frame. Kept between calls, so that a read
/// given up halfway loses nothing.
#[derive(Default)]
pub(crate) struct PartialFrame {
    head: [u8; 4],
    head_read: usize,
    payload: Vec<u8>,
    payload_read: usize,
}

impl FlowReadHalf {
    pub(super) fn new(link: Arc<Link>, stream: Stream, held: Arc<FlowPermit>) -> Self {
        Self { link, stream: Some(stream), ended: false, frame: PartialFrame::default(), _held: held }
    }

    async fn read(&mut self) -> Result<Option<Bytes>> {
        if self.ended {
            return Ok(None);
        }
        let stream = self.stream.as_mut().ok_or_else(|| self.link.unreachable())?;
        let read = self.link.closed.run_until_cancelled(self.frame.read(stream)).await;
        match read.unwrap_or_else(|| Err(io::ErrorKind::ConnectionReset.into())) {
            Ok(Some(frame)) => Ok(Some(frame)),
            Ok(None) => {
                self.ended = true;
                if let Some(stream) = self.stream.take() {
                    self.link.flows.idle.offer(stream);
                }
                Ok(None)
            }
            Err(error) => {
                self.stream = None;
                Err(broken(&self.link, &error))
            }
        }
    }
}

impl PartialFrame {
    /// The next frame; `None` at the end.
    pub(crate) async fn read(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Bytes>> {
        while self.head_read < self.head.len() {
            self.head_read += some(stream.read(&mut self.head[self.head_read..]).await?)?;
        }
        if self.head == END {
            return Ok(None);
        }
        let length = bounded(u32::from_le_bytes(self.head), FRAME_BYTES_MAX)?;
        self.payload.reserve_exact(length - self.payload.len());
        while self.payload_read < length {
            if self.payload_read == self.payload.len() {
                self.payload.resize(length.min(self.payload_read + ZEROED_BYTES_MAX), 0);
            }
            self.payload_read += some(stream.read(&mut self.payload[self.payload_read..]).await?)?;
        }
        let payload = std::mem::take(self).payload;
        Ok(Some(payload.into()))
    }
}

/// A stream that closes before the end was reset.
fn some(bytes: usize) -> io::Result<usize> {
    if bytes == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(bytes) }
}

impl FlowReader for FlowReadHalf {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, Error>> {
        self.read().boxed()
    }
}

fn broken(link: &Link, error: &io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::InvalidData => Error::BadFrame { what: error.to_string() },
        // How yamux says that the other half was dropped.
        io::ErrorKind::UnexpectedEof | io::ErrorKind::WriteZero | io::ErrorKind::BrokenPipe
            if !link.closed.is_cancelled() =>
        {
            Error::Unreachable { peer: link.peer, why: "it gave the flow up".into() }
        }
        _ => link.unreachable(),
    }
}
