//! A worker's access to its peer.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use serde::de::DeserializeOwned;
use shoal_ports::{ByteStream, FrameStream, TaskIo};
use shoal_runtime::{ActorAnswer, ActorRequest};
use shoal_types::{ChunkId, InputPin, JobId, Manifest, OutputId, PeerId, Result};

use super::{Callback, Channel, Link, TaskCallback};
use crate::ActorRoute;

/// Sends callbacks to the peer.
#[derive(Clone)]
pub struct PeerClient(pub Link);

/// The `TaskIo` of a task in a worker. It cannot publish, because the steps that publish run in the peer.
#[derive(Clone)]
pub(super) struct ProxyIo {
    pub(super) peer: PeerClient,
    pub(super) call: u64,
}

impl PeerClient {
    pub async fn get_object(&self, name: &str) -> Result<Vec<u8>> {
        let channel = self.open(Callback::GetObject(name.to_owned())).await?;
        let mut bytes = Vec::new();
        while let Some(piece) = channel.next().await? {
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes)
    }

    pub(crate) async fn open(&self, callback: Callback) -> Result<Channel> {
        let channel = self.0.open();
        channel.send_value(&callback).await?;
        Ok(channel)
    }

    /// Makes a request whose answer is one value.
    pub(crate) async fn request<T: DeserializeOwned>(&self, callback: Callback) -> Result<T> {
        self.open(callback).await?.receive_value().await
    }
}

impl ActorRoute for PeerClient {
    fn ask(&self, request: ActorRequest) -> BoxFuture<'_, Result<ActorAnswer>> {
        self.request(Callback::AskActor(Box::new(request))).boxed()
    }
}

impl ProxyIo {
    async fn open(self, request: TaskCallback) -> Result<Channel> {
        self.peer.open(Callback::Task { call: self.call, request }).await
    }
}

impl TaskIo for ProxyIo {
    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        let opened = self.clone().open(TaskCallback::ReadChunk { chunk, range });
        async move {
            let channel = opened.await?;
            let is_local = channel.receive_value().await?;
            Ok((channel.receive().await?, is_local))
        }
        .boxed()
    }

    fn fetch(&self, pin: InputPin, bucket: u32) -> BoxFuture<'static, Result<FrameStream>> {
        self.fetch_several(pin.holder, vec![pin.output], bucket)
    }

    fn fetch_several(
        &self,
        holder: PeerId,
        outputs: Vec<OutputId>,
        bucket: u32,
    ) -> BoxFuture<'static, Result<FrameStream>> {
        let opened = self.clone().open(TaskCallback::Fetch { holder, outputs, bucket });
        async move { Ok(Arc::new(opened.await?).into_stream()) }.boxed()
    }

    /// A worker keeps no outputs, so it also fetches those of its own peer.
    fn is_local(&self, _: &InputPin) -> bool {
        false
    }

    fn store(&self, _: JobId, folder: String, name: String, body: ByteStream) -> BoxFuture<'static, Result<Manifest>> {
        let opened = self.clone().open(TaskCallback::Store { folder, name });
        async move {
            let channel = opened.await?;
            channel.send_all(body).await?;
            channel.receive_value().await
        }
        .boxed()
    }
}
