//! Keeps writes and removals of plain files away from tables and streams.
//!
//! Whatever writes, replaces or removes files asks a [`TableGuard`] first, so a refusal has changed nothing. The guard
//! looks above and below the target, in any store that implements [`Folders`]. `docs/design/writes.md` has the rules.
//!
//! This crate is internal to Shoal and may change in any release.

mod folders;
mod guard;
mod lookup;
mod table;
#[cfg(test)]
mod tests;

pub use folders::{Folders, ListedFile, real_path};
pub use guard::TableGuard;
pub use table::{TableFormat, Tables};
