//! Requests for the values that programs have left on a peer.

use serde::{Deserialize, Serialize};
use shoal_types::RequestId;

/// The first message on a flow of [`FlowHeader::Value`](crate::FlowHeader::Value).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValueRequest {
    Read { owner: RequestId, value: RequestId },
    Release { owner: RequestId, released: Option<Vec<RequestId>> },
}
