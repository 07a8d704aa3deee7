//! Writes a job's output to another store.
//!
//! Each attempt at a task uploads to hidden URLs of its own, so attempts never mix. Publishing
//! copies the files of the accepted attempts to their names, and may be repeated at any point.
//! The manifest of an uploaded file has no chunks, and its URL in place of an ETag.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use shoal_ports::{ByteStream, RemoteStores, STAGING_FOLDER, Spawner};
use shoal_types::{Error, ErrorCode, Etag, Format, JobId, Manifest, ProgramOutput, RemoteFile, RemoteStats, Result};

use super::RemoteFiles;

/// The file that is in a folder while an output is published there. It holds the job's id.
pub(super) const UNFINISHED: &str = "_shoal-output";

/// The files that are copied or deleted at the same time.
const FILES_AT_ONCE: usize = 16;

/// A staged file of this age has outlived its job, whose peers died.
const ABANDONED_MS: u64 = 7 * 24 * 3_600_000;

/// A staged file, which is deleted when this is dropped.
pub(crate) struct StagedFile {
    url: String,
    stores: Arc<dyn RemoteStores>,
    spawner: Arc<dyn Spawner>,
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        // What stays is hidden, and a later write or VACUUM removes it.
        self.spawner.spawn("remove a staged file", self.stores.delete(&self.url).map(drop).boxed());
    }
}

impl RemoteFiles {
    /// Uploads a file for `folder` under a hidden name. It is kept while the job goes on.
    pub(crate) async fn stage(&self, job: JobId, folder: &str, body: ByteStream) -> Result<Manifest> {
        let url = below(folder, &format!("{STAGING_FOLDER}/{job}-{:016x}", self.job_files.node.random()));
        let (stores, spawner) =
            (self.job_files.remote_blocks.remote_stores(&url)?, self.job_files.node.ports.spawner.clone());
        let staged = StagedFile { url: url.clone(), stores, spawner };
        let manifest = self.upload(url, body).await?;
        self.job_files.stored.keep_staged(job, staged);
        Ok(manifest)
    }

    /// Uploads a file. It appears whole, or not at all.
    pub(crate) async fn upload(&self, url: String, body: ByteStream) -> Result<Manifest> {
        let bytes = self.request(&url)?.upload(&url, body).await?.bytes;
        self.count(RemoteStats { written_bytes: bytes, ..RemoteStats::default() });
        let (etag, format, md5, inline, reading) = (Etag(url), Format::Bytes, None, None, None);
        Ok(Manifest { bytes, etag, md5, format, modified_ms: 0, chunks: Vec::new(), inline, reading })
    }

    /// Moves one uploaded file to its name.
    pub(crate) async fn publish_one(&self, folder: &str, name: &str, content: Manifest) -> Result<()> {
        self.move_to(below(folder, name), content).await
    }

    /// Moves all files of an output to their names, and removes the folder's others if it is overwritten.
    pub(crate) async fn publish(
        &self,
        job: JobId,
        output: ProgramOutput,
        files: Vec<(String, Manifest)>,
    ) -> Result<()> {
        let (remote, (told, outcome)) = (self.clone(), oneshot::channel());
        // It goes on even if the task is cancelled.
        self.job_files.node.spawn("publish", async move {
            let _ = told.send(remote.publish_all(job, output, files).await);
        });
        outcome.await.map_err(|_| self.job_files.node.not_ready("it is stopping"))?
    }

    async fn publish_all(&self, job: JobId, output: ProgramOutput, files: Vec<(String, Manifest)>) -> Result<()> {
        let (folder, marker) = (below(&output.folder, ""), below(&output.folder, UNFINISHED));
        let files: BTreeMap<_, _> = files.into_iter().map(|(name, file)| (below(&folder, &name), file)).collect();
        let staging = below(&folder, &format!("{STAGING_FOLDER}/"));
        let (ours, now_ms) = (format!("{staging}{job}-"), self.job_files.node.time.expiry_ms());
        let (mut others, mut stale, mut has_marker, mut has_staged) = (Vec::new(), Vec::new(), false, false);
        for file in self.list(folder.clone()).await? {
            if file.url == marker {
                has_marker = true;
            } else if file.url.starts_with(&ours) {
                has_staged = true;
            } else if file.url.starts_with(&staging) {
                let is_stale = output.overwrites || now_ms.saturating_sub(file.modified_ms) > ABANDONED_MS;
                stale.extend(is_stale.then_some(file.url));
            } else if !files.contains_key(&file.url) {
                others.push(file.url);
            }
        }
        if let Some(other) = others.first().filter(|_| !output.overwrites) {
            return Err(occupied(other));
        }
        // A key that no URL can name cannot be deleted, and must stop the job before it has changed anything.
        others.iter().try_for_each(|url| self.job_files.remote_blocks.remote_stores(url).map(drop))?;
        let is_marked = has_marker || !others.is_empty() || has_staged && files.len() > 1;
        if is_marked {
            self.mark(job, &marker, output.overwrites).await?;
        }
        all(files.into_iter().map(|(url, file)| self.move_to(url, file)).collect()).await?;
        all(others.into_iter().chain(stale).map(|url| self.delete(url)).collect()).await?;
        if is_marked { self.delete(marker).await } else { Ok(()) }
    }

    /// Claims a folder for a job's output. Readers refuse it until the marker is gone.
    async fn mark(&self, job: JobId, marker: &str, overwrites: bool) -> Result<()> {
        let id = Bytes::from(job.to_string());
        if overwrites {
            return self.request(marker)?.replace(marker, id).await;
        }
        if self.request(marker)?.create(marker, id.clone()).await? {
            return Ok(());
        }
        let there = self.request(marker)?.get(marker).await?;
        if there.is_some_and(|(_, theirs)| theirs != id) { Err(occupied(marker)) } else { Ok(()) }
    }

    async fn move_to(&self, url: String, content: Manifest) -> Result<()> {
        let staged = RemoteFile::unversioned(content.etag.0, content.bytes);
        if staged.url == url {
            return Ok(());
        }
        let Err(error) = self.request(&url)?.copy(&staged, &url).await else { return self.delete(staged.url).await };
        // Another attempt may have moved it.
        let is_gone = self.request(&url)?.head(&staged.url).await?.is_none();
        let there = self.request(&url)?.head(&url).await?;
        if is_gone && there.is_some_and(|there| there.bytes == staged.bytes) { Ok(()) } else { Err(error) }
    }

    pub(super) async fn delete(&self, url: String) -> Result<()> {
        self.request(&url)?.delete(&url).await
    }
}

async fn all(steps: Vec<impl Future<Output = Result<()>>>) -> Result<()> {
    stream::iter(steps).buffer_unordered(FILES_AT_ONCE).try_collect().await
}

fn below(folder: &str, name: &str) -> String {
    format!("{}/{name}", folder.trim_end_matches('/'))
}

fn occupied(url: &str) -> Error {
    Error::invalid(
        format!("'{url}' was written by another job, and this one's output goes to an empty folder"),
        "name another folder, or replace what is there with OVERWRITE or --overwrite",
    )
    .with_code(ErrorCode::OutputExists)
}
