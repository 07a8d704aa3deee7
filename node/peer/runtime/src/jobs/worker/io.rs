use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;
use shoal_cluster::common::client_load::ClientRequest;
use shoal_ports::{BoxFuture, ByteStream, FrameStream, TableStore, TaskIo};
use shoal_table_guard::{TableGuard, real_path};
use shoal_types::{
    ChunkId, Error, ErrorCode, Fitness, InputPin, JobId, JobTerms, Manifest, OutputId, PeerId, ProgramNeeds,
    ProgramOutput, ProgramReport, RemoteFile, Result, ResultKey, TaskId, is_remote_url,
};

use crate::jobs::engine_flow::scan_at_engine;
use crate::jobs::tables::remote::RemoteFiles;
use crate::jobs::worker::TaskRunner;
use crate::jobs::worker::waiting_reads::WaitingReads;

/// Reads chunks and outputs of other tasks for a running task.
pub(crate) struct WorkerIo {
    runner: Arc<TaskRunner>,
    remote: RemoteFiles,
    waiting_reads: Option<Arc<WaitingReads>>,
    terms: Arc<JobTerms>,
    /// What the task's programs have reported, by their role.
    reports: Mutex<BTreeMap<&'static str, ProgramReport>>,
    /// What other peers have sent beyond the ranges that the task has asked for.
    surplus_bytes: Arc<AtomicU64>,
}

impl WorkerIo {
    pub(crate) fn new(runner: Arc<TaskRunner>) -> Self {
        let (terms, reports, surplus_bytes) = Default::default();
        Self { remote: RemoteFiles::new(&runner.files), waiting_reads: None, runner, terms, reports, surplus_bytes }
    }

    pub(crate) fn surplus_bytes(&self) -> u64 {
        self.surplus_bytes.load(Relaxed)
    }

    pub(crate) fn with_terms(self, terms: Arc<JobTerms>) -> Self {
        Self { terms, ..self }
    }

    /// Lets another task run while this one waits for a remote file.
    pub(crate) fn lending_its_slot(self) -> Self {
        Self { waiting_reads: Some(Arc::new(WaitingReads::new(&self.runner))), ..self }
    }

    /// What the task's programs have reported, and its requests to other stores, unless that is nothing.
    pub(crate) fn program_report(&self) -> Option<Box<ProgramReport>> {
        let mut total = self.remote.report();
        self.reports.lock().values().for_each(|report| total.merge(report));
        (!total.is_empty()).then(|| Box::new(total))
    }
}

