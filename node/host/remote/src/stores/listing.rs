//! Lists folders, without the empty objects that stand for folders.

use futures::TryStreamExt;
use object_store::ObjectMeta;
use object_store::path::Path;
use shoal_ports::RemoteFolder;
use shoal_types::{RemoteFile, Result};

use super::odd_keys::unescape_key;
use super::{Stores, file_of};
use crate::fault::Fault;
use crate::location::{Location, Service};

/// The most files in one listing. They take some 200 bytes each.
const FILES_MAX: usize = 5_000_000;

impl Stores {
    pub(crate) async fn list(&self, folder: &Location, after: Option<&str>) -> Result<Vec<RemoteFile>> {
        let offset = after.and_then(|after| after.strip_prefix(folder.base.as_str()));
        // Not every server of Azure's protocol can begin a listing at a name, nor can a directory bucket of S3.
        let takes_offset = folder.service != Service::Azure && !folder.base.as_str().contains("--x-s3");
        let offset = &offset.and_then(|key| Path::parse(key).ok()).filter(|_| takes_offset);
        let list = self.with("list", folder, |store, path| async move {
            let mut listing = match offset {
                Some(offset) => store.list_with_offset(Some(&path), offset),
                None => store.list(Some(&path)),
            };
            let mut files = Vec::new();
            while let Some(meta) = listing.try_next().await? {
                files.extend(listed_file(folder, &meta));
                if files.len() > FILES_MAX {
                    return Err(Fault::Other("it has more than five million files; name a folder in it".into()));
                }
            }
            Ok(files)
        });
        let mut files: Vec<RemoteFile> = list.await?;
        files.sort_unstable();
        files.dedup_by(|a, b| a.url == b.url);
        let is_parent = |file: &RemoteFile| {
            let inside = format!("{}/", file.url);
            files
                .get(files.partition_point(|other| other.url < inside))
                .is_some_and(|next| next.url.starts_with(&inside))
        };
        let is_wanted = |file: &RemoteFile| after.is_none_or(|after| file.url.as_str() > after);
        let kept: Vec<bool> =
            files.iter().map(|file| is_wanted(file) && (file.bytes > 0 || !is_parent(file))).collect();
        Ok(files.into_iter().zip(kept).filter_map(|(file, is_kept)| is_kept.then_some(file)).collect())
    }

    pub(crate) async fn list_folder(&self, folder: &Location) -> Result<RemoteFolder> {
        let list =
            self.with("list", folder, |store, path| async move { Ok(store.list_with_delimiter(Some(&path)).await?) });
        let listed = list.await?;
        let mut folders: Vec<String> =
            listed.common_prefixes.iter().filter_map(|prefix| listed_folder(folder, prefix)).collect();
        folders.sort_unstable();
        let is_parent = |name: &str| folders.binary_search_by(|folder| folder.as_str().cmp(name)).is_ok();
        let objects =
            listed.objects.iter().filter(|meta| meta.size > 0 || !meta.location.filename().is_some_and(is_parent));
        let mut files: Vec<RemoteFile> = objects.filter_map(|meta| listed_file(folder, meta)).collect();
        files.sort_unstable();
        Ok(RemoteFolder { folders, files })
    }
}

/// `None` for the folder itself, and for Hadoop's mark of a folder.
fn listed_file(folder: &Location, meta: &ObjectMeta) -> Option<RemoteFile> {
    let key = unescape_key(meta.location.as_ref());
    let is_marker = key == folder.key || meta.size == 0 && key.ends_with("_$folder$");
    (!is_marker).then(|| RemoteFile { url: format!("{}{key}", folder.base), ..file_of(folder, meta) })
}

/// The last part of a prefix. `None` for the folder itself, and for a part that would lead to another folder.
fn listed_folder(folder: &Location, prefix: &Path) -> Option<String> {
    let key = unescape_key(prefix.as_ref());
    let name = key.strip_suffix('/').unwrap_or(&key).rsplit('/').next()?;
    (key != folder.key && !matches!(name, "" | "." | "..")).then(|| name.to_owned())
}
