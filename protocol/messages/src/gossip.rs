//! The hints that peers send each other without an answer.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{MeshId, PeerInfo, Result, wire};

/// A small hint. It is not answered and may be lost; neither data nor jobs depend on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Gossip {
    /// A packet of the failure detector.
    Swim(Bytes),
    /// This incarnation of the receiver was declared dead.
    Dead { incarnation: u64 },
    /// A later incarnation of the receiver is known than the one that it uses.
    StaleIncarnation { incarnation: u64 },
    /// This incarnation of the sender is shutting down.
    Leaving { incarnation: u64 },
    /// The attributes of the sender have changed.
    Info(Box<PeerInfo>),
    /// The latest layout that the sender knows.
    Layout { mesh: MeshId, version: u64, replicas: u32 },
    /// The sender belongs to no mesh and wants to join one.
    NotInCluster,
    /// A hint of a later release, which is ignored.
    #[serde(other)]
    Unknown,
}

impl Gossip {
    pub fn encode(&self) -> Result<Bytes> {
        wire::named::encode(self)
    }

    /// # Errors
    /// [`Error::BadFrame`](shoal_types::Error::BadFrame) if the frame is no gossip.
    pub fn decode(frame: &[u8]) -> Result<Self> {
        wire::named::decode(frame)
    }
}
