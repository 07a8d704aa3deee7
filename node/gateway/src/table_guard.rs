//! Asks the [`TableGuard`] before a request writes an object.

use axum::http::HeaderMap;
use futures::future::BoxFuture;
use shoal_runtime::Peer;
use shoal_table_guard::{Folders, ListedFile, TableGuard};
use shoal_types::{Error, ErrorClass, Format, ObjectName, Result};

use crate::GUARD_HEADER;

/// The names in one page of a listing.
const PAGE_NAMES: u32 = 1000;

/// Refuses a name that is a table's, or with the header `x-shoal-guard: folders` one that lies in a table.
pub(crate) async fn check_write(peer: &Peer, name: &ObjectName, headers: &HeaderMap) -> Result<()> {
    let (guard, names) = (TableGuard(PeerFolders(peer)), [name.as_str()]);
    match headers.get(GUARD_HEADER).map_or(&b"name"[..], |value| value.as_bytes()) {
        b"none" => Ok(()),
        // No table is named like a file of rows, so most writes pay for no listing.
        b"name" if Format::of_name(name.as_str()) != Format::Bytes => Ok(()),
        b"name" if guard.table_at(name.as_str()).await?.is_none() => Ok(()),
        b"name" => guard.check_names(&names).await,
        b"folders" => guard.check_writes(&names).await,
        _ => Err(Error::invalid(format!("the header {GUARD_HEADER} is not understood"), "it is name, folders or none")),
    }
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
                let (page, more) = self.0.list(format!("{folder}/"), after, PAGE_NAMES).await?;
                files.extend(
                    page.iter().map(|it| ListedFile { name: it.name.to_string(), live_kind: it.manifest.live_kind() }),
                );
                if !more || page.is_empty() {
                    return Ok(files);
                }
            }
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
