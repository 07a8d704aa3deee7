//! The objects that the caller may see, as the guard of tables asks for them.

use futures::future::BoxFuture;
use shoal_table_guard::{Folders, ListedFile};
use shoal_types::{Error, ErrorClass, ObjectName, Result};

use super::Peer;

/// The names in one page of a listing.
const PAGE_NAMES: u32 = 1000;

impl Peer {
    /// Returns a page of the names below `folder` that the reachable members know, in byte order and after `after`.
    /// An empty page is the last.
    ///
    /// It works while [`Peer::list`] cannot prove a listing complete, if more than half of the members answer. It is
    /// no listing: objects without a quorum may be missing, and some names may have been removed.
    pub async fn survey(&self, folder: &str, after: Option<&str>) -> Result<Vec<String>> {
        self.check_read(&format!("{}/", folder.trim_end_matches('/')))?;
        let names = self.services.metadata.survey_names(folder, after).await?;
        Ok(names.iter().map(ObjectName::to_string).collect())
    }

    async fn find_without_listing(&self, name: &str) -> Result<Option<ListedFile>> {
        let Ok(object) = ObjectName::new(name).and_then(ObjectName::for_clients) else { return Ok(None) };
        self.check_read(name)?;
        let found = self.services.metadata.read(&object).await?;
        Ok(found.map(|manifest| ListedFile { name: name.to_owned(), live_kind: manifest.live_kind() }))
    }
}

impl Folders for Peer {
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
            let (page, more) = Peer::list(self, format!("{folder}/"), after.map(str::to_owned), PAGE_NAMES).await?;
            let files =
                page.iter().map(|it| ListedFile { name: it.name.to_string(), live_kind: it.manifest.live_kind() });
            Ok((files.collect(), more && !page.is_empty()))
        })
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>>> {
        Box::pin(async move {
            let (page, _) = match Peer::list(self, name.to_owned(), None, 1).await {
                Err(Error::NoQuorum { .. }) => return self.find_without_listing(name).await,
                listed => listed?,
            };
            let found = page.first().filter(|first| first.name.as_str() == name);
            Ok(found.map(|it| ListedFile { name: name.to_owned(), live_kind: it.manifest.live_kind() }))
        })
    }

    fn may_have_files<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            Peer::list(self, format!("{folder}/"), None, 1).await.map(|(page, more)| more || !page.is_empty())
        })
    }

    fn survey<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Option<Vec<String>>> {
        Box::pin(async move { Peer::survey(self, folder, after).await.ok() })
    }

    fn is_out_of_reach(error: &Error) -> bool {
        error.class() == ErrorClass::User
    }
}
