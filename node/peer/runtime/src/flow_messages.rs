//! Values of any length on a flow: a frame with the length, then the bytes in frames.

use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_cluster::common::rpc;
use shoal_ports::{FlowReader, FlowWriter};
use shoal_types::{Error, Result, wire};

/// The longest message, in bytes: enough for a line on each task of the largest job.
const MESSAGE_BYTES_MAX: u32 = 64 << 20;

pub(crate) async fn send(writer: &mut Box<dyn FlowWriter>, message: &(impl Serialize + Sync)) -> Result<()> {
    let bytes = wire::encode(message)?;
    writer.send(wire::encode(&u32::try_from(bytes.len()).unwrap_or(u32::MAX))?).await?;
    rpc::send_frames(writer, bytes).await
}

/// `None` at the end of the flow.
pub(crate) async fn receive<T: DeserializeOwned>(reader: &mut Box<dyn FlowReader>) -> Result<Option<T>> {
    let Some(frame) = reader.next().await? else { return Ok(None) };
    match wire::decode::<u32>(&frame)? {
        length @ 1..=MESSAGE_BYTES_MAX => wire::decode(&rpc::read_exactly(reader, length).await?).map(Some),
        length => Err(Error::BadFrame { what: format!("a message of {length} bytes") }),
    }
}
