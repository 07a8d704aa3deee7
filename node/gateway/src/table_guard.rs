//! Asks the [`TableGuard`] before a request writes an object.

use axum::http::HeaderMap;
use futures::future::{BoxFuture, join_all};
use shoal_runtime::Peer;
use shoal_table_guard::{Folders, ListedFile, TableGuard};
use shoal_types::{Error, ErrorClass, Format, ObjectName, Result};

use crate::GUARD_HEADER;

/// The names in one page of a listing.
const PAGE_NAMES: u32 = 1000;

/// Every Delta table has its first commit or a checkpoint, and a view has its definition.
const TABLE_FILES: [&str; 3] =
    ["_delta_log/00000000000000000000.json", "_delta_log/_last_checkpoint", "_shoal_view.json"];

/// Refuses a name that is a table's, or with the header `x-shoal-guard: folders` one that lies in a table.
pub(crate) async fn check_write(peer: &Peer, name: &ObjectName, headers: &HeaderMap) -> Result<()> {
    let (guard, names) = (TableGuard(PeerFolders(peer)), [name.as_str()]);
    match headers.get(GUARD_HEADER).map_or(&b"name"[..], |value| value.as_bytes()) {
        b"none" => Ok(()),
        // No table is named like a file of rows, so most writes pay nothing.
        b"name" if Format::of_name(name.as_str()) != Format::Bytes => Ok(()),
        b"name" if !may_be_table(peer, name).await => Ok(()),
        b"name" => guard.check_names(&names).await,
        b"folders" => guard.check_writes(&names).await,
        _ => Err(Error::invalid(format!("the header {GUARD_HEADER} is not understood"), "it is name, folders or none")),
    }
}

/// Reads single names. A listing would ask every member, and make each write wait for one that is frozen.
async fn may_be_table(peer: &Peer, name: &ObjectName) -> bool {
    let files = TABLE_FILES.iter().filter_map(|file| ObjectName::new(format!("{name}/{file}")).ok());
    let reads: Vec<_> =
        files.filter(|file| peer.caller().check_read(file.as_str()).is_ok()).map(|file| peer.stat(file)).collect();
    join_all(reads).await.iter().any(Result::is_ok)
}

/// The objects that the caller may see.
struct PeerFolders<'a>(&'a Peer);

impl Folders for PeerFolders<'_> {
    type Error = Error;

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>>> {
        Box::pin(async move {
            let mut files = Vec::<ListedFile>::new();
            loop {
                let after = files.last().map(|file| file.name.clone());
                let (page, more) = self.list_page(folder, after.as_deref()).await?;
                files.extend(page);
                if !more {
                    return Ok(files);
                }
            }
        })
    }

    fn list_page<'a>(
        &'a self,
        folder: &'a str,
        after: Option<&'a str>,
    ) -> BoxFuture<'a, Result<(Vec<ListedFile>, bool)>> {
        Box::pin(async move {
            let (page, more) = self.0.list(format!("{folder}/"), after.map(str::to_owned), PAGE_NAMES).await?;
            let files =
                page.iter().map(|it| ListedFile { name: it.name.to_string(), live_kind: it.manifest.live_kind() });
            Ok((files.collect(), more && !page.is_empty()))
        })
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>>> {
        Box::pin(async move {
            let (page, _) = self.0.list(name.to_owned(), None, 1).await?;
            let found = page.first().filter(|first| first.name.as_str() == name);
            Ok(found.map(|it| ListedFile { name: name.to_owned(), live_kind: it.manifest.live_kind() }))
        })
    }

    fn may_have_files<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            self.0.list(format!("{folder}/"), None, 1).await.map(|(page, more)| more || !page.is_empty())
        })
    }

    fn is_out_of_reach(error: &Error) -> bool {
        error.class() == ErrorClass::User
    }
}
