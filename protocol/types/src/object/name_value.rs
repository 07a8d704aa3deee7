//! What the register of a name holds.

use serde::{Deserialize, Serialize};

use crate::{AppliedRequests, Attributes, ChunkRef, Live, Manifest};

/// The value in the register of a name or of a version. `None` before the first put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NameValue {
    Object(Manifest),
    /// The object was removed. The nonce tells two concurrent removals apart.
    Tombstone {
        nonce: u64,
    },
    /// An object, and the requests that led to it: appends, and puts with an id.
    Appended {
        manifest: Manifest,
        appends: AppliedRequests,
    },
    /// In a version's register: an old version, and until when it was current (wall
    /// clock, ms since the epoch).
    Noncurrent {
        manifest: Manifest,
        replaced_ms: u64,
    },
    /// The object was removed. The ids of earlier requests, or of the removal, are kept.
    TombstoneWithRequests {
        nonce: u64,
        appends: AppliedRequests,
    },
    /// An object whose put has set the reader's options: see [`Manifest::reading`].
    Told {
        manifest: Manifest,
        reading: String,
        appends: AppliedRequests,
        /// As in [`NameValue::Noncurrent`]; 0 in the register of a name.
        replaced_ms: u64,
    },
    /// A source, a materialized view or a sink, and the ids that were drawn for its changes.
    Live {
        live: Box<Live>,
        appends: AppliedRequests,
    },
    /// An object with attributes.
    Described {
        manifest: Manifest,
        reading: Option<String>,
        attributes: Box<Attributes>,
        appends: AppliedRequests,
        /// As in [`NameValue::Told`].
        replaced_ms: u64,
    },
}

impl NameValue {
    /// The value of a name, or with `replaced_ms` that of a version. Without attributes it is
    /// one that earlier releases read.
    pub fn described(
        manifest: Manifest,
        attributes: Attributes,
        appends: AppliedRequests,
        replaced_ms: Option<u64>,
    ) -> Self {
        match (attributes.is_empty(), replaced_ms) {
            (true, None) => Self::of(manifest, appends),
            (true, Some(replaced_ms)) => Self::former(manifest, replaced_ms),
            (false, _) => Self::Described {
                reading: manifest.reading.clone(),
                manifest,
                attributes: Box::new(attributes),
                appends,
                replaced_ms: replaced_ms.unwrap_or(0),
            },
        }
    }

    /// The value of a name with this object, which these requests led to.
    pub fn of(manifest: Manifest, appends: AppliedRequests) -> Self {
        match manifest.reading.clone() {
            Some(reading) => Self::Told { manifest, reading, appends, replaced_ms: 0 },
            None if appends.is_empty() => Self::Object(manifest),
            None => Self::Appended { manifest, appends },
        }
    }

    /// The value of a version's register.
    pub fn former(manifest: Manifest, replaced_ms: u64) -> Self {
        match manifest.reading.clone() {
            Some(reading) => Self::Told { manifest, reading, appends: AppliedRequests::default(), replaced_ms },
            None => Self::Noncurrent { manifest, replaced_ms },
        }
    }

    /// The object, if there is one, without the reader's options.
    pub fn manifest(&self) -> Option<&Manifest> {
        match self {
            Self::Object(manifest)
            | Self::Appended { manifest, .. }
            | Self::Noncurrent { manifest, .. }
            | Self::Told { manifest, .. }
            | Self::Described { manifest, .. } => Some(manifest),
            Self::Tombstone { .. } | Self::TombstoneWithRequests { .. } | Self::Live { .. } => None,
        }
    }

    /// The object, if there is one, with the reader's options and its attributes.
    pub fn into_object(self) -> Option<(Manifest, Attributes)> {
        match self {
            Self::Object(manifest) | Self::Appended { manifest, .. } | Self::Noncurrent { manifest, .. } => {
                Some((manifest, Attributes::default()))
            }
            Self::Told { manifest, reading, .. } => {
                Some((Manifest { reading: Some(reading), ..manifest }, Attributes::default()))
            }
            Self::Described { manifest, reading, attributes, .. } => {
                Some((Manifest { reading, ..manifest }, *attributes))
            }
            Self::Tombstone { .. } | Self::TombstoneWithRequests { .. } | Self::Live { .. } => None,
        }
    }

    /// Only what an [`ObjectSummary`](crate::ObjectSummary) needs, some 130 bytes. What is no
    /// object becomes a tombstone.
    #[must_use]
    pub fn abridged(self) -> Self {
        let Some((manifest, Attributes { s3_etag, is_folder, .. })) = self.into_object() else {
            return Self::Tombstone { nonce: 0 };
        };
        let manifest = Manifest { chunks: Vec::new(), inline: None, reading: None, ..manifest };
        let attributes = Attributes { s3_etag, is_folder, ..Attributes::default() };
        Self::described(manifest, attributes, AppliedRequests::default(), None)
    }

    /// The chunks that it keeps from garbage collection.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        let live = if let Self::Live { live, .. } = self { Some(live.chunks()) } else { None };
        self.manifest().into_iter().flat_map(|manifest| &manifest.chunks).chain(live.into_iter().flatten())
    }
}
