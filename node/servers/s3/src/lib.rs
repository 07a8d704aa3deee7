//! The S3 protocol on a peer: [`router`].
//!
//! The crate `s3s` parses requests, verifies their signatures and writes the XML. This crate maps its operations to
//! those of a [`Peer`](shoal_runtime::Peer), and holds no state: every request may go to another peer.
//!
//! ```text
//!   request ─▶ service ─▶ s3s ─▶ access ─▶ operations ─▶ Peer, acting for the key
//!              the clock   the     the key,  one module
//!              and bodies  signa-  and what  for each
//!                          ture    is absent group
//! ```
//!
//! This crate is internal to Shoal and may change in any release.

mod access;
mod attributes;
mod checksum;
mod conditions;
mod copy_source;
mod cors;
mod coverage;
mod dates;
mod error;
mod header;
mod header_rewrite;
mod health;
mod history;
mod hosts;
pub mod internals;
mod limits;
mod names;
mod operations;
mod paging;
mod region;
mod service;
mod signature;
mod skipped_text;
mod unsupported;
mod verification;

pub use service::{limits, router};
