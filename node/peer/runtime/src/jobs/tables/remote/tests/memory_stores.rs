//! A store in memory, and an engine that has nothing but this store.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use shoal_ports::{ByteStream, Compute, Cutter, FrameStream, Planning, RemoteFolder, RemoteStores, TaskIo};
use shoal_types::{
    Error, Format, JobId, JobPlan, OutputId, Query, RemoteFile, RemoteStats, Result, TaskReport, TaskSpec,
};

#[derive(Clone, Default)]
pub(super) struct MemoryStores {
    pub files: Arc<Mutex<BTreeMap<String, Bytes>>>,
    /// Writing this URL fails.
    pub broken: Arc<Mutex<String>>,
}

impl MemoryStores {
    pub(super) fn put(&self, url: &str, content: impl Into<Bytes>) -> Result<RemoteFile> {
        if *self.broken.lock() == url {
            return Err(Error::invalid("the store is down", ""));
        }
        let content = content.into();
        self.files.lock().insert(url.to_owned(), content.clone());
        Ok(describe(url, &content))
    }

    fn find(&self, url: &str) -> Option<(RemoteFile, Bytes)> {
        self.files.lock().get(url).map(|content| (describe(url, content), content.clone()))
    }

    fn below(&self, folder: &str) -> Vec<RemoteFile> {
        let (files, prefix) = (self.files.lock(), format!("{}/", folder.trim_end_matches('/')));
        files.iter().filter(|(url, _)| url.starts_with(&prefix)).map(|(url, content)| describe(url, content)).collect()
    }
}

fn describe(url: &str, content: &Bytes) -> RemoteFile {
    RemoteFile { version: blake3::hash(content).to_string(), ..RemoteFile::unversioned(url, content.len() as u64) }
}

impl RemoteStores for MemoryStores {
    fn check(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn head(&self, url: &str) -> BoxFuture<'static, Result<Option<RemoteFile>>> {
        ready(Ok(self.find(url).map(|(file, _)| file))).boxed()
    }

    fn list(&self, folder: &str, _: Option<&str>) -> BoxFuture<'static, Result<Vec<RemoteFile>>> {
        ready(Ok(self.below(folder))).boxed()
    }

    fn list_folder(&self, folder: &str) -> BoxFuture<'static, Result<RemoteFolder>> {
        let mut listed = RemoteFolder::default();
        for file in self.below(folder) {
            match file.url[folder.len()..].split_once('/') {
                Some((name, _)) => listed.folders.push(name.to_owned()),
                None => listed.files.push(file),
            }
        }
        listed.folders.dedup();
        ready(Ok(listed)).boxed()
    }

    fn read(&self, file: &RemoteFile, range: Range<u64>) -> BoxFuture<'static, Result<Bytes>> {
        let found = self.find(&file.url).filter(|(now, _)| file.version.is_empty() || now.version == file.version);
        let bytes = found.map(|(_, content)| content.slice(range.start as usize..range.end as usize));
        ready(bytes.ok_or_else(|| file.changed())).boxed()
    }

    fn stream(&self, file: &RemoteFile) -> ByteStream {
        stream::once(self.read(file, 0..file.bytes)).boxed()
    }

    fn call(&self, _: &str) -> BoxFuture<'static, Result<(u16, Bytes)>> {
        ready(Ok((404, Bytes::new()))).boxed()
    }

    fn get(&self, url: &str) -> BoxFuture<'static, Result<Option<(RemoteFile, Bytes)>>> {
        ready(Ok(self.find(url))).boxed()
    }

    fn create(&self, url: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        ready(if self.find(url).is_some() { Ok(false) } else { self.put(url, content).map(|_| true) }).boxed()
    }

    fn replace(&self, url: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        ready(self.put(url, content).map(drop)).boxed()
    }

    fn upload(&self, url: &str, content: ByteStream) -> BoxFuture<'static, Result<RemoteFile>> {
        let (this, url) = (self.clone(), url.to_owned());
        async move { this.put(&url, content.try_collect::<Vec<Bytes>>().await?.concat()) }.boxed()
    }

    fn delete(&self, url: &str) -> BoxFuture<'static, Result<()>> {
        self.files.lock().remove(url);
        ready(Ok(())).boxed()
    }

    fn stats(&self) -> RemoteStats {
        RemoteStats::default()
    }
}

impl Compute for MemoryStores {
    fn remote(&self) -> Option<Arc<dyn RemoteStores>> {
        Some(Arc::new(self.clone()))
    }

    fn plan(&self, _: Query, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        unreachable!("no query is planned")
    }

    fn run(&self, _: TaskSpec, _: Bytes, _: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        unreachable!("no task is run")
    }

    fn output(&self, _: OutputId, _: u32) -> Result<FrameStream> {
        unreachable!("no task is run")
    }

    fn release(&self, _: JobId) {}

    fn forget(&self, _: JobId) {}

    fn cutter(&self, _: &str, _: Format) -> Box<dyn Cutter> {
        unreachable!("no object is put")
    }

    fn ends_record(&self, _: &str, _: Format, _: &[u8]) -> bool {
        false
    }
}
