//! Manifests, and the chunks that they list.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{ChunkId, Error, Etag, Format, ObjectName};

/// A chunk as a manifest lists it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkRef {
    pub id: ChunkId,
    pub bytes: u32,
}

/// An object: an ordered list of chunks whose concatenation is its bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub bytes: u64,
    pub etag: Etag,
    /// The MD5 of the content, in hex, if the put asked for it. It costs more than everything
    /// else that a put computes. An append removes it.
    #[serde(with = "empty_is_none")]
    pub md5: Option<String>,
    pub format: Format,
    /// Wall-clock time of the put, in ms since the epoch. For people only.
    pub modified_ms: u64,
    #[serde(with = "super::packed_chunks")]
    pub chunks: Vec<ChunkRef>,
    /// The content of a short object, which has no chunks. Every object of at most
    /// [`Manifest::INLINE_BYTES_MAX`] bytes has it.
    pub inline: Option<Bytes>,
    /// The reader's options that the put set for a CSV, JSON or text file, in the words of SQL:
    /// `delim => ';', header => false`.
    pub reading: Option<String>,
}

impl Manifest {
    /// Objects up to this size live in their manifest.
    pub const INLINE_BYTES_MAX: usize = 3 * 1024;

    /// The longest [`Manifest::reading`].
    pub const READING_BYTES_MAX: usize = 1000;

    /// The most chunks of an object. So many fit into the register of its name, with everything
    /// else there. With chunks of the usual length that is some 427 GiB.
    pub const CHUNKS_MAX: usize = 27_378;

    /// Checks that an object can have this number of chunks.
    ///
    /// # Errors
    /// [`Error::Invalid`], with what to do instead.
    pub fn check_chunks(chunks: usize) -> Result<(), Error> {
        if chunks <= Self::CHUNKS_MAX {
            return Ok(());
        }
        Err(Error::invalid(
            format!("an object has at most {} chunks, and this one has more", Self::CHUNKS_MAX),
            "put it as several objects, under one prefix",
        ))
    }

    /// Each chunk with the offset at which it begins.
    pub fn offsets(&self) -> impl Iterator<Item = (u64, &ChunkRef)> {
        self.chunks.iter().scan(0u64, |at, chunk| {
            let start = *at;
            *at += u64::from(chunk.bytes);
            Some((start, chunk))
        })
    }
}

/// On disk and on the wire an empty string stands for `None`.
mod empty_is_none {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(text: &Option<String>, serializer: S) -> Result<S::Ok, S::Error> {
        text.as_deref().unwrap_or_default().serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
        Ok(Some(String::deserialize(deserializer)?).filter(|text| !text.is_empty()))
    }
}

/// A line of `shoal ls`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectEntry {
    pub name: ObjectName,
    pub manifest: Manifest,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn an_md5_that_is_not_there_takes_a_byte_and_reads_back_as_none() {
        let manifest = |md5: Option<&str>| Manifest {
            bytes: 0,
            etag: Etag(String::new()),
            md5: md5.map(str::to_owned),
            format: Format::Bytes,
            modified_ms: 0,
            chunks: Vec::new(),
            inline: None,
            reading: None,
        };
        let [with, without] = [manifest(Some("ab")), manifest(None)];
        let bytes = [&with, &without].map(|manifest| wire::encode(manifest).unwrap());
        assert_eq!(bytes[0].len(), bytes[1].len() + 2);
        assert_eq!(bytes.map(|bytes| wire::decode::<Manifest>(&bytes).unwrap()), [with, without]);
    }

    #[test]
    fn a_manifest_has_a_bounded_number_of_chunks() {
        assert!(Manifest::check_chunks(Manifest::CHUNKS_MAX).is_ok());
        assert!(Manifest::check_chunks(Manifest::CHUNKS_MAX + 1).unwrap_err().hint().contains("several objects"));
    }
}
