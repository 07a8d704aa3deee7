//! Messages between peers that can grow, and the capabilities that peers announce.
//!
//! The messages of `shoal-types` are released: they take no new variant and no new field. A new call between peers
//! is a [`Call`]. See `docs/design/capabilities.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod admin;
mod call;
mod capabilities;
mod flow_kind;
mod host_platform;
mod orders;
mod output_parts;
mod parts;
mod promise_history;
mod value_request;

pub use admin::{AdminReply, AdminRequest, LoopReport, PeerMetrics, RecoverySummary};
pub use call::{Call, Reply};
pub use capabilities::{Capabilities, Capability, UNNAMED_BUILD, release_of};
pub use flow_kind::{FlowClass, FlowKind};
pub use host_platform::HostPlatform;
pub use orders::{OrdersHeader, TaskOrder};
pub use output_parts::OutputPartsHeader;
pub use parts::{decode_parts, encode_parts, parts_length};
pub use promise_history::{PromiseHistory, PromiseMark};
pub use value_request::ValueRequest;

/// The first frame of the answer of a Rust task begins with this. That of a query begins as Arrow's IPC does.
pub const TASK_ANSWER_MARK: &[u8] = b"shoal-values-1 ";
