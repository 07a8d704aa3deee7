//! The flow on which a peer fetches other buckets of each output. Only peers of one release open it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{OutputId, Result, wire};

const MARKER: u8 = b'P';

/// Opens the flow. It is answered as `FlowHeader::OutputsGet` is.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OutputPartsHeader {
    /// Outputs, each with the number of its buckets. One may be named several times.
    pub parts: Vec<(OutputId, u32)>,
}

impl OutputPartsHeader {
    /// Whether a flow's header begins with this type's marker.
    pub(crate) fn is_in(header: &[u8]) -> bool {
        header.first() == Some(&MARKER)
    }

    pub fn encode(&self) -> Result<Bytes> {
        Ok([&[MARKER], &wire::encode(self)?[..]].concat().into())
    }

    pub(crate) fn decode(header: &[u8]) -> Result<Self> {
        wire::decode(header.strip_prefix(&[MARKER]).unwrap_or_default())
    }
}
