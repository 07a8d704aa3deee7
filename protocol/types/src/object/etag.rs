//! The versions of objects.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::ChunkRef;

/// The version of an object.
///
/// After a put, or an append to an object whose content was available as a whole: the BLAKE3
/// hash of all its bytes, in hex. After an append to a longer one: `HASH-N`, where `HASH` is
/// over the ETag before and the hash of the appended bytes, and `N` is the number of appends
/// since the put. An append reads only the last chunk, so the hash of the whole is not known.
/// Like S3's ETag of a multipart upload, that is no hash of the content
/// ([`Etag::content_hash`]): equal contents may have different ETags, but equal ETags always
/// mean equal contents.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Etag(pub String);

impl Etag {
    /// The ETag after append number `appends`, of bytes with this BLAKE3 hash.
    pub fn of_append(before: &Self, appended: &[u8; 32], appends: u64) -> Self {
        let mut hash = blake3::Hasher::new();
        hash.update(&(before.0.len() as u64).to_le_bytes()).update(before.0.as_bytes()).update(appended);
        Self(format!("{}-{appends}", hash.finalize().to_hex()))
    }

    /// The ETag of content that was joined from `parts` parts, which have these chunks.
    pub fn of_parts(chunks: &[ChunkRef], parts: usize) -> Self {
        let mut hash = blake3::Hasher::new_derive_key("shoal etag of parts");
        for chunk in chunks {
            hash.update(chunk.id.as_bytes());
        }
        Self(format!("{}-{parts}", hash.finalize().to_hex()))
    }

    /// The BLAKE3 hash of the content, in hex, if this is one.
    pub fn content_hash(&self) -> Option<&str> {
        (!self.0.contains('-')).then_some(&self.0)
    }
}

impl fmt::Display for Etag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_etag_of_an_append_is_no_hash_of_the_content_and_tells_what_went_before() {
        let (one, other) = (Etag("a".repeat(64)), Etag("b".repeat(64)));
        let hash = blake3::hash(b"x");
        let appended = Etag::of_append(&one, hash.as_bytes(), 3);
        assert!(appended.0.ends_with("-3") && appended.content_hash().is_none());
        assert_eq!(one.content_hash(), Some(one.0.as_str()));
        assert_ne!(appended, Etag::of_append(&other, hash.as_bytes(), 3));
        assert_ne!(appended, Etag::of_append(&one, blake3::hash(b"y").as_bytes(), 3));
    }
}
