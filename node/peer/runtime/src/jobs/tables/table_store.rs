//! The mesh's objects as the store of tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::{FutureExt, TryStreamExt};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_ports::{BoxFuture, FilePage, StoredFile, TableFile, TableSource, TableStore};
use shoal_types::{Error, Etag, JobId, Manifest, ObjectName, Result};

use crate::jobs::tables::output::{JobFiles, in_folder};

/// Objects listed in one page.
const PAGE: u32 = 1_000;

/// Objects listed in one page while only their folders are wanted.
const FOLDERS_PAGE: u32 = 64;

/// How often a put-if-absent is tried while contention hides its outcome.
const CREATE_TRIES: u32 = 8;

impl JobFiles {
    /// The store of tables: local files if this peer is a mesh of one, or else objects.
    pub(crate) fn table_store(self: &Arc<Self>) -> Option<Arc<dyn TableStore>> {
        match &self.node.ports.files {
            Some(files) => files.table_store(),
            None => Some(Arc::new(MeshTableStore(self.clone()))),
        }
    }

    async fn put_whole(self: &Arc<Self>, name: &str, content: Bytes, condition: PutCondition) -> Result<()> {
        self.objects.put_record(ObjectName::new(name)?, content, condition).await
    }
}

struct MeshTableStore(Arc<JobFiles>);

impl TableStore for MeshTableStore {
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<StoredFile>>> {
        let (job_files, prefix, mut after) = (self.0.clone(), prefix_of(folder), after.map(str::to_owned));
        async move {
            let mut files = Vec::new();
            loop {
                let (entries, more) = job_files.metadata.list(&prefix, after.as_deref(), PAGE).await?;
                after = entries.last().map(|entry| entry.name.to_string());
                files.extend(entries.into_iter().map(|entry| stored_file(entry.name, entry.manifest)));
                if !more || after.is_none() {
                    return Ok(files);
                }
            }
        }
        .boxed()
    }

