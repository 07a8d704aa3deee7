//! Relays: how two peers that cannot dial each other talk through a third.
//!
//! [`Routes`] decides which way a message takes, and when to look for another. An [`Envelope`] carries the message.
//! [`RelayUsers`] is what a relay knows of its users. `docs/design/relays.md` has the protocol.
//!
//! This crate is internal to Shoal and may change in any release.

mod envelope;
mod neighbours;
mod routes;
mod users;

pub use envelope::Envelope;
pub use routes::{Action, Routes, Way};
pub use users::{RelayUsers, RelayedPair};
