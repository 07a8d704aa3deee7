//! The ids of versions, and delete markers.
//!
//! In a bucket with a history each change of a name gets a later time than the one before, whatever the clocks say.
//! So the time orders the versions of a name, and with the ETag it identifies one. See docs/design/metadata.md.

use std::fmt;

use shoal_types::{Etag, Format, Manifest};

/// The ETag in the manifest of a delete marker. No content has it.
const MARKER_ETAG: &str = "deleted";

/// The characters of an ETag that go into an id.
const ETAG_CHARS: usize = 16;

/// Identifies a version or a delete marker among those of its name: `TIME.ETAG`, both in hex.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct VersionId {
    pub(crate) modified_ms: u64,
    etag: String,
}

impl VersionId {
    pub fn of(manifest: &Manifest) -> Self {
        Self { modified_ms: manifest.modified_ms, etag: manifest.etag.0.chars().take(ETAG_CHARS).collect() }
    }

    /// The id that is written so, if there is one.
    pub fn parse(text: &str) -> Option<Self> {
        let (time, etag) = text.split_once('.')?;
        Some(Self { modified_ms: u64::from_str_radix(time, 16).ok()?, etag: etag.into() })
    }

    pub fn is_delete_marker(&self) -> bool {
        self.etag == MARKER_ETAG
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012x}.{}", self.modified_ms, self.etag)
    }
}

/// What stands for a removal in a history.
pub(crate) fn delete_marker(deleted_ms: u64) -> Manifest {
    Manifest { modified_ms: deleted_ms, ..without_content(Etag(MARKER_ETAG.into())) }
}

/// A manifest that is only its ETag.
pub(crate) fn without_content(etag: Etag) -> Manifest {
    Manifest {
        bytes: 0,
        etag,
        md5: None,
        format: Format::Bytes,
        modified_ms: 0,
        chunks: Vec::new(),
        inline: Some(bytes::Bytes::new()),
        reading: None,
    }
}
