//! Both ends of an attempt that runs in a worker process. The peer keeps its output.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use shoal_ports::{FrameStream, TaskIo};
use shoal_runtime::HeldChunks;
use shoal_types::{
    Error, JobId, OutputId, PeerId, ProgramNeeds, ProgramReport, Result, Shipment, TaskReport, TaskSpec,
};

use super::attempt::{Assignment, execute};
use super::{Finished, Shared};
use crate::fragment::Fragment;
use crate::handles::Lease;
use crate::offer::GpuShare;
use crate::run::{FrameStore, Run};
use crate::worker::{Call, Channel, TaskCallback};

/// Runs the tasks of shipped programs in other processes.
pub trait TaskWorkers: Send + Sync {
    /// Calls [`ShippedAttempt::run_on`] with a channel to a worker. Dropping the future cancels the task.
    fn run(self: Arc<Self>, shipment: Arc<Shipment>, attempt: ShippedAttempt)
    -> BoxFuture<'static, Result<TaskReport>>;

    /// Drops what workers have cached for a job.
    fn forget(&self, job: JobId);
}

/// The peer's end of an attempt.
pub struct ShippedAttempt {
    pub(super) shared: Arc<Shared>,
    pub(super) spec: TaskSpec,
    pub(super) assignment: Assignment,
    pub(super) store: FrameStore,
    pub(super) io: Arc<dyn TaskIo>,
}

impl ShippedAttempt {
    pub fn job(&self) -> JobId {
        self.spec.output.task.job
    }

    pub fn task_name(&self) -> &str {
        &self.assignment.fragment.task.name
    }

    /// What the task needs of its worker.
    pub fn needs(&self) -> ProgramNeeds {
        if self.assignment.fragment.step.has_needs() { self.io.terms().needs.clone() } else { ProgramNeeds::default() }
    }

    pub fn io(&self) -> &Arc<dyn TaskIo> {
        &self.io
    }

    /// Sends the task to a worker, and keeps the output once all of it has arrived. It may be repeated after a failure.
    pub async fn run_on(&self, channel: &Channel) -> Result<TaskReport> {
        let Assignment { fragment, part, arguments } = &self.assignment;
        channel.send_value(&Call::Task(self.spec.clone())).await?;
        for message in [fragment.encode(&[])?, part.clone(), arguments.clone()] {
            channel.send(message).await?;
        }
        channel.send_value(&self.needs().milli_gpus).await?;
        let (report, counts, count): (TaskReport, ProgramReport, usize) = channel.receive_value().await?;
        self.io.report_programs(ProgramReport::PIPELINE, counts);
        if count > self.spec.buckets.max(1) as usize {
            return Err(Error::BadFrame { what: format!("a worker announced {count} buckets") });
        }
        let mut buckets = vec![Run::default(); count];
        for bucket in &mut buckets {
            while let Some(frame) = channel.next().await? {
                bucket.push(frame, &self.store, &self.shared.config.spawner).await?;
            }
        }
        self.shared.outputs.keep(self.spec.output, buckets, &self.store)?;
        Ok(report)
    }

    /// Answers a request of the running task.
    pub async fn answer(&self, request: TaskCallback, channel: &Arc<Channel>) -> Result<()> {
        match request {
            TaskCallback::ReadChunk { chunk, range } => {
                send_read(self.io.read_chunk(chunk, range).await?, channel).await
            }
            TaskCallback::ReadRemote { file, range } => {
                send_read(self.io.read_remote(&file, range).await?, channel).await
            }
            TaskCallback::ScanBlocks { fragment } => {
                channel.send_all(self.io.scan_blocks(self.spec.output.task, fragment).await?).await
            }
            TaskCallback::PublishOne { folder, name, manifest } => {
                channel.send_value(&self.io.publish_one(self.job(), folder, name, *manifest).await?).await
            }
            TaskCallback::Fetch { holder, outputs, bucket } => {
                channel.send_all(self.fetch(holder, outputs, bucket).await?).await
            }
            TaskCallback::Store { folder, name } => {
                let body = channel.clone().into_stream();
                channel.send_value(&self.io.store(self.job(), folder, name, body).await?).await
            }
        }
    }

    /// Keeps chunks until the job is released on this peer.
    pub fn keep_for_job(&self, held: HeldChunks) -> Result<()> {
        let mut lease = Lease::default();
        lease.add(held);
        self.shared.outputs.keep_lease(self.job(), lease)
    }

    async fn fetch(&self, holder: PeerId, outputs: Vec<OutputId>, bucket: u32) -> Result<FrameStream> {
        if holder != self.shared.config.peer {
            return self.io.fetch_several(holder, outputs, bucket).await;
        }
        let mut streams = Vec::new();
        for output in outputs {
            let separator = stream::iter((!streams.is_empty()).then(|| Ok(Bytes::new())));
            let run = self.shared.outputs.bucket(output, bucket, holder)?;
            streams.push(separator.chain(run.into_frames(self.shared.config.spawner.clone())).boxed());
        }
        Ok(stream::iter(streams).flatten().boxed())
    }
}

async fn send_read((bytes, is_local): (Bytes, bool), channel: &Channel) -> Result<()> {
    channel.send_value(&is_local).await?;
    channel.send(bytes).await
}

/// Reads the rest of a [`Call::Task`] in a worker, and runs the task.
pub(crate) async fn run_received_task(
    shared: &Arc<Shared>,
    spec: TaskSpec,
    io: Arc<dyn TaskIo>,
    channel: &Channel,
) -> Result<Finished> {
    let (mut fragment, _) = Fragment::decode(&channel.receive().await?, 0)?;
    let part = channel.receive().await?;
    let arguments = channel.receive().await?;
    fragment.scope.gpus = Some(Arc::new(GpuShare::of_worker(channel.receive_value().await?)));
    execute(shared, spec, Assignment { fragment, part, arguments }, shared.new_store(), io).await
}

pub(crate) async fn send_output(
    shared: &Shared,
    (buckets, report): Finished,
    counts: ProgramReport,
    channel: &Channel,
) -> Result<()> {
    channel.send_value(&(report, counts, buckets.len())).await?;
    for bucket in buckets {
        channel.send_all(bucket.into_frames(shared.config.spawner.clone())).await?;
    }
    Ok(())
}
