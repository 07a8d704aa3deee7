//! The history of names, in buckets that have one.
//!
//! A writer first archives the old manifest in a register of its own, `Version(name,
//! number)`, and then replaces the name only if it still has exactly the old value. So
//! there is no moment at which an acknowledged object is in neither place. If the
//! writer dies in between, the history contains the current version, which is then not
//! shown.
//!
//! The number is a hash of the old value: concurrent writers archive the same version
//! once. Removing a name for good leaves a tombstone in the version's register, so that
//! a writer that read the name earlier cannot archive it afterwards.

use bytes::Bytes;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::timestamp::Timestamp;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::{Decision, Ending};
use shoal_types::{
    Error, Manifest, NameValue, ObjectName, RegisterKey, RegisterKind, RegisterPlace, RegisterSpan, Result,
    StoredObject,
};

use crate::metadata::Metadata;
use crate::metadata::names::NameRecord;
use crate::metadata::version_id::VersionId;

/// Versions in a page.
const PAGE: u32 = 500;

/// How often archiving a version may meet another removal of it, before it gives up.
const TRIES: u32 = 8;

/// An old version of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoncurrentVersion {
    pub name: ObjectName,
    pub manifest: Manifest,
    /// Until when it was current, in ms since the epoch, by the clock of the peer that
    /// replaced it.
    pub replaced_ms: u64,
    /// Its place in a listing: pass it as `after` to continue behind it.
    pub place: RegisterPlace,
}

impl NoncurrentVersion {
    pub(super) fn of(key: RegisterKey, value: Option<&Bytes>) -> Result<Option<Self>> {
        let (Some(place), RegisterKey::Version(name, _)) = (key.place(), key) else { return Ok(None) };
        Ok(former(value)?.map(|(manifest, replaced_ms)| Self { name, manifest, replaced_ms, place }))
    }

    pub fn id(&self) -> VersionId {
        VersionId::of(&self.manifest)
    }

    /// Whether it stands for a removal, and has no content. Only listings that say so have these.
    pub fn is_delete_marker(&self) -> bool {
        self.id().is_delete_marker()
    }

    pub(super) fn key(&self) -> RegisterKey {
        RegisterKey::Version(self.name.clone(), self.place.version)
    }
}

/// The version in a register's value; `None` once it is deleted.
fn former(value: Option<&Bytes>) -> Result<Option<(Manifest, u64)>> {
    Ok(match value.map(|value| shoal_stored::decode(value)).transpose()? {
        Some(NameValue::Object { manifest, replaced_ms, .. }) => replaced_ms.map(|ms| (manifest, ms)),
        Some(NameValue::Stream { .. } | NameValue::Tombstone { .. }) | None => None,
    })
}

impl Metadata {
    /// Archives the value of a name that is about to be replaced; it was read at `read`
    /// or later. If the version was removed, or a tombstone may have been deleted
    /// since, the name is read again: the version is archived only if it is still
    /// current.
    pub(crate) async fn archive_version(&self, name: &ObjectName, value: &Bytes, mut read: Timestamp) -> Result<()> {
        let NameRecord { manifest, attributes, .. } = NameRecord::of(Some(value.clone()))?;
        // Folders and live names have no history.
        let Some(manifest) = manifest.filter(|it| !attributes.is_folder && it.live_kind().is_none()) else {
            return Ok(());
        };
        // After a sleep of the machine, the mesh time is behind until it is sampled again.
        self.check_clock().await;
        let replaced_ms = self.ports.clock.wall_ms().max(manifest.modified_ms);
        let kept = shoal_stored::encode(&NameValue::version(manifest, attributes, replaced_ms))?;
        let (key, mut removal) = (RegisterKey::Version(name.clone(), number(value)), None);
        for _ in 0..TRIES {
            let is_late = || read.age(self) > self.config.timing.grace / 2;
            let outcome = self.propose(&key, ProposalStart::Preparing, |found| match former(found) {
                // An earlier writer that did not finish may have archived it.
                Ok(Some((_, before_ms))) if before_ms >= replaced_ms => Decision::Leave,
                Ok(None) if found != removal.as_ref() || is_late() => Decision::Refuse,
                Ok(_) | Err(_) => Decision::Write(Some(kept.clone())),
            });
            let outcome = outcome.await?;
            if outcome.ending != Ending::Refused {
                return Ok(());
            }
            (removal, read) = (outcome.value, Timestamp::now(self));
            if self.quorum_read(&RegisterKey::Object(name.clone())).await?.as_ref() != Some(value) {
                return Ok(());
            }
        }
        Err(Error::conflict(name.to_string(), format!("others removed its version, {TRIES} times")))
    }

