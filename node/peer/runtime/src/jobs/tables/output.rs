//! The output of programs, stored task by task. It has no names until it is published.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use futures::TryStreamExt;
use parking_lot::Mutex;
use shoal_cluster::common::node::Node;
use shoal_objects::metadata::Metadata;
use shoal_objects::objects::Objects;
use shoal_objects::objects::unpublished::UnpublishedObject;
use shoal_ports::{ByteStream, LocalFiles};
use shoal_types::{
    Error, Etag, Format, JobId, Manifest, ObjectName, ProgramOutput, Result, is_remote_url, is_web_url, shown_url,
};

use crate::jobs::tables::remote::StagedFile;
use crate::remote::RemoteBlocks;
use crate::result_cache::results::KeptResults;

/// Jobs that are remembered to be over, so that nothing is kept for them any more.
const OVER_MAX: usize = 1_024;

/// What tasks have stored here for the output of their jobs, until those are over.
#[derive(Default)]
pub(crate) struct StoredOutputs(Mutex<OutputsByJob>);

#[derive(Default)]
struct OutputsByJob {
    kept: BTreeMap<JobId, Vec<UnpublishedOutput>>,
    over: VecDeque<JobId>,
}

/// Dropping one gives up what has no name.
enum UnpublishedOutput {
    Chunks { _unpublished: Box<UnpublishedObject> },
    Files { _partial: PartialFiles },
    Remote { _staged: StagedFile },
}

/// Local files that are not in their places yet.
struct PartialFiles {
    files: Arc<dyn LocalFiles>,
    job: JobId,
    folder: String,
}

impl Drop for PartialFiles {
    fn drop(&mut self) {
        self.files.discard(self.job, &self.folder);
    }
}

impl StoredOutputs {
    fn keep(&self, job: JobId, kept: UnpublishedOutput) {
        let inner = &mut *self.0.lock();
        if !inner.over.contains(&job) {
            inner.kept.entry(job).or_default().push(kept);
        }
    }

    pub(crate) fn keep_staged(&self, job: JobId, staged: StagedFile) {
        self.keep(job, UnpublishedOutput::Remote { _staged: staged });
    }

    /// The job is over.
    pub(crate) fn release(&self, job: JobId) {
        let inner = &mut *self.0.lock();
        inner.kept.remove(&job);
        if !inner.over.contains(&job) {
            inner.over.push_back(job);
        }
        if inner.over.len() > OVER_MAX {
            inner.over.pop_front();
        }
    }

    /// What the job has so far is given up; it may go on.
    pub(crate) fn forget(&self, job: JobId) {
        self.0.lock().kept.remove(&job);
    }
}

/// Lists, stores and publishes the files of jobs, in the mesh and in remote stores.
pub(crate) struct JobFiles {
    pub(crate) node: Arc<Node>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) objects: Arc<Objects>,
    pub(crate) remote_blocks: Arc<RemoteBlocks>,
    pub(crate) kept_results: Arc<KeptResults>,
    /// What tasks here have stored for the output of their jobs.
    pub(crate) stored: StoredOutputs,
}

impl JobFiles {
    /// Refuses a folder in which no object can be.
    pub(crate) fn check_output(&self, output: Option<&ProgramOutput>) -> Result<()> {
        match output {
            Some(output) if is_web_url(&output.folder) => Err(Error::invalid(
                format!("'{}' is on the web, which is only read", shown_url(&output.folder)),
                "name a folder in a store, as in s3://bucket/counts/",
            )),
            Some(output) if is_remote_url(&output.folder) => self.remote_blocks.remote_stores(&output.folder).map(drop),
            Some(output) if self.node.ports.files.is_none() => match in_folder(&output.folder, "part") {
                Ok(_) => Ok(()),
                Err(_) => Err(Error::invalid(
                    format!("'{}' is no folder of the mesh, to which output goes where a peer runs", output.folder),
                    "name a bucket, or a folder in one: counts/2026/; files here are written with --local",
                )),
            },
            Some(_) | None => Ok(()),
        }
    }

    /// Stores the bytes of an object of a job's output, which has no name yet.
    pub(crate) async fn store(
        self: &Arc<Self>,
        job: JobId,
        folder: String,
        name: String,
        body: ByteStream,
    ) -> Result<Manifest> {
        if let Some(files) = self.node.ports.files.clone() {
            return self.store_file(files, job, folder, name, body).await;
        }
        let unpublished = self.objects.store_unnamed(&in_folder(&folder, &name)?, body).await?;
        let manifest = unpublished.content.clone();
        self.stored.keep(job, UnpublishedOutput::Chunks { _unpublished: Box::new(unpublished) });
        Ok(manifest)
    }

    async fn store_file(
        self: &Arc<Self>,
        files: Arc<dyn LocalFiles>,
        job: JobId,
        folder: String,
        name: String,
        mut body: ByteStream,
    ) -> Result<Manifest> {
        let partial = PartialFiles { files: files.clone(), job, folder: folder.clone() };
        self.stored.keep(job, UnpublishedOutput::Files { _partial: partial });
        let path = name.clone();
        let mut writer = self.node.blocking(move || files.create(job, &folder, &path)).await?;
        let mut bytes = 0;
        while let Some(piece) = body.try_next().await? {
            bytes += piece.len() as u64;
            writer = self
                .node
                .blocking(move || match writer.write_all(&piece) {
                    Ok(()) => Ok(writer),
                    Err(error) => Err(unwritable(&error)),
                })
                .await?;
        }
        self.node.blocking(move || writer.flush().map_err(|error| unwritable(&error))).await?;
        let (etag, format) = (Etag(String::new()), Format::of_name(&name));
        let (md5, inline, reading) = (None, None, None);
        Ok(Manifest { bytes, etag, md5, format, modified_ms: 0, chunks: Vec::new(), inline, reading })
    }
}

pub(crate) fn in_folder(folder: &str, name: &str) -> Result<ObjectName> {
    ObjectName::new(format!("{}/{name}", folder.trim_end_matches('/')))
}

fn unwritable(error: &std::io::Error) -> Error {
    Error::invalid(format!("the output cannot be written: {error}"), "is there room on the disk?")
}
