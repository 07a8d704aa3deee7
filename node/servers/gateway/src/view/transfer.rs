use serde::{Deserialize, Serialize};
use shoal_types::TransferOutcome;

/// How far a transfer is. It starts again at 0 if another peer takes over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferProgressView {
    pub bytes: u64,
}

/// A finished transfer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferView {
    /// The id of the peer that made it.
    pub peer: String,
    pub bytes: u64,
    /// The version that was read, and the one that was written.
    pub from_version: String,
    pub to_version: String,
}

impl From<TransferOutcome> for TransferView {
    fn from(TransferOutcome { peer, bytes, from_version, to_version }: TransferOutcome) -> Self {
        Self { peer: peer.to_string(), bytes, from_version, to_version }
    }
}
