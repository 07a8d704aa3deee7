//! The history of one name as a whole: its versions and delete markers, in order.

use std::collections::BTreeSet;

use bytes::Bytes;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::{Decision, Ending};
use shoal_types::{Attributes, Manifest, NameValue, ObjectName, RegisterKey, RequestId, Result, StoredObject};

use crate::metadata::Metadata;
use crate::metadata::names::{self, NameRecord};
use crate::metadata::version_id::{self, VersionId};
use crate::metadata::versions::{self, NoncurrentVersion};

/// All versions of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ObjectHistory {
    pub current: Option<StoredObject>,
    /// The other versions and the delete markers, each once, the latest first.
    pub old: Vec<NoncurrentVersion>,
}

impl ObjectHistory {
    /// The oldest version with this whole ETag, which was the id of a version in release 0.3.
    pub fn first_with_etag(&self, etag: &str) -> Option<VersionId> {
        let old = self.old.iter().rev().filter(|version| !version.is_delete_marker()).map(|version| &version.manifest);
        old.chain(self.current.iter().map(|object| &object.manifest)).find(|it| it.etag.0 == etag).map(VersionId::of)
    }
}

impl Metadata {
    /// Reads the history of a name. It costs a listing.
    pub async fn history(&self, name: &ObjectName) -> Result<ObjectHistory> {
        let current = self.find_object(name).await?.filter(|object| object.manifest.live_kind().is_none());
        let mut old = self.versions_of(name).await?;
        // A write that has failed leaves a second record of a version.
        let mut seen: BTreeSet<_> = current.iter().map(|object| VersionId::of(&object.manifest)).collect();
        old.retain(|version| seen.insert(version.id()));
        Ok(ObjectHistory { current, old })
    }

    /// An old version with its attributes, unless it was deleted since it was listed.
    pub async fn read_version(&self, version: &NoncurrentVersion) -> Result<Option<StoredObject>> {
        let value = self.quorum_read(&version.key()).await?.map(|value| shoal_stored::decode(&value)).transpose()?;
        let kept = value.and_then(NameValue::into_object);
        Ok(kept.map(|(manifest, attributes)| StoredObject { name: version.name.clone(), manifest, attributes }))
    }

    /// The present time if the bucket of a name has a history: the least time of its next version.
    pub(crate) async fn version_clock(&self, name: &ObjectName) -> Result<Option<u64>> {
        let has_history = self.bucket_settings(&name.bucket_name()).await?.history_s > 0;
        Ok(has_history.then(|| self.ports.clock.wall_ms()))
    }

    /// Records a removal that has been made. If that fails, the history only lacks the marker.
    pub(super) async fn archive_delete_marker(&self, name: &ObjectName, deleted_ms: u64) -> VersionId {
        let marker = version_id::delete_marker(deleted_ms);
        let id = VersionId::of(&marker);
        let archived = async {
            let value = shoal_stored::encode(&NameValue::version(marker, Attributes::default(), deleted_ms))?;
            let key = RegisterKey::Version(name.clone(), versions::number(&value));
            self.propose(&key, ProposalStart::Preparing, |_| Decision::Write(Some(value.clone()))).await
        };
        if let Err(error) = archived.await {
            tracing::info!(%name, %error, "a delete marker could not be recorded");
        }
        id
    }

    /// Gives a name this very object, or removes it, if its record is still exactly `before`. Nothing is archived.
    /// Returns the record that was written; `None` if the name has changed, or it `is_too_late` to list the chunks.
    pub(crate) async fn compare_and_swap(
        &self,
        name: &ObjectName,
        before: &NameRecord,
        object: Option<&StoredObject>,
        is_too_late: impl Fn() -> bool + Send + Sync,
    ) -> Result<Option<NameRecord>> {
        let drawn = Some(RequestId::drawn(self.random()));
        let value = match object {
            Some(it) => names::put_by(&it.manifest, &it.attributes, before.appends.put_by_drawn(drawn, None))?,
            None => names::gone(
                self.random(),
                before.appends.put_by_drawn(drawn, None),
                Some(before.changed_ms().unwrap_or(0)),
            )?,
        };
        let mut change = |found: Option<&Bytes>| match NameRecord::of(found.cloned()) {
            Ok(there) if there.is_by(drawn) => Decision::Leave,
            Ok(there) if there.is_as(before) && !is_too_late() => Decision::Write(Some(value.clone())),
            Ok(_) | Err(_) => Decision::Refuse,
        };
        match self.change_name(name, false, ProposalStart::Racing, &mut change).await?.ending {
            Ending::Written | Ending::Left => NameRecord::of(Some(value)).map(Some),
            Ending::Refused => Ok(None),
        }
    }
}

impl NameRecord {
    /// The id of the current version.
    pub(crate) fn version_id(&self) -> Option<VersionId> {
        self.manifest.as_ref().map(VersionId::of)
    }

    /// The time of its last change, if that is known.
    pub(crate) fn changed_ms(&self) -> Option<u64> {
        self.manifest.as_ref().map(|manifest| manifest.modified_ms).or(self.deleted_ms)
    }

    /// The time of the change that follows this record.
    pub(crate) fn next_ms(&self, now_ms: u64) -> u64 {
        self.changed_ms().map_or(now_ms, |changed_ms| now_ms.max(changed_ms.saturating_add(1)))
    }

    /// A manifest as it follows this record, by the [clock of versions](Metadata::version_clock).
    pub(crate) fn followed_by(&self, manifest: Manifest, clock: Option<u64>) -> Manifest {
        Manifest { modified_ms: clock.map_or(manifest.modified_ms, |now_ms| self.next_ms(now_ms)), ..manifest }
    }
}
