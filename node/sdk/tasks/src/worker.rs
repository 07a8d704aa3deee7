//! The protocol between a peer and the worker process that runs a shipped program's tasks.
//!
//! ```text
//!   peer                                   worker
//!   ShippedAttempt ──── Call ────────────▶ answer_call ─▶ TaskCompute ─▶ the user's function
//!   chunks, outputs, jobs ◀── Callback ─── PeerClient ◀───────────────────┘
//! ```
//!
//! Each request opens a [`Channel`] of the [`Link`]. See `docs/design/workers.md`.

mod client;
mod frame;
mod link;
mod messages;
mod nested_job;
mod server;

pub use self::client::PeerClient;
pub use self::link::{Channel, Incoming, Link, Side};
pub use self::messages::{Call, Callback, PID_VARIABLE, Setup, TaskCallback, VERSION};
pub use self::nested_job::run_nested_job;
pub use self::server::{CountedThreads, answer_call};
pub use crate::compute::shipped::{ShippedAttempt, TaskWorkers};