    /// Keeps a version that is no longer current out of the history, even if another
    /// writer has read the name before and is about to archive it.
    pub(crate) async fn write_version_tombstone(&self, name: &ObjectName, number: u64) -> Result<()> {
        let (key, removed) = (RegisterKey::Version(name.clone(), number), self.new_tombstone()?);
        self.propose(&key, ProposalStart::Preparing, |_| Decision::Write(Some(removed.clone()))).await.map(drop)
    }

    fn new_tombstone(&self) -> Result<Bytes> {
        shoal_stored::encode(&NameValue::tombstone(self.random()))
    }

    /// Old versions of objects whose name begins with `prefix`, by name, in no order of
    /// time, after `after`: at most `limit`, and whether there may be more. One that is
    /// still current may be among them.
    pub async fn list_versions(
        &self,
        prefix: &str,
        after: Option<RegisterPlace>,
        limit: u32,
    ) -> Result<(Vec<NoncurrentVersion>, bool)> {
        self.versions_in(&RegisterSpan::under(RegisterKind::Version, prefix), after, limit, false).await
    }

    /// Like [`Metadata::list_versions`], with delete markers.
    pub async fn list_versions_and_markers(
        &self,
        prefix: &str,
        after: Option<RegisterPlace>,
        limit: u32,
    ) -> Result<(Vec<NoncurrentVersion>, bool)> {
        self.versions_in(&RegisterSpan::under(RegisterKind::Version, prefix), after, limit, true).await
    }

    async fn versions_in(
        &self,
        span: &RegisterSpan,
        mut after: Option<RegisterPlace>,
        limit: u32,
        has_markers: bool,
    ) -> Result<(Vec<NoncurrentVersion>, bool)> {
        let limit = limit.max(1);
        loop {
            let page = self.scan(span, after.as_ref(), limit).await?;
            let mut versions = Vec::new();
            for (key, value) in page.entries {
                versions.extend(NoncurrentVersion::of(key, value.as_ref())?);
            }
            versions.retain(|version| has_markers || !version.is_delete_marker());
            let more = page.next.is_some() || versions.len() > limit as usize;
            versions.truncate(limit as usize);
            // A page of deleted versions only: look behind it.
            if !versions.is_empty() || page.next.is_none() {
                return Ok((versions, more));
            }
            after = page.next;
        }
    }

    /// The records of a name's old versions and delete markers, the latest first.
    pub(crate) async fn versions_of(&self, name: &ObjectName) -> Result<Vec<NoncurrentVersion>> {
        let (span, mut after, mut all) = (RegisterSpan::versions_of(name), None, Vec::new());
        loop {
            let (page, more) = self.versions_in(&span, after, PAGE, true).await?;
            after = page.last().map(|version| version.place.clone());
            all.extend(page);
            if !more || after.is_none() {
                break;
            }
        }
        all.sort_by_key(|version| std::cmp::Reverse((version.manifest.modified_ms, version.replaced_ms)));
        Ok(all)
    }

    /// The version of a name whose [id](VersionId) is `wanted`, or whose ETag begins so: the current one, or else
    /// the latest of the history.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is none, [`Error::Invalid`] if several ETags begin
    /// so.
    pub async fn find_version(&self, name: &ObjectName, wanted: &str) -> Result<Manifest> {
        self.find_object_version(name, wanted).await.map(|object| object.manifest)
    }

