//! Runs the tasks and actors of shipped Rust programs in worker processes.
//!
//! ```text
//!   TaskCompute ─▶ Pool ─▶ Worker ═ socket ═ the program's executable, inside `shoal_mesh::ship`
//!                   │        └─▶ callbacks: chunks, outputs, jobs, actors
//!                   └─▶ Executables: chunks ─▶ a verified file
//! ```
//!
//! [`Workers`] connects these parts to a peer. See `docs/design/workers.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod cache;
mod callbacks;
mod death;
mod executables;
mod pool;
#[cfg(all(test, target_os = "linux"))]
mod tests;
mod worker;
mod workers;

pub use workers::Workers;
