//! A worker's access to its peer.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use shoal_ports::{ByteStream, FrameStream, TaskIo};
use shoal_runtime::{ActorAnswer, ActorRequest};
use shoal_types::{ChunkId, InputPin, JobId, Manifest, OutputId, PeerId, ProgramReport, RemoteFile, Result, TaskId};

use super::{Callback, Channel, Link, TaskCallback};
use crate::ActorRoute;

/// Sends callbacks to the peer.
#[derive(Clone)]
pub struct PeerClient(pub Link);

/// The `TaskIo` of a task in a worker. It publishes no output, because those steps run in the peer.
#[derive(Clone)]
pub(super) struct ProxyIo {
    pub(super) peer: PeerClient,
    pub(super) call: u64,
    /// The task's counters, which go to the peer with its output.
    pub(super) report: Arc<Mutex<ProgramReport>>,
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

    async fn read(self, request: TaskCallback) -> Result<(Bytes, bool)> {
        let channel = self.open(request).await?;
        let is_local = channel.receive_value().await?;
        Ok((channel.receive().await?, is_local))
    }
}

impl TaskIo for ProxyIo {
    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        self.clone().read(TaskCallback::ReadChunk { chunk, range }).boxed()
    }

    fn read_remote(&self, file: &RemoteFile, range: Range<u64>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        self.clone().read(TaskCallback::ReadRemote { file: file.clone(), range }).boxed()
    }

    fn scan_blocks(&self, _: TaskId, fragment: Bytes) -> BoxFuture<'static, Result<FrameStream>> {
        let opened = self.clone().open(TaskCallback::ScanBlocks { fragment });
        async move { Ok(Arc::new(opened.await?).into_stream()) }.boxed()
    }

    fn publish_one(
        &self,
        _: JobId,
        folder: String,
        name: String,
        manifest: Manifest,
    ) -> BoxFuture<'static, Result<()>> {
        let opened = self.clone().open(TaskCallback::PublishOne { folder, name, manifest: Box::new(manifest) });
        async move { opened.await?.receive_value().await }.boxed()
    }

    fn report_programs(&self, _: &'static str, report: ProgramReport) {
        *self.report.lock() = report;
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
