//! Starts and stops the services of a peer, and hands requests to them.

pub(crate) mod authority;
pub(crate) mod credentials;
pub(crate) mod disk;
mod erasure;
pub(crate) mod expiry;
pub(crate) mod peer;
pub(crate) mod request_handler;
pub(crate) mod router;
pub(crate) mod supervisor;
