//! Requests that one peer makes of another on behalf of an operator. See `docs/design/delegation.md`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_types::{Member, MeshId, ObjectName, PeerCondition, PeerId, ProcessUsage};

/// An operator's request. The sender has already checked the operator's rights.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminRequest {
    /// Proposes a layout without a dead member.
    RemoveLost { mesh: MeshId, member: PeerId },
    /// Reports what a recovery would lose. Without `lost`, all members that do not answer count as lost.
    PreviewRecovery { mesh: MeshId, lost: Option<Vec<PeerId>> },
    /// Leads a recovery that gives up exactly these members.
    Recover { mesh: MeshId, lost: Vec<PeerId> },
    /// Reports the receiver's metrics.
    Metrics,
    /// A request of a later release.
    #[serde(other)]
    Unknown,
}

/// One frame of the answer to an [`AdminRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminReply {
    /// The receiver has accepted a removal.
    Accepted,
    /// The number of objects that a recovery has scanned. More frames follow.
    Progress {
        objects: u64,
    },
    Recovery {
        summary: Box<RecoverySummary>,
    },
    Metrics {
        metrics: Box<PeerMetrics>,
    },
    /// The receiver is not a member of that mesh, and has done nothing.
    NotMember,
    /// The receiver does not know the request, or the sender does not know the reply.
    #[serde(other)]
    Unknown,
}

/// The wire form of the runtime's `RecoveryReport`, which documents the fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverySummary {
    pub is_done: bool,
    pub lost: Vec<Member>,
    pub survivors: Vec<Member>,
    pub names_lost_ppm: u32,
    pub names_outdated_ppm: u32,
    pub objects: u64,
    pub damaged: u64,
    pub damaged_names: Vec<ObjectName>,
}

/// A snapshot of one peer's metrics. Values are keyed by name, so that releases can add more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerMetrics {
    pub version: String,
    /// The number of peers in each state of health.
    pub members: BTreeMap<String, u64>,
    /// Zero if the peer has no layout.
    pub layout_version: u64,
    pub is_layout_joint: bool,
    pub condition: PeerCondition,
    pub process: ProcessUsage,
    /// The current value and the bound of each queue and cache.
    pub gauges: BTreeMap<String, (u64, u64)>,
    /// The value of each counter, and the buckets and sum of each histogram.
    pub meters: BTreeMap<String, Vec<u64>>,
    pub loops: Vec<LoopReport>,
}

/// The wire form of the runtime's `LoopStatus`, which documents the fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoopReport {
    pub name: String,
    pub last_success_ms: Option<u64>,
    pub last_error_ms: Option<u64>,
    pub last_error: Option<String>,
    pub failures_in_a_row: u64,
    pub panics: u64,
}
