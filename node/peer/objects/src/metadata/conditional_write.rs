//! The condition and the id of a write or removal.

use shoal_types::{Etag, Manifest, RequestId};

/// The condition of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PutCondition {
    Always,
    IfAbsent,
    /// The name exists, with any version.
    IfPresent,
    /// The name has this ETag, or this one [for S3 clients](shoal_types::StoredObject::s3_etag).
    IfMatch(Etag),
}

/// The condition and the id of a write or removal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConditionalWrite {
    pub condition: PutCondition,
    /// The id of this write. A repeated write with the same id is neither made twice
    /// nor refused because of itself, as long as [`AppliedRequests`](shoal_types::AppliedRequests)
    /// remembers it. A removal keeps the ids until its tombstone is deleted.
    pub request: Option<RequestId>,
}

impl PutCondition {
    /// The name has this very object, and not one with the same bytes that was put later.
    pub fn if_unchanged(manifest: &Manifest) -> Self {
        Self::IfMatch(Etag(format!("{}@{}", manifest.etag, manifest.modified_ms)))
    }

    /// This condition with the id of a request.
    pub fn asked_as(self, request: RequestId) -> ConditionalWrite {
        ConditionalWrite { condition: self, request: Some(request) }
    }
}

impl From<PutCondition> for ConditionalWrite {
    fn from(condition: PutCondition) -> Self {
        Self { condition, request: None }
    }
}

impl From<&PutCondition> for ConditionalWrite {
    fn from(condition: &PutCondition) -> Self {
        condition.clone().into()
    }
}
