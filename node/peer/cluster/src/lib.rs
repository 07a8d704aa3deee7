//! The cluster as one peer sees it: its members, its layout, and the registers that
//! both the layout and the names of objects are kept in.
//!
//! Each module has one service, and uses only the modules above it in this list. A
//! test enforces that (`tests/layering.rs`):
//!
//! ```text
//! common      the node: configuration, clock, RPC client, views of members and layout
//! consensus   one Paxos register: acceptor, proposer, fence
//! relay       routes between peers that cannot dial each other
//! membership  who is alive and how to reach them
//! layout      versions of the cluster layout
//! ```
//!
//! Every service dereferences to the [`Node`](common::node::Node) that it runs on.
//!
//! This crate is internal to Shoal and may change in any release.

pub mod common;
pub mod consensus;
pub mod layout;
pub mod membership;
pub mod relay;
