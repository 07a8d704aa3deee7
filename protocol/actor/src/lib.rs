//! The decisions of a named actor: which calls run, and what is stored afterwards.
//!
//! An actor is one [`Head`], which changes by compare-and-set. A [`Turn`] takes waiting calls, leaves out those that
//! were made before, and gives the next head. The user's code is a function from a state and calls to a state and
//! [`Outcome`]s, so any peer can run any turn. See `docs/design/actors.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod call;
mod class;
mod head;
mod shipped;
mod turn;

pub use call::{
    AlarmChange, Batch, Call, CallerId, Delivery, Effects, Input, Letter, Outcome, Replies, SenderId, UnreadableLetter,
};
pub use class::{ActorClass, ActorCode, ActorProgram, Creation, check_name};
pub use head::{Alarm, Head, Marker, QueuedLetter};
pub use shipped::{CodeSource, ShippedCode, ShippedFiles};
pub use turn::{Budget, FinishedTurn, Progress, RUN_SLICE, Turn, TurnRefusal};