    /// Like [`Metadata::find_version`], with the attributes of that version.
    pub fn find_object_version<'a>(
        &'a self,
        name: &'a ObjectName,
        wanted: &'a str,
    ) -> ServiceFuture<'a, Result<StoredObject>> {
        Box::pin(async move {
            let now = self.find_object(name).await?;
            if let Some(object) =
                now.as_ref().filter(|it| VersionId::parse(wanted) == Some(VersionId::of(&it.manifest)))
            {
                return Ok(object.clone());
            }
            let mut old = self.versions_of(name).await?;
            old.retain(|version| !version.is_delete_marker());
            let old: Vec<_> = old.iter().map(|version| (&version.manifest, Some(version))).collect();
            let all = now.iter().map(|object| (&object.manifest, None)).chain(old);
            let found =
                one_content(name, wanted, all, |(manifest, _)| *manifest)?.into_iter().next().map(|(_, old)| old);
            let object = match found {
                Some(Some(version)) => self.read_version(version).await?,
                Some(None) => now,
                None => None,
            };
            object.ok_or_else(|| none_of(name, wanted))
        })
    }

    /// Deletes old versions of a name: all, or those whose ETag begins with `wanted`.
    /// Returns how many. The current version stays.
    ///
    /// # Errors
    /// [`Error::Invalid`] if several ETags begin so; nothing is deleted then.
    pub fn purge_versions<'a>(
        &'a self,
        name: &'a ObjectName,
        wanted: Option<&'a str>,
    ) -> ServiceFuture<'a, Result<u64>> {
        Box::pin(async move {
            let mut to_go = self.versions_of(name).await?;
            if let Some(wanted) = wanted {
                to_go.retain(|version| !version.is_delete_marker());
                to_go = one_content(name, wanted, to_go.into_iter(), |version| &version.manifest)?;
            }
            let mut count = 0;
            for version in to_go {
                count += u64::from(self.remove_version(&version, |_| true).await? && !version.is_delete_marker());
            }
            Ok(count)
        })
    }

    /// Deletes a version if `is_to_go` holds for the time at which it was replaced.
    /// Returns whether it was deleted.
    pub(super) async fn remove_version(
        &self,
        version: &NoncurrentVersion,
        is_to_go: impl Fn(u64) -> bool + Send + Sync,
    ) -> Result<bool> {
        let (key, removed) = (version.key(), self.new_tombstone()?);
        let outcome = self.propose(&key, ProposalStart::Preparing, |found| match former(found) {
            Ok(Some((_, replaced_ms))) if is_to_go(replaced_ms) => Decision::Write(Some(removed.clone())),
            Ok(_) | Err(_) => Decision::Leave,
        });
        Ok(outcome.await?.ending == Ending::Written)
    }
}

/// The version number for a value of a name's register.
pub(crate) fn number(value: &Bytes) -> u64 {
    blake3::hash(value).as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// The versions whose id is `wanted`, or whose ETag begins so, which must be one ETag. An empty
/// string matches nothing.
fn one_content<T>(
    name: &ObjectName,
    wanted: &str,
    all: impl Iterator<Item = T>,
    manifest: impl Fn(&T) -> &Manifest,
) -> Result<Vec<T>> {
    if wanted.is_empty() {
        return Err(none_of(name, wanted));
    }
    let id = VersionId::parse(wanted);
    let fits = |it: &Manifest| it.etag.0.starts_with(wanted) || id == Some(VersionId::of(it));
    let fitting: Vec<T> = all.filter(|version| fits(manifest(version))).collect();
    if fitting.array_windows().any(|[one, other]| manifest(one).etag != manifest(other).etag) {
        let what = format!("the ETags of several versions of '{name}' begin with '{wanted}'");
        return Err(Error::invalid(what, which(name)));
    }
    Ok(fitting)
}

fn none_of(name: &ObjectName, wanted: &str) -> Error {
    Error::not_found(format!("'{name}' has no version '{wanted}'"), which(name))
}

fn which(name: &ObjectName) -> String {
    format!("see which there are with: shoal ls --versions {name}")
}
