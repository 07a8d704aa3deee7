//! What a peer uses of its machine, and its links to other peers.

use serde::{Deserialize, Serialize};

use crate::PeerId;

/// The processor time and memory of a peer's process. Programs that it has started do not count.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProcessUsage {
    /// The processor's model. Like the other options, it is `None` where the system does not tell.
    pub processor: Option<String>,
    /// The cores that the process may use.
    pub cores: u32,
    /// Processor time since the process started, on all cores together.
    pub cpu_ms: Option<u64>,
    pub resident_bytes: Option<u64>,
    /// The memory that the peer plans with.
    pub memory_bytes_max: Option<u64>,
}

/// What a peer uses at one moment. Two samples give the load of its processor.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerUsage {
    pub process: ProcessUsage,
    /// The time since the peer started, by its monotonic clock.
    pub uptime_ms: u64,
    /// The living peers to which it has a link, and those to which it has none.
    pub linked: u32,
    pub unlinked: u32,
    /// Those of the linked peers that it reaches through a relay.
    pub relayed: u32,
}

/// How one peer reaches another that it takes to be alive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerLink {
    pub peer: PeerId,
    pub route: LinkRoute,
    /// The peer in between, if the route is relayed.
    pub relay: Option<PeerId>,
    /// The time of a small call, in microseconds; `None` if no answer came in time.
    pub round_trip_us: Option<u64>,
}

impl PeerLink {
    /// A link whose round trip is not known.
    pub const fn new(peer: PeerId, route: LinkRoute) -> Self {
        Self { peer, route, relay: None, round_trip_us: None }
    }

    /// The same through a relay.
    pub const fn through(peer: PeerId, relay: PeerId) -> Self {
        Self { relay: Some(relay), ..Self::new(peer, LinkRoute::Relayed) }
    }
}

/// The way that messages take from one peer to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum LinkRoute {
    /// There is no link.
    None,
    Direct,
    /// Through a peer that has links to both.
    Relayed,
}
