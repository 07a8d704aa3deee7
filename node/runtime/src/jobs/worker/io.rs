use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use shoal_cluster::common::client_load::ClientRequest;
use shoal_ports::{BoxFuture, ByteStream, FrameStream, TaskIo};
use shoal_types::{ChunkId, InputPin, JobId, Manifest, OutputId, PeerId, ProgramOutput, Result};

use crate::jobs::Jobs;

/// Reads chunks and outputs of other tasks for a running task.
pub(crate) struct Io {
    jobs: Arc<Jobs>,
}

impl Io {
    pub(crate) fn new(jobs: Arc<Jobs>) -> Self {
        Self { jobs }
    }
}

impl TaskIo for Io {
    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        let jobs = self.jobs.clone();
        async move {
            let _request = ClientRequest::begin(&jobs.node);
            jobs.chunks.scan(chunk, range).await
        }
        .boxed()
    }

    fn fetch(&self, pin: InputPin, bucket: u32) -> BoxFuture<'static, Result<FrameStream>> {
        let jobs = self.jobs.clone();
        async move { jobs.fetch_output(pin, bucket).await }.boxed()
    }

    fn fetch_several(
        &self,
        holder: PeerId,
        outputs: Vec<OutputId>,
        bucket: u32,
    ) -> BoxFuture<'static, Result<FrameStream>> {
        let jobs = self.jobs.clone();
        async move { jobs.fetch_outputs(holder, outputs, bucket).await }.boxed()
    }

    fn is_local(&self, pin: &InputPin) -> bool {
        pin.holder == self.jobs.me
    }

    fn store(
        &self,
        job: JobId,
        folder: String,
        name: String,
        body: ByteStream,
    ) -> BoxFuture<'static, Result<Manifest>> {
        let jobs = self.jobs.clone();
        async move { jobs.store(job, folder, name, body).await }.boxed()
    }

    fn publish(
        &self,
        job: JobId,
        output: ProgramOutput,
        objects: Vec<(String, Manifest)>,
    ) -> BoxFuture<'static, Result<()>> {
        let jobs = self.jobs.clone();
        async move { jobs.publish(job, output, objects).await }.boxed()
    }
}
