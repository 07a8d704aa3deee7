//! The flow on which a coordinator gives one peer its tasks.
//!
//! ```text
//!   coordinator   FlowHeader::Orders   │ [TaskOrder] │ [TaskOrder] │ … │ end
//!   worker                               [reports]   │ [reports]   │ … │ end
//! ```
//!
//! Only peers of one release run tasks for each other, so these messages need not grow.

use serde::{Deserialize, Serialize};
use shoal_types::{JobTerms, OutputId, TaskSpec, TaskTerms};

/// Opens the flow. The first task is in it, so that it starts without a further round trip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
