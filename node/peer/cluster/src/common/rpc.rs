//! Frames of calls and flows between peers.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use shoal_messages::{Request, Response};
use shoal_ports::{Flow, FlowReader, FlowWriter};
use shoal_types::{Error, PeerId, Result, wire};

use crate::common::node::Node;

/// The most chunks in one request.
pub const HAS_MAX: usize = 8_192;

/// Answers the requests of peers, and those of this peer to itself.
///
/// The module `node` implements it, since an answer may come from any service.
pub trait RequestHandler: Send + Sync {
    fn handle(self: Arc<Self>, from: PeerId, request: Request) -> BoxFuture<'static, Result<Response>>;
}

impl Node {
    /// Reads a flow to its end, for a bounded time. Dropped before that, it would
    /// be reset, and the other side might lose the answer.
    pub async fn drain(&self, mut reader: Box<dyn FlowReader>) {
        let ended = async {
            while reader.next().await?.is_some() {}
            Ok(())
        };
        let _ = self.timeout("the end of a flow", self.config.timing.call, ended).await;
    }
}

/// Answers a flow with an error.
pub async fn send_error(mut writer: Box<dyn FlowWriter>, error: Error) -> Result<()> {
    writer.send(wire::named::encode(&Err::<(), Error>(error))?).await?;
    writer.finish().await
}

/// Sends bytes in frames, without copying them.
pub async fn send_frames(writer: &mut Box<dyn FlowWriter>, mut bytes: Bytes) -> Result<()> {
    while !bytes.is_empty() {
        let frame = bytes.split_to(bytes.len().min(wire::FRAME_BYTES_MAX));
        writer.send(frame).await?;
    }
    Ok(())
}

/// The first frame of an answering flow: a `Result`.
pub async fn first_frame<T: serde::de::DeserializeOwned>(reader: &mut Box<dyn FlowReader>, from: PeerId) -> Result<T> {
    match reader.next().await? {
        Some(frame) => wire::named::decode::<Result<T>>(&frame)?,
        None => Err(Error::Unreachable { peer: from, why: "it ended a flow without an answer".into() }),
    }
}

/// Exactly `length` bytes, which the caller has bounded.
pub async fn read_exactly(reader: &mut Box<dyn FlowReader>, length: u32) -> Result<Bytes> {
    let length = length as usize;
    let mut bytes = BytesMut::with_capacity(length);
    while let Some(frame) = reader.next().await? {
        if bytes.is_empty() && frame.len() == length {
            return Ok(frame);
        }
        if bytes.len() + frame.len() > length {
            return Err(Error::BadFrame { what: "more bytes than announced".into() });
        }
        bytes.extend_from_slice(&frame);
        if bytes.len() == length {
            break;
        }
    }
    if bytes.len() == length {
        Ok(bytes.freeze())
    } else {
        Err(Error::BadFrame { what: format!("{} bytes of {length} announced", bytes.len()) })
    }
}

/// Reads the end of a request that is all in the flow's header. The reading half
/// is kept until then: dropped earlier, it would reset the flow and the answer.
pub async fn read_end(flow: Flow) -> Result<Box<dyn FlowWriter>> {
    let Flow { writer, mut reader } = flow;
    match reader.next().await? {
        None => Ok(writer),
        Some(_) => Err(Error::BadFrame { what: "a frame where none is expected".into() }),
    }
}

/// Sends a length, then the bytes in frames.
pub async fn send_with_length(mut writer: Box<dyn FlowWriter>, bytes: Bytes) -> Result<()> {
    let length = u32::try_from(bytes.len()).map_err(|_| Error::bug("more than 4 GiB in one value"))?;
    writer.send(wire::named::encode(&Ok::<u32, Error>(length))?).await?;
    send_frames(&mut writer, bytes).await?;
    writer.finish().await
}