    fn list_page(&self, folder: &str, after: Option<&str>, limit: u32) -> BoxFuture<'static, Result<Option<FilePage>>> {
        let (job_files, prefix, after) = (self.0.clone(), prefix_of(folder), after.map(str::to_owned));
        async move {
            let (entries, more) = job_files.metadata.list(&prefix, after.as_deref(), limit).await?;
            let has_more = more && !entries.is_empty();
            Ok(Some((entries.into_iter().map(|entry| stored_file(entry.name, entry.manifest)).collect(), has_more)))
        }
        .boxed()
    }

    fn survey(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Option<Vec<String>>>> {
        let job_files = self.0.clone();
        let folder = folder.to_owned();
        let after = after.map(str::to_owned);
        async move {
            let names = job_files.metadata.survey_names(&folder, after.as_deref()).await?;
            Ok(Some(names.iter().map(ObjectName::to_string).collect()))
        }
        .boxed()
    }

    fn folders(&self, folder: &str) -> BoxFuture<'static, Result<Vec<String>>> {
        let (job_files, prefix) = (self.0.clone(), prefix_of(folder));
        async move {
            let (mut folders, mut after) = (BTreeSet::new(), None::<String>);
            loop {
                let (entries, more) = job_files.metadata.list(&prefix, after.as_deref(), FOLDERS_PAGE).await?;
                for entry in &entries {
                    let name = entry.name.as_str();
                    after = Some(match name.get(prefix.len()..).and_then(|rest| rest.split_once('/')) {
                        Some((folder, _)) => {
                            folders.insert(folder.to_owned());
                            // The next page begins behind all else in this folder.
                            format!("{prefix}{folder}/{}", char::MAX).max(name.to_owned())
                        }
                        None => name.to_owned(),
                    });
                }
                if !more || entries.is_empty() {
                    return Ok(folders.into_iter().collect());
                }
            }
        }
        .boxed()
    }

    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<StoredFile>>> {
        let (job_files, name) = (self.0.clone(), ObjectName::new(name));
        async move {
            let Ok(name) = name else { return Ok(None) };
            Ok(job_files.metadata.read(&name).await?.map(|manifest| stored_file(name, manifest)))
        }
        .boxed()
    }

    fn read(&self, file: &StoredFile) -> BoxFuture<'static, Result<Bytes>> {
        let pieces = file.file.manifest().map(|manifest| self.0.objects.read(manifest, None));
        async move {
            let pieces = pieces.ok_or_else(|| Error::bug("a local file among the mesh's objects"))?;
            Ok(pieces.try_collect::<BytesMut>().await?.freeze())
        }
        .boxed()
    }

    fn create(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        let (job_files, name) = (self.0.clone(), name.to_owned());
        async move {
            for _ in 0..CREATE_TRIES {
                match job_files.put_whole(&name, content.clone(), PutCondition::IfAbsent).await {
                    Ok(()) => return Ok(true),
                    Err(error @ Error::Conflict { .. }) if error.is_in_doubt() => {}
                    Err(Error::Conflict { .. }) => return Ok(false),
                    Err(error) => return Err(error),
                }
            }
            Err(job_files.node.not_ready("too many write one name at once"))
        }
        .boxed()
    }

    fn replace(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        let (job_files, name) = (self.0.clone(), name.to_owned());
        async move { job_files.put_whole(&name, content, PutCondition::Always).await }.boxed()
    }

    fn copy(&self, file: &StoredFile, name: &str) -> BoxFuture<'static, Result<()>> {
        let (job_files, name, content) = (self.0.clone(), ObjectName::new(name), file.file.manifest().cloned());
        async move {
            let content = content.ok_or_else(|| Error::bug("a local file among the mesh's objects"))?;
            job_files.objects.name(&name?, &content).await
        }
        .boxed()
    }

    fn remove(&self, file: &StoredFile) -> BoxFuture<'static, Result<()>> {
        let (job_files, name) = (self.0.clone(), ObjectName::new(file.file.name.as_str()));
        let terms = PutCondition::IfMatch(Etag(file.etag.clone())).into();
        async move {
            match job_files.metadata.remove(&name?, &terms, false).await {
                Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => Ok(()),
                other => other.map(drop),
            }
        }
        .boxed()
    }

    fn purge(&self, folder: &str, is_wanted: fn(&str) -> bool) -> BoxFuture<'static, Result<()>> {
        let (job_files, prefix) = (self.0.clone(), prefix_of(folder));
        async move {
            let (mut after, mut has_more) = (None, true);
            while has_more {
                let (versions, more) = job_files.metadata.list_versions_and_markers(&prefix, after, PAGE).await?;
                let names: BTreeSet<&ObjectName> = versions.iter().map(|version| &version.name).collect();
                for name in names {
                    if name.as_str().strip_prefix(&prefix).is_some_and(is_wanted) {
                        job_files.metadata.purge_versions(name, None).await?;
                    }
                }
                after = versions.last().map(|version| version.place.clone());
                has_more = more && after.is_some();
            }
            // Results are kept by bucket, so any name in the folder stands for all.
            job_files.kept_results.purge_results(&ObjectName::new(format!("{prefix}file").as_str())?).await
        }
        .boxed()
    }

    fn publish(&self, _: JobId, folder: &str, name: &str, content: Manifest) -> BoxFuture<'static, Result<()>> {
        let (job_files, name) = (self.0.clone(), in_folder(folder, name));
        async move { job_files.objects.name(&name?, &job_files.dated_now(content)).await }.boxed()
    }
}

fn prefix_of(folder: &str) -> String {
    match folder.trim_end_matches('/') {
        "" => String::new(),
        folder => format!("{folder}/"),
    }
}

fn stored_file(name: ObjectName, manifest: Manifest) -> StoredFile {
    let (bytes, modified_ms, etag) = (manifest.bytes, manifest.modified_ms, manifest.etag.0.clone());
    let file = TableFile { name: name.to_string(), source: TableSource::Object(name, manifest) };
    StoredFile { file, bytes, modified_ms, etag }
}
