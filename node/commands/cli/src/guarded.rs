//! The stores that commands change, as the [`TableGuard`] sees them.

use std::path::{Path, PathBuf};

use futures::future::{self, BoxFuture};
use futures::{FutureExt, StreamExt, TryStreamExt};
use shoal_gateway::view::ObjectView;
use shoal_gateway::{Client, ClientError};
use shoal_table_guard::{Folders, ListedFile, TableGuard, real_path};
use shoal_types::{Error, LiveKind, ObjectName};

use crate::failure::Failure;
use crate::selection::last_segment;
use crate::{listing, transfer};

/// With more names than this, one listing of their folder may cost less than a look into each subfolder.
const FEW_NAMES: usize = 8;

/// The objects that such a listing may have for each name.
const LISTED_PER_NAME: usize = 100;

/// The mesh's objects.
pub(crate) struct MeshFolders<'a> {
    client: &'a Client,
    /// A prefix with all objects below it, in byte order. It answers in place of the mesh.
    listed: Option<(String, Vec<ListedFile>)>,
}

/// The files of this machine. Its futures are ready at once.
struct LocalFolders;

/// Returns a guard of the mesh's objects, to check these names with.
pub(crate) async fn mesh_guard<'a>(client: &'a Client, names: &[&str]) -> Result<TableGuard<MeshFolders<'a>>, Failure> {
    let (mut listed, files_max) = (None, names.len() * LISTED_PER_NAME);
    if let Some(prefix) = common_folder(names).filter(|_| names.len() > FEW_NAMES) {
        let files = listing::objects(client, prefix).map_ok(listed_object).take(files_max);
        match files.try_collect::<Vec<_>>().await {
            Ok(files) => listed = (files.len() < files_max).then(|| (prefix.to_owned(), files)),
            Err(failure) if MeshFolders::is_out_of_reach(&failure) => {}
            // The guard then looks into each folder by a survey.
            Err(_) if client.survey(prefix, None).await.is_ok() => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(TableGuard(MeshFolders { client, listed }))
}

/// Checks that these plain local files may be written.
pub(crate) fn check_local_writes<P: AsRef<Path>>(paths: impl IntoIterator<Item = P>) -> Result<(), Failure> {
    at_once(check_local_copies(paths, async |_| Ok(false)))
}

/// Like [`TableGuard::check_copies`], for local paths.
pub(crate) async fn check_local_copies<P: AsRef<Path>>(
    paths: impl IntoIterator<Item = P>,
    is_unchanged: impl AsyncFn(usize) -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let names: Vec<String> = paths.into_iter().map(|path| real_path(path.as_ref())).collect();
    TableGuard(LocalFolders).check_copies(&Vec::from_iter(names.iter().map(String::as_str)), is_unchanged).await
}

/// Checks that a local folder may be replaced.
pub(crate) fn check_local_overwrite(folder: &Path) -> Result<(), Failure> {
    at_once(TableGuard(LocalFolders).check_overwrite(&real_path(folder)))
}

/// Whether a copy names its destination in full, and keeps the file's name. So a table's lost file is put back.
pub(crate) fn puts_back(source: &str, target: &str) -> bool {
    last_segment(source) == last_segment(target) && target.contains('/')
}

/// Whether an object has the content of a local file.
pub(crate) async fn has_content_of(client: &Client, name: &ObjectName, path: &Path) -> Result<bool, Failure> {
    Ok(client.stat(name).await?.object.etag == transfer::hash_file(path).await?)
}

/// The deepest folder that all names lie in, with its slash.
fn common_folder<'a>(names: &[&'a str]) -> Option<&'a str> {
    let (first, last) = (names.iter().min()?, names.iter().max()?);
    first.rmatch_indices('/').map(|(at, _)| &first[..=at]).find(|folder| last.starts_with(folder))
}

