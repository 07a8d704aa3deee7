//! Stores, reads, lists and removes the objects of a mesh.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use shoal_ports::Spawner;
use shoal_runtime::{ContentOptions, PutCondition};
use shoal_table_guard::{Folders, TableGuard};
use shoal_types::{Error, ObjectName, Result};
use walkdir::WalkDir;

use crate::Mesh;
use crate::host::data_dir::file_error;
use crate::parts::MeshParts;

/// Files that are put at the same time.
const PUTS_AT_ONCE: usize = 8;

/// The bytes of a file that are read at once.
const READ_BYTES: usize = 1 << 20;

/// Names in one page of a listing.
const PAGE: u32 = 1_000;

type Body = BoxStream<'static, Result<Bytes>>;

impl Mesh {
    /// Stores a local file, or all files below a local folder, and returns the names of the objects in order.
    ///
    /// A name begins with its bucket, which needs no creating. The files of a folder go below `name`, and so does a
    /// single file if `name` ends in `/`. Links are followed. Objects of the same names are replaced, and others stay.
    /// It returns when all copies are on disk.
    ///
    /// # Errors
    /// If a file cannot be read, a name lies in a table, or a file is Parquet or Arrow, which `shoal put` stores. Some
    /// of the other files may be stored by then.
    pub async fn put(&self, name: &str, path: impl AsRef<Path>) -> Result<Vec<String>> {
        let (name, path) = (name.to_owned(), path.as_ref().to_owned());
        let files = self.parts.spawner.run_blocking(move || files_at(&name, &path)).await;
        self.put_files(files.ok_or(Error::Cancelled)??).await
    }

    async fn put_files(&self, files: Vec<(ObjectName, PathBuf)>) -> Result<Vec<String>> {
        let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
        self.parts.retry(|| async { TableGuard(self.peer.clone()).check_writes(&names).await }).await?;
        let puts: Vec<_> = files.iter().map(|(name, path)| self.put_file(name, path)).collect();
        stream::iter(puts).buffer_unordered(PUTS_AT_ONCE).try_collect::<()>().await?;
        Ok(names.into_iter().map(str::to_owned).collect())
    }

    async fn put_file(&self, name: &ObjectName, path: &Path) -> Result<()> {
        self.parts
            .retry(|| async { self.put_body(name, read_file(self.parts.spawner.clone(), path).await?).await })
            .await
    }

    /// Stores bytes as one object, as [`Mesh::put`] does a file.
    pub async fn put_bytes(&self, name: &str, bytes: impl Into<Bytes>) -> Result<()> {
        let (name, bytes) = (object_name(name)?, bytes.into());
        self.parts
            .retry(|| async {
                TableGuard(self.peer.clone()).check_writes(&[name.as_str()]).await?;
                self.put_body(&name, stream::iter([Ok(bytes.clone())]).boxed()).await
            })
            .await
    }

    async fn put_body(&self, name: &ObjectName, body: Body) -> Result<()> {
        self.peer.put(name.clone(), ContentOptions::default(), PutCondition::Always, body).await.map(drop)
    }

    /// All bytes of an object.
    pub async fn get(&self, name: &str) -> Result<Vec<u8>> {
        self.parts.get(name).await
    }

    /// The bytes of an object piece by piece, each verified.
    pub async fn get_stream(&self, name: &str) -> Result<BoxStream<'static, Result<Bytes>>> {
        self.parts.get_stream(name).await
    }

    /// The names of the objects that begin with `prefix`, in order.
    pub async fn list(&self, prefix: &str) -> Result<Vec<String>> {
        let mut names = Vec::<String>::new();
        loop {
            let (page, has_more) = self
                .parts
                .retry(|| self.peer.list_without_contents(prefix.to_owned(), names.last().cloned(), PAGE))
                .await?;
            names.extend(page.iter().map(|entry| entry.name.to_string()));
            if !has_more || page.is_empty() {
                return Ok(names);
            }
        }
    }

    /// Removes one object, and returns whether it was there.
    ///
    /// # Errors
    /// If it is a part of a table, or a stream.
    pub async fn remove(&self, name: &str) -> Result<bool> {
        let name = object_name(name)?;
        self.parts
            .retry(|| async {
                if let Some(kind) = self.peer.find(name.as_str()).await?.and_then(|found| found.live_kind) {
                    return Err(kind.is_no_object(name.as_str()));
                }
                TableGuard(self.peer.clone()).check_removals(&[name.as_str()]).await?;
                self.peer.remove(name.clone(), PutCondition::Always).await
            })
            .await
    }
}

