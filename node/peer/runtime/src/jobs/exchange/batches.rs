//! Small messages on a flow. Those that are ready together share a frame.

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_ports::{FlowReader, FlowWriter};
use shoal_types::{Result, wire};

/// A frame takes no further message beyond this.
const JOINED_BYTES_MAX: usize = 32 << 10;

/// Each message must fit a frame.
pub(crate) async fn send<T: Serialize + Send>(writer: &mut Box<dyn FlowWriter>, messages: Vec<T>) -> Result<()> {
    let mut frame = Vec::new();
    for message in messages {
        let bytes = wire::encode(&message)?;
        if !frame.is_empty() && frame.len() + bytes.len() > JOINED_BYTES_MAX {
            writer.send(std::mem::take(&mut frame).into()).await?;
        }
        frame.extend_from_slice(&bytes);
    }
    if frame.is_empty() { Ok(()) } else { writer.send(frame.into()).await }
}

/// The messages up to the end of the flow, or up to an error.
pub(crate) fn receive<T: DeserializeOwned + Send + 'static>(
    reader: Box<dyn FlowReader>,
) -> BoxStream<'static, Result<T>> {
    let messages = stream::try_unfold((reader, Bytes::new()), |(mut reader, mut frame)| async move {
        if frame.is_empty() {
            let Some(next) = reader.next().await? else { return Ok(None) };
            frame = next;
        }
        let (message, rest) = wire::decode_prefix(&frame)?;
        let rest = frame.slice(frame.len() - rest.len()..);
        Ok(Some((message, (reader, rest))))
    });
    messages.into_stream().boxed()
}
