//! The stores that commands change, as the [`TableGuard`] sees them.

use std::path::{Path, PathBuf};

use futures::future::{self, BoxFuture};
use futures::{FutureExt, TryStreamExt};
use shoal_gateway::view::ObjectView;
use shoal_gateway::{Client, ClientError};
use shoal_table_guard::{Folders, ListedFile, TableGuard, real_path};
use shoal_types::{Error, LiveKind, ObjectName};

use crate::failure::Failure;
use crate::listing;

/// The mesh's objects.
pub(crate) struct MeshFolders<'a>(pub(crate) &'a Client);

/// The files of this machine. Its futures are ready at once.
struct LocalFolders;

/// Checks that these local files may be written.
pub(crate) fn check_local_writes<P: AsRef<Path>>(paths: impl IntoIterator<Item = P>) -> Result<(), Failure> {
    let names: Vec<String> = paths.into_iter().map(|path| real_path(path.as_ref())).collect();
    at_once(TableGuard(LocalFolders).check_writes(&names.iter().map(String::as_str).collect::<Vec<_>>()))
}

/// Checks that a local folder may be replaced.
pub(crate) fn check_local_overwrite(folder: &Path) -> Result<(), Failure> {
    at_once(TableGuard(LocalFolders).check_overwrite(&real_path(folder)))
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

impl Folders for MeshFolders<'_> {
    type Error = Failure;

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>, Failure>> {
        listing::objects(self.0, &format!("{folder}/")).map_ok(listed_object).try_collect().boxed()
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>, Failure>> {
        Box::pin(async move {
            let Ok(name) = ObjectName::new(name) else { return Ok(None) };
            match self.0.stat(&name).await {
                Ok(found) => Ok(Some(listed_object(found.object))),
                Err(ClientError::Shoal(Error::NotFound { .. })) => Ok(None),
                Err(error) => Err(error.into()),
            }
        })
    }

    fn may_have_files<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<bool, Failure>> {
        Box::pin(async move {
            let page = self.0.list(&format!("{folder}/"), None).await?;
            Ok(page.more || !page.objects.is_empty())
        })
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