fn at_once(check: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let (mut check, mut context) = (std::pin::pin!(check), std::task::Context::from_waker(std::task::Waker::noop()));
    loop {
        // A combinator may yield between futures that are ready.
        if let std::task::Poll::Ready(outcome) = check.as_mut().poll(&mut context) {
            return outcome;
        }
    }
}

impl MeshFolders<'_> {
    /// The objects that begin with a prefix, if they were listed.
    fn known(&self, prefix: &str) -> Option<&[ListedFile]> {
        let (_, files) = self.listed.as_ref().filter(|(listed, _)| prefix.starts_with(listed))?;
        let rest = &files[files.partition_point(|file| file.name.as_str() < prefix)..];
        Some(&rest[..rest.partition_point(|file| file.name.starts_with(prefix))])
    }
}

impl Folders for MeshFolders<'_> {
    type Error = Failure;

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>, Failure>> {
        let prefix = format!("{folder}/");
        match self.known(&prefix) {
            Some(files) => future::ok(files.to_vec()).boxed(),
            None => listing::objects(self.client, &prefix).map_ok(listed_object).try_collect().boxed(),
        }
    }

    fn list_page<'a>(
        &'a self,
        folder: &'a str,
        after: Option<&'a str>,
    ) -> BoxFuture<'a, Result<(Vec<ListedFile>, bool), Failure>> {
        Box::pin(async move {
            let prefix = format!("{folder}/");
            if let Some(files) = self.known(&prefix) {
                return Ok((files.to_vec(), false));
            }
            let page = self.client.list(&prefix, after).await?;
            Ok((page.objects.into_iter().map(listed_object).collect(), page.more))
        })
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>, Failure>> {
        Box::pin(async move {
            if let Some(files) = self.known(name) {
                return Ok(files.first().filter(|file| file.name == name).cloned());
            }
            let Ok(name) = ObjectName::new(name) else { return Ok(None) };
            match self.client.stat(&name).await {
                Ok(found) => Ok(Some(listed_object(found.object))),
                Err(ClientError::Shoal(Error::NotFound { .. })) => Ok(None),
                Err(error) => Err(error.into()),
            }
        })
    }

    fn may_have_files<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<bool, Failure>> {
        Box::pin(async move {
            let prefix = format!("{folder}/");
            if let Some(files) = self.known(&prefix) {
                return Ok(!files.is_empty());
            }
            let page = self.client.list(&prefix, None).await?;
            Ok(page.more || !page.objects.is_empty())
        })
    }

    fn survey<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Option<Vec<String>>> {
        self.client.survey(folder, after).map(Result::ok).boxed()
    }

    fn is_out_of_reach(failure: &Failure) -> bool {
        !failure.is_mesh_error()
    }
}

fn listed_object(object: ObjectView) -> ListedFile {
    ListedFile { live_kind: LiveKind::of_etag(&object.etag), name: object.name }
}

impl Folders for LocalFolders {
    type Error = Failure;

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>, Failure>> {
        future::ready(local_files(folder.into())).boxed()
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>, Failure>> {
        future::ok(Path::new(name).is_file().then(|| ListedFile { name: name.into(), live_kind: None })).boxed()
    }

    fn may_have_files<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<bool, Failure>> {
        future::ok(Path::new(folder).is_dir()).boxed()
    }

    fn is_out_of_reach(_: &Failure) -> bool {
        true
    }
}

/// Links to folders are not followed: removing one leaves its files.
fn local_files(top: PathBuf) -> Result<Vec<ListedFile>, Failure> {
    let (mut files, mut waiting) = (Vec::new(), Vec::from_iter(top.is_dir().then_some(top)));
    while let Some(folder) = waiting.pop() {
        let entries = std::fs::read_dir(&folder).and_then(Iterator::collect::<std::io::Result<Vec<_>>>);
        for entry in entries.map_err(|error| Failure::file("list", &folder, &error))? {
            match entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                true => waiting.push(entry.path()),
                false => files.push(ListedFile { name: entry.path().to_string_lossy().into(), live_kind: None }),
            }
        }
    }
    Ok(files)
}
