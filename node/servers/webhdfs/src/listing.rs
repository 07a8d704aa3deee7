//! Lists a folder, or everything below it.

use axum::body::Body;
use axum::response::Response;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use serde_json::{Value, json};
use shoal_types::{BucketName, Error, ListEntry, ListQuery, ObjectSummary, Result};

use crate::exception::Exception;
use crate::file_system::FileSystem;
use crate::path::Path;
use crate::status::ListingEntry;

/// Entries of a folder in the order of their names.
struct Batch {
    entries: Vec<ListingEntry>,
    has_more: bool,
}

impl Batch {
    /// The name after which the next batch begins.
    fn next(&self) -> Option<String> {
        self.entries.last().filter(|_| self.has_more).map(|last| last.name.clone())
    }
}

impl FileSystem {
    /// All entries of a folder. They are sent batch by batch, so their number has no limit.
    pub(crate) async fn list(&self, path: &Path) -> Result<Response, Exception> {
        let (first, replication) = (self.first_batch(path).await?, self.replication(path).await?);
        let (files, path) = (self.clone(), path.clone());
        let head = format!(r#"{{"FileStatuses":{{"FileStatus":[{}"#, self.to_text(&first, replication));
        let Some(after) = first.next() else { return Ok(Response::new(Body::from(head + "]}}"))) };
        let rest = stream::try_unfold(Some(after), move |after| {
            let (files, path) = (files.clone(), path.clone());
            async move {
                let Some(after) = after else { return Ok::<_, Error>(None) };
                let batch = files.batch(&path, &after).await?;
                let comma = if batch.entries.is_empty() { "" } else { "," };
                Ok(Some((format!("{comma}{}", files.to_text(&batch, replication)), batch.next())))
            }
        });
        let all = stream::iter([Ok(head)]).chain(rest).chain(stream::iter([Ok("]}}".to_owned())]));
        Ok(Response::new(Body::from_stream(all)))
    }

    pub(crate) async fn list_batch(&self, path: &Path, after: Option<&str>) -> Result<Value, Exception> {
        let batch = match after {
            Some(after) => self.batch(path, after).await?,
            None => self.first_batch(path).await?,
        };
        let replication = self.replication(path).await?;
        let statuses: Vec<Value> = batch.entries.iter().map(|entry| self.describe(entry, replication)).collect();
        // Clients ask only whether any remain.
        let listing = json!({
            "partialListing": { "FileStatuses": { "FileStatus": statuses } },
            "remainingEntries": u32::from(batch.has_more),
        });
        Ok(json!({ "DirectoryListing": listing }))
    }

    pub(crate) async fn is_empty(&self, folder: &Path) -> Result<bool> {
        Ok(self.batch(folder, "").await?.entries.is_empty())
    }

    /// Pages of all files and folder markers with a prefix, in the order of their keys.
    pub(crate) fn walk(&self, bucket: BucketName, prefix: String) -> BoxStream<'static, Result<Vec<ObjectSummary>>> {
        let (peer, first) =
            (self.peer.clone(), ListQuery { prefix, limit: ListQuery::LIMIT_MAX, ..Default::default() });
        let pages = stream::try_unfold(Some(first), move |query| {
            let (peer, bucket) = (peer.clone(), bucket.clone());
            async move {
                let Some(query) = query else { return Ok::<_, Error>(None) };
                let page = peer.list_objects(&bucket, &query).await?;
                let after = page.entries.last().map(|last| last.key().to_owned());
                Ok(Some((page.entries, page.is_truncated.then_some(ListQuery { after, ..query }))))
            }
        });
        let object = |entry: ListEntry| if let ListEntry::Object(object) = entry { Some(object) } else { None };
        pages.map_ok(move |entries| entries.into_iter().filter_map(object).collect()).boxed()
    }

    /// The listing of a file is that file.
    async fn first_batch(&self, path: &Path) -> Result<Batch, Exception> {
        let found = self.require(path).await?;
        if found.is_file() {
            return Ok(Batch { entries: vec![ListingEntry::of(&found)], has_more: false });
        }
        Ok(self.batch(path, "").await?)
    }

    /// The next entries whose names come after `after`.
    ///
    /// A client goes on after the last name alone, so batches must be in the order of names. The
    /// mesh lists in the order of keys, where the folder `a/` comes after the file `a.txt`.
    async fn batch(&self, folder: &Path, after: &str) -> Result<Batch> {
        let Some((bucket, prefix)) = folder.in_bucket() else {
            let buckets = self.peer.all_buckets().await?;
            let entries = buckets.iter().map(|(bucket, _)| ListingEntry::folder(bucket.as_str()));
            return Ok(Batch {
                entries: entries.filter(|entry| entry.name.as_str() > after).collect(),
                has_more: false,
            });
        };
        let mut query = ListQuery {
            after: (!after.is_empty()).then(|| format!("{prefix}{after}")),
            prefix,
            delimiter: Some("/".into()),
            limit: ListQuery::LIMIT_MAX,
        };
        let mut batch = Batch { entries: Vec::new(), has_more: true };
        while batch.entries.is_empty() && batch.has_more {
            let page = self.peer.list_objects(&bucket, &query).await?;
            query.after = page.entries.last().map(|last| last.key().to_owned());
            let entries = page.entries.iter().map(|listed| entry_of(listed, &query.prefix));
            batch = Batch {
                entries: entries.filter(|entry| entry.name.as_str() > after).collect(),
                has_more: page.is_truncated,
            };
        }
        let last = batch.entries.iter().map(|entry| entry.name.clone()).max().filter(|_| batch.has_more);
        for name in folders_listed_later(last.as_deref().unwrap_or("")) {
            if name > after
                && let Ok(path) = folder.join(name)
                && self.is_folder(&path).await?
            {
                batch.entries.push(ListingEntry::folder(name));
            }
        }
        // Of a file and a folder with one name, the file stays.
        batch.entries.sort_by(|one, other| one.name.cmp(&other.name).then(other.is_file.cmp(&one.is_file)));
        batch.entries.dedup_by(|later, earlier| later.name == earlier.name);
        Ok(batch)
    }

    fn to_text(&self, batch: &Batch, replication: u32) -> String {
        batch.entries.iter().map(|entry| self.describe(entry, replication).to_string()).collect::<Vec<_>>().join(",")
    }
}

/// The folder's own marker gets an empty name.
fn entry_of(listed: &ListEntry, prefix: &str) -> ListingEntry {
    let name = listed.key().strip_prefix(prefix).unwrap_or_default().trim_end_matches('/').to_owned();
    match listed {
        ListEntry::Object(file) => {
            ListingEntry { name, is_file: true, bytes: file.bytes, modified_ms: file.modified_ms }
        }
        ListEntry::Prefix(_) => ListingEntry::folder(name),
    }
}

/// The names that come before `name`, although their keys as folders come after it.
fn folders_listed_later(name: &str) -> Vec<&str> {
    name.match_indices(|letter: char| letter < '/').map(|(at, _)| &name[..at]).collect()
}
