//! Reads and writes the formats that both the engine and the command line handle.
//!
//! A file must mean the same on every way in and out, so each rule is here once. The crate needs no DataFusion.
//!
//! - [`csv`] sniffs a dialect and parses values.
//! - [`detection`] tells the format of rows that come without a name.
//! - [`encoding`] detects the encoding of a text, and transcodes it.
//! - [`hive`] writes and parses the names of partition folders.
//! - [`spelling`] parses dates and numbers in local spellings.
//! - [`write`](mod@write) writes rows as CSV and JSON, and checks the options of `COPY`.
//!
//! This crate is internal to Shoal and may change in any release.

pub mod columns;
pub mod csv;
pub mod detection;
pub mod encoding;
pub mod hive;
pub mod spelling;
pub mod write;
