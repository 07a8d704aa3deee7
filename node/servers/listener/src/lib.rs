//! The listener that every face of a peer uses: the gateway, S3, WebHDFS, Spark Connect, Postgres.
//!
//! A face is an [`axum::Router`]. [`Listener`] binds an address and serves the
//! router within [`Limits`], until [`Serving`] is stopped. Each request carries its
//! [`Connection`] as an extension. Beyond loopback a listener needs [`Tls`], whose
//! [`Identity`] is the user's certificate or one from the mesh's [`Authority`].
//! A face that is not HTTP gets each connection as a [`ClientStream`].
//!
//! Connections and bodies are charged to the peer's budget for clients. Without room, a
//! request gets the face's own [refusal](Limits::refusal).
//!
//! The listener checks no keys: that is each face's task. It logs no URI and no
//! header, since either may hold a key.
//!
//! This crate is internal to Shoal and may change in any release.

mod acceptor;
mod account;
mod activity;
mod authority;
mod body_memory;
mod client_stream;
mod connection;
mod limits;
mod listener;
mod loopback_access;
mod socket;
mod tls;
mod tracked_body;

#[cfg(test)]
mod tests;

pub use authority::{Authority, fingerprint};
pub use body_memory::{BodyMemory, Repeatable};
pub use client_stream::ClientStream;
pub use connection::{Connection, Protocol};
pub use limits::Limits;
pub use listener::{Listener, Serving};
pub use loopback_access::{LoopbackAccess, OTHER_ACCOUNTS_HINT};
pub use tls::{Identity, Tls, install_crypto_provider};
