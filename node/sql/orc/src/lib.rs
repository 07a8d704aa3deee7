//! Decodes ORC files into Arrow batches, by versions 0 and 1 of the format's specification.
//!
//! It does no I/O: each step says which bytes the next one needs.
//!
//! ```text
//! last bytes ─▶ OrcFile ─ a stripe's footer, columns ─▶ StripePlan ─ their streams ─▶ StripeReader ─▶ batches
//! ```
//!
//! No length in a file is trusted. Memory is charged before it is taken, against the caller's [`OrcOptions`].
//!
//! This crate is internal to Shoal: any release may change its items.

mod budget;
mod column;
mod compression;
mod error;
mod file;
mod integers;
mod lzo;
mod messages;
mod schema;
mod stream;
mod stripe;
#[cfg(test)]
mod tests;
mod text;
mod time;

pub use error::OrcError;
pub use file::{MAGIC, OrcFile, OrcOptions, Stripe};
pub use stripe::{StripePlan, StripeReader};
