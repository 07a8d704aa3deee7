//! One compare-and-set register per key, without a leader.
//!
//! Any peer changes a register, with the agreement of a majority of the key's owners:
//! CASPaxos (D. Rystsov, "CASPaxos: Replicated State Machines without logs", 2018). There
//! is no log and no leader. An operation reads the value from a majority and writes the
//! changed one to a majority, each time under a [`Ballot`](shoal_types::Ballot) that is
//! higher than all that it has seen.
//!
//! ```text
//!   proposer                      acceptors 1..n
//!      |--- Prepare(ballot) ---------->|    promise, durably
//!      |<-- Promised(accepted, value) -|    majority in each group?
//!      |    change(value) -> new       |
//!      |--- Accept(ballot, new) ------>|    accept, durably
//!      |<-- Accepted ------------------|    majority in each group: done
//! ```
//!
//! A read [asks first](Proposal::with_quorum_read): if a quorum holds one newest value, that
//! is the answer, and no acceptor promises or syncs anything.
//!
//! - [`Acceptor`]: what an owner of the key does with an operation.
//! - [`Proposal`]: drives one operation to its end. It does nothing itself, but returns
//!   [`Action`]s.
//! - [`merkle`]: how acceptors compare their registers, to find what one of them has missed.
//! - [`linearizability`]: whether a register could have shown a given history; for tests and
//!   simulations.
//!
//! While the layout is joint there are two groups of acceptors, and a quorum is a majority
//! of *each*. So a register outlives the replacement of all its owners, if every key sees
//! one operation (an identity round, [`Decision::Leave`]) through the joint quorum before
//! the old group goes, and if acceptors refuse operations of older layouts.
//!
//! Operations on one register are linearizable. Nothing is promised across registers.
//!
//! # Tombstones
//!
//! The register of a removed name holds a tombstone. It is deleted
//! ([`RegisterOp::Forget`](shoal_types::RegisterOp)) once *all* acceptors have accepted the
//! same tombstone at one ballot. From then on an acceptor refuses ballots up to its
//! *horizon*, a low watermark for all registers that it has deleted.
//! `docs/design/consensus.md` explains why that is safe.

mod acceptor;
pub mod linearizability;
pub mod merkle;
mod proposal;
mod quorum;
#[cfg(test)]
mod simulation;

pub use acceptor::{Acceptor, Change};
pub use proposal::ChosenValue;
pub use proposal::{Action, Decision, Ending, Failure, IsBuiltOn, Outcome, Proposal};
