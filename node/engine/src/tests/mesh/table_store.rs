//! The objects of the test mesh as the store of tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, ready};
use shoal_ports::{StoredFile, TableFile, TableSource, TableStore};
use shoal_types::{JobId, Manifest, ObjectName, Result};

use super::{CUTS, Mesh};

pub(super) struct Objects(pub Arc<Mesh>);

fn stored(name: &str, manifest: &Manifest) -> StoredFile {
    let source = TableSource::Object(ObjectName::new(name).unwrap(), manifest.clone());
    let file = TableFile { name: name.into(), source };
    StoredFile { file, bytes: manifest.bytes, modified_ms: manifest.modified_ms, etag: manifest.etag.0.clone() }
}

fn done<T: Send + 'static>(value: T) -> BoxFuture<'static, Result<T>> {
    ready(Ok(value)).boxed()
}

impl TableStore for Objects {
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<StoredFile>>> {
        let (prefix, objects) = (format!("{}/", folder.trim_end_matches('/')), self.0.objects.lock().unwrap());
        let wanted = objects.iter().filter(|(name, _)| name.starts_with(&prefix) && Some(name.as_str()) > after);
        done(wanted.map(|(name, manifest)| stored(name, manifest)).collect())
    }

    fn folders(&self, folder: &str) -> BoxFuture<'static, Result<Vec<String>>> {
        let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let objects = self.0.objects.lock().unwrap();
        let folders = objects.keys().filter_map(|name| Some(name.strip_prefix(&prefix)?.split_once('/')?.0.to_owned()));
        done(folders.collect::<BTreeSet<_>>().into_iter().collect())
    }

    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<StoredFile>>> {
        done(self.0.objects.lock().unwrap().get(name).map(|manifest| stored(name, manifest)))
    }

    fn read(&self, file: &StoredFile) -> BoxFuture<'static, Result<Bytes>> {
        let manifest = file.file.manifest().unwrap();
        let chunks: Vec<Bytes> = manifest.chunks.iter().map(|chunk| self.0.read(chunk.id, None).unwrap()).collect();
        done(manifest.inline.clone().unwrap_or_else(|| chunks.concat().into()))
    }

    fn create(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        let manifest = self.0.store("plain", content, CUTS);
        let mut objects = self.0.objects.lock().unwrap();
        done(!objects.contains_key(name) && objects.insert(name.into(), manifest).is_none())
    }

    fn replace(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        let manifest = self.0.store("plain", content, CUTS);
        self.0.objects.lock().unwrap().insert(name.into(), manifest);
        done(())
    }

    fn remove(&self, file: &StoredFile) -> BoxFuture<'static, Result<()>> {
        self.0.objects.lock().unwrap().retain(|name, there| *name != file.file.name || there.etag.0 != file.etag);
        done(())
    }

    fn publish(&self, _: JobId, folder: &str, name: &str, content: Manifest) -> BoxFuture<'static, Result<()>> {
        self.0.objects.lock().unwrap().insert(format!("{folder}/{name}"), content);
        done(())
    }
}
