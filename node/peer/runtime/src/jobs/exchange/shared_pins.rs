//! Sends a long list of pins once to each peer, and not with each task.
//!
//! The coordinator keeps the list as a fragment of its own: a whole [`TaskSpec`], which names the stage's fragment.
//! The order of a task names that one, and has a single input without pins, as no other order has.

use bytes::Bytes;
use shoal_job::PinnedInputs;
use shoal_types::{FragmentId, Result, TaskSpec, wire};

/// The fragment that holds what the tasks of a stage have in common with `task`.
pub(crate) fn encode(task: &TaskSpec, pins: &PinnedInputs) -> Result<Bytes> {
    wire::encode(&TaskSpec { inputs: pins.clone(), ..task.clone() })
}

/// The order of a task whose pins are in the fragment `shared`.
pub(crate) fn referring_to(shared: FragmentId, task: TaskSpec) -> TaskSpec {
    TaskSpec { fragment: shared, inputs: vec![Vec::new()], ..task }
}

pub(crate) fn is_referring(task: &TaskSpec) -> bool {
    matches!(&task.inputs[..], [pins] if pins.is_empty())
}

/// Completes an order with the fragment that it refers to.
pub(crate) fn complete(task: TaskSpec, shared: &[u8]) -> Result<TaskSpec> {
    let TaskSpec { fragment, inputs, .. } = wire::decode(shared)?;
    Ok(TaskSpec { fragment, inputs, ..task })
}