#[warn(clippy::missing_trait_methods)]
impl TaskIo for WorkerIo {
    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        let (runner, surplus_bytes) = (self.runner.clone(), self.surplus_bytes.clone());
        async move {
            let _request = ClientRequest::begin(&runner.node);
            let read = runner.chunks.scan(chunk, range).await?;
            surplus_bytes.fetch_add(read.moved_bytes.saturating_sub(read.bytes.len()) as u64, Relaxed);
            Ok((read.bytes, read.is_local))
        }
        .boxed()
    }

    fn read_remote(&self, file: &RemoteFile, range: Range<u64>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        let (remote, file) = (self.remote.clone(), file.clone());
        let read = async move { remote.read(&file, range).await };
        match self.waiting_reads.clone() {
            Some(reads) => async move { reads.wait_for(read).await }.boxed(),
            None => read.boxed(),
        }
    }

    fn scan_blocks(&self, task: TaskId, fragment: Bytes) -> BoxFuture<'static, Result<FrameStream>> {
        let runner = self.runner.clone();
        async move {
            if !runner.capabilities.has_engine() {
                return scan_at_engine(&runner.capabilities, &runner.node, task, fragment).await;
            }
            Ok(runner.node.ports.compute.scan_blocks(task, fragment, Arc::new(Self::new(runner.clone()))))
        }
        .boxed()
    }

    fn upload(&self, url: String, body: ByteStream) -> BoxFuture<'static, Result<Manifest>> {
        let remote = self.remote.clone();
        async move { remote.upload(url, body).await }.boxed()
    }

    fn fetch(&self, pin: InputPin, bucket: u32) -> BoxFuture<'static, Result<FrameStream>> {
        if !self.is_local(&pin) {
            return self.fetch_several(pin.holder, vec![pin.output], bucket);
        }
        let runner = self.runner.clone();
        async move { runner.exchange.fetch_output(pin, bucket).await }.boxed()
    }

    fn fetch_several(
        &self,
        holder: PeerId,
        outputs: Vec<OutputId>,
        bucket: u32,
    ) -> BoxFuture<'static, Result<FrameStream>> {
        let runner = self.runner.clone();
        async move { runner.exchange.fetch_input(holder, outputs, bucket).await }.boxed()
    }

    fn is_local(&self, pin: &InputPin) -> bool {
        pin.holder == self.runner.node.me
    }

    fn store(
        &self,
        job: JobId,
        folder: String,
        name: String,
        body: ByteStream,
    ) -> BoxFuture<'static, Result<Manifest>> {
        if is_remote_url(&folder) {
            let remote = self.remote.clone();
            return async move { remote.stage(job, &folder, body).await }.boxed();
        }
        let runner = self.runner.clone();
        async move { runner.files.store(job, folder, name, body).await }.boxed()
    }

    fn publish(
        &self,
        job: JobId,
        output: ProgramOutput,
        objects: Vec<(String, Manifest)>,
    ) -> BoxFuture<'static, Result<()>> {
        let (runner, remote) = (self.runner.clone(), self.remote.clone());
        async move {
            let is_remote = is_remote_url(&output.folder);
            // The planner has checked, but a table may have been created while the job ran.
            if let Some(guard) = remote.table_store().filter(|_| output.overwrites).map(TableGuard) {
                let is_local = !is_remote && runner.node.ports.files.is_some();
                let folder = if is_local { real_path(output.folder.as_ref()) } else { output.folder.clone() };
                guard.check_overwrite(&folder).await?;
            }
            if is_remote {
                remote.publish(job, output, objects).await
            } else {
                runner.files.publish(job, output, objects).await
            }
        }
        .boxed()
    }

    fn publish_one(
        &self,
        job: JobId,
        folder: String,
        name: String,
        manifest: Manifest,
    ) -> BoxFuture<'static, Result<()>> {
        if is_remote_url(&folder) {
            let remote = self.remote.clone();
            return async move { remote.publish_one(&folder, &name, manifest).await }.boxed();
        }
        let runner = self.runner.clone();
        async move { runner.files.publish_one(job, folder, name, manifest).await }.boxed()
    }

    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        self.remote.table_store()
    }

    fn terms(&self) -> Arc<JobTerms> {
        self.terms.clone()
    }

    fn find_result(&self, key: ResultKey) -> BoxFuture<'static, Result<Option<ByteStream>>> {
        let runner = self.runner.clone();
        async move { runner.kept_results.find_result(key).await }.boxed()
    }

    fn keep_result(&self, key: ResultKey, body: ByteStream) -> BoxFuture<'static, Result<()>> {
        let runner = self.runner.clone();
        async move { runner.kept_results.keep_result(key, body).await }.boxed()
    }

    /// The reports of a function add up: a task may ask it many times.
    fn report_programs(&self, role: &'static str, report: ProgramReport) {
        let mut reports = self.reports.lock();
        if role == "function" {
            reports.entry(role).or_default().merge(&report);
        } else {
            reports.insert(role, report);
        }
    }
}

impl TaskRunner {
    /// Answers [`shoal_messages::Request::Fitness`].
    pub(crate) async fn fitness_here(self: &Arc<Self>, needs: ProgramNeeds) -> Fitness {
        if let Some(fitness) = self.node.ports.rust.as_ref().and_then(|rust| rust.fitness(&needs)) {
            return fitness;
        }
        match self.node.ports.compute.programs() {
            Some(programs) => programs.fitness(needs, Arc::new(WorkerIo::new(self.clone()))).await,
            None => Fitness::Unfit(
                Error::invalid("it runs no programs", "start it with: shoal up --allow-exec")
                    .with_code(ErrorCode::RunsNoPrograms),
            ),
        }
    }
}
