//! A store of tables in memory that counts calls, and fails or interleaves when told to.
//!
//! The engine's tests include this file, and keep the objects of their mesh in it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use shoal_ports::{FilePage, StoredFile, TableFile, TableSource, TableStore};
use shoal_types::{ChunkId, Error, Etag, Format, JobId, Manifest, ObjectName, Result};

pub(super) type Files = BTreeMap<String, Manifest>;

#[derive(Default)]
pub(super) struct MemoryStore {
    pub files: Mutex<Files>,
    /// The content of the files that are published. Those that the store writes itself are inline.
    pub chunks: Mutex<HashMap<ChunkId, Bytes>>,
    /// The time of every file that the store writes itself.
    pub modified_ms: u64,
    pub calls: AtomicUsize,
    /// The files that listings have returned.
    pub listed: AtomicUsize,
    /// The call with this number takes effect, and reports a timeout.
    pub failing_call: AtomicUsize,
    /// What it reports instead of the timeout.
    pub failure: Mutex<Option<Error>>,
    /// Becomes the content of the store just before the next `create`.
    pub before_create: Mutex<Option<Files>>,
    /// While this is set, listings fail. These names then have no quorum, and surveys miss them.
    pub outage: Mutex<Option<BTreeSet<String>>>,
}

impl MemoryStore {
    pub(super) fn put(&self, name: &str, content: impl Into<Bytes>) {
        self.files.lock().insert(name.into(), self.inline(content.into()));
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.files.lock().keys().cloned().collect()
    }

    pub(super) fn fail_after(&self, calls: usize) {
        self.failing_call.store(self.calls.load(SeqCst) + calls + 1, SeqCst);
    }

    fn require_listing(&self) -> Result<()> {
        self.outage.lock().as_ref().map_or(Ok(()), |_| Err(no_quorum("a listing")))
    }

    fn has_quorum(&self, name: &str) -> bool {
        self.outage.lock().as_ref().is_none_or(|lost| !lost.contains(name))
    }

    fn inline(&self, content: Bytes) -> Manifest {
        Manifest {
            bytes: content.len() as u64,
            etag: Etag(blake3::hash(&content).to_string()),
            md5: None,
            format: Format::Bytes,
            modified_ms: self.modified_ms,
            chunks: Vec::new(),
            inline: Some(content),
            reading: None,
        }
    }

    pub(super) fn content(&self, manifest: &Manifest) -> Bytes {
        let chunks = self.chunks.lock();
        let parts: Vec<&[u8]> = manifest.chunks.iter().map(|chunk| &chunks[&chunk.id][..]).collect();
        manifest.inline.clone().unwrap_or_else(|| parts.concat().into())
    }

    fn call<T: Send + 'static>(&self, work: impl FnOnce(&mut Files) -> Result<T>) -> BoxFuture<'static, Result<T>> {
        let mut result = work(&mut self.files.lock());
        if self.calls.fetch_add(1, SeqCst) + 1 == self.failing_call.load(SeqCst) {
            let failure = self.failure.lock().clone();
            result = Err(failure.unwrap_or(Error::Timeout { what: "a call".into(), ms: 1 }));
        }
        tokio::task::yield_now().map(|()| result).boxed()
    }
}

fn no_quorum(what: &str) -> Error {
    Error::NoQuorum { what: what.into(), answered: 2, needed: 3 }
}

fn stored((name, manifest): (&String, &Manifest)) -> StoredFile {
    let source = TableSource::Object(ObjectName::new(name.as_str()).unwrap(), manifest.clone());
    let file = TableFile { name: name.clone(), source };
    StoredFile { file, bytes: manifest.bytes, modified_ms: manifest.modified_ms, etag: manifest.etag.0.clone() }
}

fn files_below<'a>(files: &'a Files, folder: &str, after: Option<&str>) -> impl Iterator<Item = StoredFile> + use<'a> {
    let prefix = format!("{}/", folder.trim_end_matches('/'));
    let from = after.map(|name| format!("{name}\0")).unwrap_or_default().max(prefix.clone());
    files.range(from..).take_while(move |(name, _)| name.starts_with(&prefix)).map(stored)
}

impl TableStore for MemoryStore {
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<StoredFile>>> {
        self.call(|files| {
            self.require_listing()?;
            let all: Vec<_> = files_below(files, folder, after).collect();
            self.listed.fetch_add(all.len(), SeqCst);
            Ok(all)
        })
    }

    fn list_page(&self, folder: &str, after: Option<&str>, limit: u32) -> BoxFuture<'static, Result<Option<FilePage>>> {
        self.call(|files| {
            self.require_listing()?;
            let page: Vec<_> = files_below(files, folder, after).take(limit as usize).collect();
            self.listed.fetch_add(page.len(), SeqCst);
            let has_more = page.len() == limit as usize;
            Ok(Some((page, has_more)))
        })
    }

    fn survey(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Option<Vec<String>>>> {
        self.call(|files| {
            let names = files_below(files, folder, after).map(|stored| stored.file.name);
            Ok(Some(names.filter(|name| self.has_quorum(name)).take(100).collect()))
        })
    }

    fn folders(&self, folder: &str) -> BoxFuture<'static, Result<Vec<String>>> {
        let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let folder_of = |name: &String| Some(name.strip_prefix(&prefix)?.split_once('/')?.0.to_owned());
        self.call(|files| Ok(files.keys().filter_map(folder_of).collect::<BTreeSet<_>>().into_iter().collect()))
    }

    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<StoredFile>>> {
        self.call(|files| match self.has_quorum(name) {
            true => Ok(files.get_key_value(name).map(stored)),
            false => Err(no_quorum(name)),
        })
    }

    fn read(&self, file: &StoredFile) -> BoxFuture<'static, Result<Bytes>> {
        self.call(|files| match files.get(&file.file.name) {
            Some(manifest) => Ok(self.content(manifest)),
            None => Err(Error::not_found("the file is gone", "")),
        })
    }

    fn create(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        self.call(|files| {
            if let Some(other) = self.before_create.lock().take() {
                *files = other;
            }
            Ok(!files.contains_key(name) && files.insert(name.into(), self.inline(content)).is_none())
        })
    }

    fn replace(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        self.put(name, content);
        self.call(|_| Ok(()))
    }

    fn copy(&self, file: &StoredFile, name: &str) -> BoxFuture<'static, Result<()>> {
        self.call(|files| {
            let content = files.get(&file.file.name).ok_or_else(|| Error::not_found("the file is gone", ""))?;
            files.insert(name.into(), content.clone());
            Ok(())
        })
    }

    fn remove(&self, file: &StoredFile) -> BoxFuture<'static, Result<()>> {
        self.call(|files| {
            if files.get(&file.file.name).is_some_and(|manifest| manifest.etag.0 == file.etag) {
                files.remove(&file.file.name);
            }
            Ok(())
        })
    }

    fn publish(&self, _: JobId, folder: &str, name: &str, content: Manifest) -> BoxFuture<'static, Result<()>> {
        self.files.lock().insert(format!("{folder}/{name}"), content);
        self.call(|_| Ok(()))
    }
}
