//! A store in memory that counts calls, and fails or interleaves when told to.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use shoal_ports::{StoredFile, TableFile, TableSource, TableStore};
use shoal_types::{Error, JobId, Manifest, Result};

pub(super) type Files = BTreeMap<String, Bytes>;

#[derive(Default)]
pub(super) struct MemoryStore {
    pub files: Mutex<Files>,
    pub calls: AtomicUsize,
    /// The call with this number takes effect, and reports a timeout.
    pub failing_call: AtomicUsize,
    /// Becomes the content of the store just before the next `create`.
    pub before_create: Mutex<Option<Files>>,
}

impl MemoryStore {
    pub(super) fn put(&self, name: &str, content: impl Into<Bytes>) {
        self.files.lock().unwrap().insert(name.into(), content.into());
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.files.lock().unwrap().keys().cloned().collect()
    }

    pub(super) fn fail_after(&self, calls: usize) {
        self.failing_call.store(self.calls.load(SeqCst) + calls + 1, SeqCst);
    }

    fn call<T: Send + 'static>(&self, work: impl FnOnce(&mut Files) -> Result<T>) -> BoxFuture<'static, Result<T>> {
        let mut result = work(&mut self.files.lock().unwrap());
        if self.calls.fetch_add(1, SeqCst) + 1 == self.failing_call.load(SeqCst) {
            result = Err(Error::Timeout { what: "a call".into(), ms: 1 });
        }
        tokio::task::yield_now().map(|()| result).boxed()
    }
}

fn stored((name, content): (&String, &Bytes)) -> StoredFile {
    let bytes = content.len() as u64;
    let file = TableFile { name: name.clone(), source: TableSource::Local { path: name.clone(), bytes } };
    StoredFile { file, bytes, modified_ms: 1_000, etag: blake3::hash(content).to_string() }
}

impl TableStore for MemoryStore {
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<StoredFile>>> {
        let is_listed = |name: &str| name.starts_with(&format!("{folder}/")) && Some(name) > after;
        self.call(|files| Ok(files.iter().filter(|(name, _)| is_listed(name)).map(stored).collect()))
    }

    fn folders(&self, _: &str) -> BoxFuture<'static, Result<Vec<String>>> {
        self.call(|_| Err(Error::bug("the log lists no folders")))
    }

    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<StoredFile>>> {
        self.call(|files| Ok(files.get_key_value(name).map(stored)))
    }

    fn read(&self, file: &StoredFile) -> BoxFuture<'static, Result<Bytes>> {
        self.call(|files| files.get(&file.file.name).cloned().ok_or(Error::not_found("the file is gone", "")))
    }

    fn create(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        self.call(|files| {
            if let Some(other) = self.before_create.lock().unwrap().take() {
                *files = other;
            }
            Ok(!files.contains_key(name) && files.insert(name.into(), content).is_none())
        })
    }

    fn replace(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        self.put(name, content);
        self.call(|_| Ok(()))
    }

    fn remove(&self, file: &StoredFile) -> BoxFuture<'static, Result<()>> {
        self.call(|files| {
            files.retain(|name, content| *name != file.file.name || stored((name, content)) != *file);
            Ok(())
        })
    }

    fn publish(&self, _: JobId, _: &str, _: &str, _: Manifest) -> BoxFuture<'static, Result<()>> {
        self.call(|_| Err(Error::bug("the log publishes nothing")))
    }
}
