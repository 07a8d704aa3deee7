//! The attributes of a peer, and how others see it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Layout, MeshId, PeerId, RecoveryStats};

/// The attributes that a peer sends when a link opens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerInfo {
    pub id: PeerId,
    pub name: String,
    pub zone: String,
    pub weight: u32,
    /// Where it listens for peers, as `HOST:PORT`. At most [`PeerInfo::ADDRESSES_MAX`].
    pub addresses: Vec<String>,
    /// The version of the Shoal binary.
    pub version: String,
    /// When this incarnation started, in ms since the epoch: a later one of
    /// the same peer replaces an earlier.
    pub incarnation: u64,
    /// The machine, hashed, so that peers on one machine know it.
    pub machine: u64,
    pub pid: u32,
    /// Tasks that it runs at once.
    pub slots: u32,
    /// Where its HTTP gateway listens, if it does.
    pub gateway: Option<String>,
    /// It is handing its data over and will leave for good.
    pub leaves: bool,
    /// Counts the changes of its name, zone, weight and `leaves`. The highest revision is
    /// valid, whichever peer sends it.
    pub revision: u64,
    /// The mesh that it belonged to when it sent this, if any.
    pub mesh: Option<MeshId>,
    /// Copies of each chunk in that mesh. A peer without a mesh joins only one with this
    /// number; `None` accepts any.
    pub replicas: Option<u32>,
    /// Whether it is a guest: it computes, is in no layout, and reports no mesh.
    pub is_guest: bool,
}

impl PeerInfo {
    /// More addresses than this are cut off.
    pub const ADDRESSES_MAX: usize = 16;

    /// No name, zone, version or address is longer, in bytes.
    pub const WORD_BYTES_MAX: usize = 260;

    /// The same peer as a guest. Its weight has no effect.
    #[must_use]
    pub fn into_guest(self) -> Self {
        Self { mesh: None, replicas: None, is_guest: true, ..self }
    }

    /// Whether its size is plausible. Checked when it comes from another peer.
    pub fn fits(&self) -> bool {
        let words = [&self.name, &self.zone, &self.version].into_iter().chain(&self.gateway).chain(&self.addresses);
        self.addresses.len() <= Self::ADDRESSES_MAX && words.into_iter().all(|word| word.len() <= Self::WORD_BYTES_MAX)
    }
}

/// The URLs at which a peer serves clients beside its gateway, by protocol: `https`, `s3`, `webhdfs`.
pub type Faces = BTreeMap<String, String>;

/// Whether a member is alive, as the observer sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    Alive,
    /// It did not answer, and has not refuted the suspicion yet.
    Suspected,
    Dead,
    /// It has announced that it is shutting down.
    Leaving,
}

impl Health {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Suspected => "suspected",
            Self::Dead => "dead",
            Self::Leaving => "leaving",
        }
    }
}

/// A line of `shoal status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    pub id: PeerId,
    pub info: PeerInfo,
    pub health: Health,
    /// Whether it is a member of the layout, and so holds data.
    pub in_layout: bool,
    /// Its share of all copies according to the layout, in millionths.
    pub share_ppm: u32,
    /// How long the observer has seen it in this state, in ms.
    pub since_ms: u64,
    pub is_self: bool,
}

/// The mesh as one peer sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    pub mesh: Option<MeshId>,
    pub members: Vec<MemberStatus>,
    pub layout: Option<Layout>,
    /// Problems and running changes, in words, most urgent first.
    pub notices: Vec<String>,
    /// Chunks and bytes on this peer's disk.
    pub chunks: u64,
    pub chunk_bytes: u64,
    pub disk_free_bytes: u64,
    /// What this peer is sending to its owners; `None` while it sends nothing.
    pub moving: Option<RecoveryStats>,
    /// How often the secret of the mesh was changed.
    pub secret_generation: u64,
    /// Whether the old secret is still accepted, because some members do not know the new one.
    pub secret_changing: bool,
}
