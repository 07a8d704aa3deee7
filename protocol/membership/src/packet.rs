//! The packets between members.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::PeerId;

use crate::swim::Call;

/// One packet of gossip. Its content is decoded by its receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Packet<'a> {
    /// A packet of foca.
    Swim(#[serde(with = "serde_bytes")] &'a [u8]),
    /// The sender's [`Digest`](crate::digest::Digest).
    Digest(#[serde(with = "serde_bytes")] &'a [u8]),
    /// Members in some buckets of the digest, which may include the sender, encoded one after
    /// another.
    Members {
        buckets: &'a [u8],
        #[serde(with = "serde_bytes")]
        members: &'a [u8],
        /// Whether these are all live members there that the sender knows, and it asks for
        /// others.
        asks: bool,
    },
    /// Asks the receiver for a [`Packet::Pong`].
    Ping(Call),
    /// The answer. It is passed on if it is for another peer.
    Pong(Call),
    /// Asks the receiver to ping a peer for the sender.
    Relay { peer: PeerId, call: Call },
}

impl<'a> Packet<'a> {
    /// `None` if the bytes are not exactly one packet.
    pub(crate) fn from_bytes(bytes: &'a [u8]) -> Option<Self> {
        let (packet, rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(packet)
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        let bytes = match self {
            Self::Swim(bytes) | Self::Digest(bytes) => bytes.len(),
            Self::Members { buckets, members, .. } => buckets.len() + members.len(),
            Self::Ping(_) | Self::Pong(_) => size_of::<Call>(),
            Self::Relay { .. } => size_of::<Call>() + size_of::<PeerId>(),
        };
        // Writing to memory does not fail.
        postcard::serialize_with_flavor(self, Vec::with_capacity(bytes + 16)).unwrap_or_default().into()
    }
}
