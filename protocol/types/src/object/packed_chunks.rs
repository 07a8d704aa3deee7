//! Encodes a list of chunks as one byte string, in which each has its id and its length in 36 bytes. JSON gets a list.

use bytes::{Buf, Bytes};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{ChunkId, ChunkRef};

const CHUNK_BYTES: usize = 36;

pub(super) fn serialize<S: Serializer>(chunks: &[ChunkRef], serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return chunks.serialize(serializer);
    }
    let mut packed = Vec::with_capacity(chunks.len() * CHUNK_BYTES);
    for chunk in chunks {
        packed.extend_from_slice(chunk.id.as_bytes());
        packed.extend_from_slice(&chunk.bytes.to_le_bytes());
    }
    serializer.serialize_bytes(&packed)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<ChunkRef>, D::Error> {
    if deserializer.is_human_readable() {
        return Vec::deserialize(deserializer);
    }
    let packed = Bytes::deserialize(deserializer)?;
    let (chunks, []) = packed.as_chunks::<CHUNK_BYTES>() else {
        return Err(D::Error::custom("a list of chunks ends within a chunk"));
    };
    let unpack = |packed: &[u8; CHUNK_BYTES]| {
        let (mut packed, mut id) = (&packed[..], [0; 32]);
        packed.copy_to_slice(&mut id);
        ChunkRef { id: ChunkId::from_bytes(id), bytes: packed.get_u32_le() }
    };
    Ok(chunks.iter().map(unpack).collect())
}
