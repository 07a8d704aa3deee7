//! What the register of a name holds.

use serde::{Deserialize, Serialize};

use crate::{AppliedRequests, Attributes, ChunkRef, Live, Manifest};

/// The value in the register of a name or of a version. It is only stored, and never part of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NameValue {
    Object {
        manifest: Manifest,
        #[serde(default, skip_serializing_if = "Attributes::is_empty")]
        attributes: Box<Attributes>,
        /// The appends, and the puts with an id, that led to it.
        #[serde(default, skip_serializing_if = "AppliedRequests::is_empty")]
        requests: AppliedRequests,
        /// In the register of a version, until when it was current (ms since the epoch).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replaced_ms: Option<u64>,
    },
    /// The name was removed.
    Tombstone {
        /// Tells two concurrent removals apart.
        nonce: u64,
        /// The ids of earlier requests, and of the removal.
        #[serde(default, skip_serializing_if = "AppliedRequests::is_empty")]
        requests: AppliedRequests,
        /// The time of the removal, if the bucket has a history.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deleted_ms: Option<u64>,
    },
    /// A source, a materialized view or a sink, and the ids that were drawn for its changes.
    Stream { live: Box<Live>, requests: AppliedRequests },
}

impl NameValue {
    /// Returns a current object without attributes or requests.
    pub fn object(manifest: Manifest) -> Self {
        Self::Object { manifest, attributes: Box::default(), requests: AppliedRequests::default(), replaced_ms: None }
    }

    /// Returns the value of a version's register.
    pub fn version(manifest: Manifest, attributes: Attributes, replaced_ms: u64) -> Self {
        let (attributes, requests) = (Box::new(attributes), AppliedRequests::default());
        Self::Object { manifest, attributes, requests, replaced_ms: Some(replaced_ms) }
    }

    /// Returns a tombstone that remembers nothing.
    pub fn tombstone(nonce: u64) -> Self {
        Self::Tombstone { nonce, requests: AppliedRequests::default(), deleted_ms: None }
    }

    pub fn manifest(&self) -> Option<&Manifest> {
        match self {
            Self::Object { manifest, .. } => Some(manifest),
            Self::Tombstone { .. } | Self::Stream { .. } => None,
        }
    }

    pub fn into_object(self) -> Option<(Manifest, Attributes)> {
        match self {
            Self::Object { manifest, attributes, .. } => Some((manifest, *attributes)),
            Self::Tombstone { .. } | Self::Stream { .. } => None,
        }
    }

    /// Keeps only what an [`ObjectSummary`](crate::ObjectSummary) needs, some 200 bytes. Any other value becomes a
    /// tombstone.
    #[must_use]
    pub fn abridged(self) -> Self {
        let Some((manifest, Attributes { s3_etag, is_folder, .. })) = self.into_object() else {
            return Self::tombstone(0);
        };
        let manifest = Manifest { chunks: Vec::new(), inline: None, reading: None, ..manifest };
        let attributes = Box::new(Attributes { s3_etag, is_folder, ..Attributes::default() });
        Self::Object { manifest, attributes, requests: AppliedRequests::default(), replaced_ms: None }
    }

    /// The chunks that it keeps from garbage collection.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        let live = if let Self::Stream { live, .. } = self { Some(live.chunks()) } else { None };
        self.manifest().into_iter().flat_map(|manifest| &manifest.chunks).chain(live.into_iter().flatten())
    }
}
