use serde::{Deserialize, Serialize};
use shoal_types::{LinkRoute, PeerId, PeerLink, PeerUsage};

/// What a peer uses of its machine. A figure that its system does not tell is `null`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UsageView {
    pub id: String,
    /// The processor's model.
    pub processor: Option<String>,
    pub cores: u32,
    /// Processor time on all cores together. Its growth over that of `uptime_seconds` gives the busy cores.
    pub cpu_seconds: Option<f64>,
    pub uptime_seconds: f64,
    /// The resident memory of its process, and the memory that it plans with.
    pub memory_bytes: Option<u64>,
    pub memory_bytes_max: Option<u64>,
    /// The living peers to which it has a link, and those to which it has none.
    pub linked: u32,
    pub unlinked: u32,
    /// Those of the linked peers that it reaches through a relay.
    pub relayed: u32,
}

/// How a peer reaches the peer `id`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LinkView {
    pub id: String,
    pub route: LinkRoute,
    /// The id of the peer in between, if the route is relayed.
    pub relay: Option<String>,
    /// The time of a small call; `null` without an answer in time.
    pub round_trip_ms: Option<f64>,
}

impl UsageView {
    pub(crate) fn new(peer: PeerId, usage: PeerUsage) -> Self {
        Self {
            id: peer.to_string(),
            processor: usage.process.processor,
            cores: usage.process.cores,
            cpu_seconds: usage.process.cpu_ms.map(|ms| ms as f64 / 1e3),
            uptime_seconds: usage.uptime_ms as f64 / 1e3,
            memory_bytes: usage.process.resident_bytes,
            memory_bytes_max: usage.process.memory_bytes_max,
            linked: usage.linked,
            unlinked: usage.unlinked,
            relayed: usage.relayed,
        }
    }
}

impl From<PeerLink> for LinkView {
    fn from(link: PeerLink) -> Self {
        let round_trip_ms = link.round_trip_us.map(|us| us as f64 / 1e3);
        let relay = link.relay.map(|relay| relay.to_string());
        Self { id: link.peer.to_string(), route: link.route, relay, round_trip_ms }
    }
}
