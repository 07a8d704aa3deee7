//! The store of tables that also takes URLs as names.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use shoal_ports::{BoxFuture, FilePage, StoredFile, TableFile, TableSource, TableStore};
use shoal_types::{JobId, Manifest, RemoteFile, RemoteStats, Result, is_remote_url, is_web_url};

use super::RemoteFiles;

impl RemoteFiles {
    /// The peer's store of tables, with other stores beside it.
    pub(crate) fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        Some(Arc::new(RoutingTableStore { home: self.job_files.table_store()?, remote: self.clone() }))
    }
}

/// Sends URLs to their stores, and all other names to the mesh or to local files.
struct RoutingTableStore {
    home: Arc<dyn TableStore>,
    remote: RemoteFiles,
}

impl TableStore for RoutingTableStore {
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<StoredFile>>> {
        if !is_remote_url(folder) {
            return self.home.list(folder, after);
        }
        if is_web_url(folder) {
            return futures::future::ok(Vec::new()).boxed();
        }
        let listed = self.remote.request(folder).map(|stores| stores.list(folder, after));
        async move { Ok(listed?.await?.into_iter().map(stored_file).collect()) }.boxed()
    }

    fn list_page(&self, folder: &str, after: Option<&str>, limit: u32) -> BoxFuture<'static, Result<Option<FilePage>>> {
        if is_remote_url(folder) {
            futures::future::ok(None).boxed()
        } else {
            self.home.list_page(folder, after, limit)
        }
    }

    fn survey(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Option<Vec<String>>>> {
        if is_remote_url(folder) { futures::future::ok(None).boxed() } else { self.home.survey(folder, after) }
    }

    fn folders(&self, folder: &str) -> BoxFuture<'static, Result<Vec<String>>> {
        if !is_remote_url(folder) {
            return self.home.folders(folder);
        }
        let listed = self.remote.request(folder).map(|stores| stores.list_folder(folder));
        async move { Ok(listed?.await?.folders) }.boxed()
    }

    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<StoredFile>>> {
        if !is_remote_url(name) {
            return self.home.find(name);
        }
        let found = self.remote.request(name).map(|stores| stores.head(name));
        async move { Ok(found?.await?.map(stored_file)) }.boxed()
    }

    fn read(&self, file: &StoredFile) -> BoxFuture<'static, Result<Bytes>> {
        let TableSource::Remote(file) = &file.file.source else { return self.home.read(file) };
        let (remote, file) = (self.remote.clone(), file.clone());
        async move { Ok(remote.read(&file, 0..file.bytes).await?.0) }.boxed()
    }

    fn create(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        if !is_remote_url(name) {
            return self.home.create(name, content);
        }
        self.remote.count(RemoteStats { written_bytes: content.len() as u64, ..RemoteStats::default() });
        let (checked, remote, name) = (self.check_create(name), self.remote.clone(), name.to_owned());
        async move {
            checked.await?;
            remote.request(&name)?.create(&name, content).await
        }
        .boxed()
    }

    fn check_create(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        if !is_remote_url(name) {
            return self.home.check_create(name);
        }
        let checked = self.remote.job_files.remote_blocks.remote_stores(name).map(|stores| stores.check_create(name));
        async move { checked?.await }.boxed()
    }

    fn replace(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        if !is_remote_url(name) {
            return self.home.replace(name, content);
        }
        self.remote.count(RemoteStats { written_bytes: content.len() as u64, ..RemoteStats::default() });
        let replaced = self.remote.request(name).map(|stores| stores.replace(name, content));
        async move { replaced?.await }.boxed()
    }

    fn copy(&self, file: &StoredFile, name: &str) -> BoxFuture<'static, Result<()>> {
        let TableSource::Remote(file) = &file.file.source else { return self.home.copy(file, name) };
        let copied = self.remote.request(name).map(|stores| stores.copy(file, name));
        async move { copied?.await }.boxed()
    }

    fn remove(&self, file: &StoredFile) -> BoxFuture<'static, Result<()>> {
        let TableSource::Remote(file) = &file.file.source else { return self.home.remove(file) };
        let (remote, file) = (self.remote.clone(), file.clone());
        async move {
            // Few stores delete on a condition, so this looks first.
            let there = remote.request(&file.url)?.head(&file.url).await?;
            match there.filter(|there| there.version == file.version) {
                Some(_) => remote.delete(file.url).await,
                None => Ok(()),
            }
        }
        .boxed()
    }

    fn purge(&self, folder: &str, is_wanted: fn(&str) -> bool) -> BoxFuture<'static, Result<()>> {
        if is_remote_url(folder) { futures::future::ok(()).boxed() } else { self.home.purge(folder, is_wanted) }
    }

    fn publish(&self, job: JobId, folder: &str, name: &str, content: Manifest) -> BoxFuture<'static, Result<()>> {
        if !is_remote_url(folder) {
            return self.home.publish(job, folder, name, content);
        }
        let (remote, folder, name) = (self.remote.clone(), folder.to_owned(), name.to_owned());
        async move { remote.publish_one(&folder, &name, content).await }.boxed()
    }
}

fn stored_file(file: RemoteFile) -> StoredFile {
    let (bytes, modified_ms, etag) = (file.bytes, file.modified_ms, file.version.clone());
    StoredFile { file: TableFile::remote(file), bytes, modified_ms, etag }
}
