//! Requests that a face makes of its peer's engine without a job. They never leave the process.

use std::any::Any;

/// A request or an answer whose type only the asker and the engine know.
pub type UntypedMessage = Box<dyn Any + Send>;

/// What [`Compute::answer`](crate::Compute::answer) takes. The engine that answers a request defines its type.
pub trait ComputeRequest: Any + Send {
    type Answer: Any + Send;
}
