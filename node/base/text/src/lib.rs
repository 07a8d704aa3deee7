//! Reads text files in the same way for SQL, pipelines, streams and the chunker. It needs no Arrow.
//!
//! - [`csv`] splits CSV into records and fields.
//! - [`encoding`] looks up and detects character encodings.
//!
//! This crate is internal to Shoal and may change in any release.

pub mod csv;
pub mod encoding;
