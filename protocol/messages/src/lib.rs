//! The protocol between peers, and the capabilities that they announce.
//!
//! A peer sends [`Gossip`], makes a call with a [`Request`], or opens a flow with a [`FlowHeader`]. Later releases can
//! extend all three. See `docs/design/capabilities.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod admin;
mod capabilities;
mod flow_header;
mod gossip;
mod host_platform;
mod orders;
mod parts;
mod promise_history;
mod request;
mod response;
#[cfg(test)]
mod tests;
mod value_request;

pub use admin::{AdminReply, AdminRequest, LoopReport, PeerMetrics, RecoverySummary};
pub use capabilities::{Capabilities, Capability, UNNAMED_BUILD, release_of};
pub use flow_header::{FlowClass, FlowHeader, RegisterSlot};
pub use gossip::Gossip;
pub use host_platform::HostPlatform;
pub use orders::{OrdersHeader, TaskOrder};
pub use parts::{decode_parts, encode_parts, parts_length};
pub use promise_history::{PromiseHistory, PromiseMark};
pub use request::{ReferencesFrom, Request, ScanDetail};
pub use response::{ExamineReply, Response};
pub use value_request::ValueRequest;

/// The first frame of the answer of a Rust task begins with this. That of a query begins as Arrow's IPC does.
pub const TASK_ANSWER_MARK: &[u8] = b"shoal-values-1 ";
