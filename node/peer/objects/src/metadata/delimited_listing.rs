//! Lists keys as S3 does: with folder markers, and grouped by a delimiter.
//!
//! A scan that ends inside a common prefix is followed by one that begins behind it. So a page
//! costs at most a scan for each of its prefixes, however many names they stand for.

use shoal_cluster::common::ServiceFuture;
use shoal_types::{
    ListEntry, ListPage, ListQuery, ObjectSummary, RegisterKey, RegisterKind, RegisterPlace, RegisterSpan, Result,
    StoredObject,
};

use crate::metadata::Metadata;
use crate::metadata::names::NameRecord;
use shoal_messages::ScanDetail;

/// The fewest registers in a scan.
const SCAN_MIN: usize = 16;

impl Metadata {
    /// A page of the names that begin with `root`, such as `bucket/`. Keys are what follows it.
    /// Live names are left out. See [`Metadata::scan`] for the guarantees.
    pub fn list_keys<'a>(&'a self, root: &'a str, query: &'a ListQuery) -> ServiceFuture<'a, Result<ListPage>> {
        Box::pin(async move {
            let span = RegisterSpan::under(RegisterKind::Object, &format!("{root}{}", query.prefix));
            let limit = query.limit.clamp(1, ListQuery::LIMIT_MAX) as usize;
            let mut after = query.after.as_deref().map(|key| resume_behind(root, query, &format!("{root}{key}")));
            let (mut entries, mut scanned) = (Vec::<ListEntry>::new(), limit + 1);
            loop {
                let page = self.scan_in(ScanDetail::Abridged, &span, after.as_ref(), scanned as u32).await?;
                let before = entries.len();
                for (key, value) in page.entries {
                    let RegisterKey::Object(name) = key else { continue };
                    let Some(object) =
                        NameRecord::of(value)?.into_object(name).filter(|it| it.manifest.live_kind().is_none())
                    else {
                        continue;
                    };
                    let latest = entries.last().map(ListEntry::key).or(query.after.as_deref());
                    let Some(entry) = entry_after(latest, root, query, &object) else { continue };
                    if entries.len() == limit {
                        return Ok(ListPage { entries, is_truncated: true });
                    }
                    entries.push(entry);
                }
                let Some(next) = page.next else { return Ok(ListPage { entries, is_truncated: false }) };
                let key = next.name.get(root.len()..).unwrap_or_default();
                // A prefix of removed names only is not listed yet, and must be read on.
                let is_listed = entries.last().is_some_and(|last| query.common_prefix(key) == Some(last.key()));
                after = Some(if is_listed { resume_behind(root, query, &next.name) } else { next });
                // Large folders make long scans useless, and removed names make short ones slow.
                scanned = if is_listed { 2 * (entries.len() - before) } else { 4 * scanned };
                scanned = scanned.clamp(SCAN_MIN, ListQuery::LIMIT_MAX as usize + 1);
            }
        })
    }
}

/// The place behind a name, and behind its common prefix if it has one.
fn resume_behind(root: &str, query: &ListQuery, name: &str) -> RegisterPlace {
    let prefix = name.get(root.len()..).and_then(|key| query.common_prefix(key));
    let behind = prefix.map(|prefix| format!("{root}{prefix}{}", char::MAX));
    RegisterPlace::of_name(behind.as_deref().unwrap_or(name).max(name))
}

/// The entry that stands for an object, if it comes after the `latest` one.
fn entry_after(latest: Option<&str>, root: &str, query: &ListQuery, object: &StoredObject) -> Option<ListEntry> {
    let name = object.name.as_str();
    let path = name.strip_suffix(' ').filter(|_| object.attributes.is_folder).unwrap_or(name);
    let key = path.strip_prefix(root).filter(|key| key.starts_with(&query.prefix))?;
    let prefix = query.common_prefix(key);
    if latest >= Some(prefix.unwrap_or(key)) {
        return None;
    }
    Some(match prefix {
        Some(prefix) => ListEntry::Prefix(prefix.to_owned()),
        None => ListEntry::Object(ObjectSummary {
            key: key.to_owned(),
            bytes: object.manifest.bytes,
            modified_ms: object.manifest.modified_ms,
            s3_etag: object.s3_etag(),
        }),
    })
}
