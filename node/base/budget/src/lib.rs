//! The memory that the clients of a peer may hold, on all of its listeners together.
//!
//! A peer has one [`ClientBudget`]. Each [`Client`] has an [`Account`] in it for each [`Purpose`], and memory that
//! waits for a client has a [`Charge`] on one of them. Nothing waits for the budget: a charge is granted or refused
//! at once. An account may hold only as much as it leaves free, so it never takes all. See `docs/design/clients.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod account;
mod budget;
mod charge;

#[cfg(test)]
mod tests;

pub use account::{Account, Client, Purpose};
pub use budget::ClientBudget;
pub use charge::Charge;

/// The part of a request or an answer that its connection's charge covers. Small ones never meet the budget.
pub const FREE_BYTES: usize = 64 << 10;
