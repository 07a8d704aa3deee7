//! The cluster as one peer sees it: its members, its layout, and the registers that
//! both the layout and the names of objects are kept in.
//!
//! Each room below is a module with one service. A room uses only rooms above it in
//! this list, which a test holds (`tests/layering.rs`):
//!
//! ```text
//! common      the node: configuration, clock, RPC client, views of members and layout
//! consensus   one Paxos register: acceptor, proposer, fence
//! membership  who is alive and how to reach them
//! layout      versions of the cluster layout
//! ```
//!
//! Every service dereferences to the [`Node`](common::node::Node) that it runs on.

pub mod common;
pub mod consensus;
pub mod layout;
pub mod membership;
