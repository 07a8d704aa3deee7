//! The decisions of a named actor: which calls run, and what is stored afterwards.
//!
//! An actor is one [`Head`], which changes by compare-and-set. A [`Turn`] takes waiting calls, leaves out those that
//! were made before, and gives the next head. The user's code is a function from a state and calls to a state and
//! [`Outcome`]s, so any peer can run any turn. See `docs/design/actors.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod call;
mod class;
mod code_history;
mod dead_letters;
mod head;
mod holds;
mod job;
mod ownership;
mod reply_archive;
mod schedule;
mod shipped;
mod turn;

pub use call::{
    AlarmChange, Batch, Call, CallerId, Delivery, Effects, Input, Letter, Outcome, Replies, SenderId, State,
    UnreadableLetter,
};
pub use class::{ActorClass, ActorCode, ActorProgram, Creation, check_name};
pub use code_history::CodeHistory;
pub use dead_letters::{DeadLetter, DeadLetterAction, DeadLetters, FailedMessage};
pub use head::{Alarm, Head, Marker, QueuedLetter};
pub use holds::{Activity, Hold, HoldChange, HoldKind, Holds};
pub use job::{JobEnd, JobRequest, JobSpec, PendingJob};
pub use reply_archive::{ArchiveIndex, ArchiveRef, ReplyArchive};
pub use schedule::Schedule;
pub use shipped::{CodeSource, ShippedCode, ShippedFiles};
pub use turn::{Budget, FinishedTurn, Progress, RUN_REPLY_BYTES, RUN_SLICE, Turn, TurnRefusal};
