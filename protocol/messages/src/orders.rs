//! The flow on which a coordinator gives one peer its tasks.
//!
//! ```text
//!   coordinator   MARKER, OrdersHeader │ [TaskOrder] │ [TaskOrder] │ … │ end
//!   worker                               [reports]   │ [reports]   │ … │ end
//! ```
//!
//! Only peers of one release run tasks for each other, so these messages need not grow.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{JobTerms, OutputId, Result, TaskSpec, TaskTerms, wire};

const MARKER: u8 = b'O';

/// Opens the flow. The first task is in it, so that it starts without a further round trip.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OrdersHeader {
    pub terms: TaskTerms,
    pub job_terms: JobTerms,
    pub first: TaskSpec,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskOrder {
    Start(Box<TaskSpec>),
    Cancel(OutputId),
}

impl OrdersHeader {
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