impl MeshParts {
    pub(crate) async fn get(&self, name: &str) -> Result<Vec<u8>> {
        let append = |mut all: Vec<u8>, piece: Bytes| {
            all.extend_from_slice(&piece);
            futures::future::ok(all)
        };
        self.retry(|| async { self.get_stream(name).await?.try_fold(Vec::new(), append).await }).await
    }

    pub async fn get_stream(&self, name: &str) -> Result<Body> {
        match self.peer.get(object_name(name)?, None).await {
            Err(error @ Error::NotFound { .. }) => Err(error.with_hint("see what there is with Mesh::list")),
            found => Ok(found?.1),
        }
    }
}

fn object_name(name: &str) -> Result<ObjectName> {
    ObjectName::new(name)?.for_clients()
}

/// The files at a path, each with the name that it gets, in the order of these. It blocks.
fn files_at(name: &str, root: &Path) -> Result<Vec<(ObjectName, PathBuf)>> {
    let mut files = Vec::new();
    for entry in WalkDir::new(root).follow_links(true) {
        let entry = entry.map_err(|error| match error.io_error() {
            Some(cause) => file_error("read", error.path().unwrap_or(root), cause),
            None => Error::invalid(error.to_string(), "take the link away"),
        })?;
        if entry.file_type().is_dir() {
            continue;
        }
        let path = entry.path();
        if !entry.file_type().is_file() {
            return Err(Error::invalid(format!("'{}' is no regular file", path.display()), "put bytes with put_bytes"));
        }
        let below =
            if entry.depth() == 0 { entry.file_name().as_ref() } else { path.strip_prefix(root).unwrap_or(path) };
        let not_text = || Error::invalid(format!("the file name '{}' is not UTF-8", path.display()), "rename it");
        let full = match entry.depth() == 0 && name.contains('/') && !name.ends_with('/') {
            true => name.to_owned(),
            false => {
                let below = below.to_str().ok_or_else(not_text)?.replace(std::path::MAIN_SEPARATOR, "/");
                format!("{}/{below}", name.trim_end_matches('/'))
            }
        };
        files.push((object_name(&full)?, path.to_owned()));
    }
    files.sort();
    Ok(files)
}

async fn read_file(spawner: Arc<dyn Spawner>, path: &Path) -> Result<Body> {
    let path = path.to_owned();
    let open = move || File::open(&path).map_err(|error| file_error("read", &path, &error)).map(|file| (file, path));
    let opened = spawner.run_blocking(open).await.ok_or(Error::Cancelled)??;
    let next = move |(file, path): (File, PathBuf)| {
        let spawner = spawner.clone();
        let read = move || {
            let piece = read_piece(&file).map_err(|error| file_error("read", &path, &error))?;
            Ok((!piece.is_empty()).then_some((piece, (file, path))))
        };
        async move { spawner.run_blocking(read).await.ok_or(Error::Cancelled)? }
    };
    Ok(stream::try_unfold(opened, next).fuse().boxed())
}

/// The next bytes of a file; none at its end. It blocks.
fn read_piece(file: &File) -> io::Result<Bytes> {
    let mut piece = Vec::with_capacity(READ_BYTES);
    file.take(READ_BYTES as u64).read_to_end(&mut piece)?;
    Ok(piece.into())
}
