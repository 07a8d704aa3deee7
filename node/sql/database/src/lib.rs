//! Reads and writes the tables of PostgreSQL servers.
//!
//! ```text
//! read:   DatabaseUrl ─▶ held snapshot ─▶ DatabaseTable ─▶ DatabaseScanExec ─▶ binary COPY of page ranges
//! write:  DatabaseWrite ─▶ PlannedWrite ─▶ DatabaseWriteExec ─▶ one transaction: rows and receipt
//! follow: PostgresSources ─▶ a snapshot, then a replication slot ─▶ the records of a source
//! ```
//!
//! [`Databases`] is a peer's state. It reaches servers only through a [`DatabaseAccess`], which has the guard and the
//! credentials. See `docs/design/databases.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod access;
mod connection;
mod database_url;
mod databases;
pub mod internals;
mod quoting;
mod read;
mod replication;
mod sealed_password;
mod write;

pub use access::{DatabaseAccess, DatabaseRoute};
pub use database_url::DatabaseUrl;
pub use databases::Databases;
pub use read::{DatabaseScan, DatabaseScanExec, DatabaseTable};
pub use replication::PostgresSources;
pub use sealed_password::seal_password;
pub use write::{DatabaseWrite, DatabaseWriteExec, IfTableExists, PlannedWrite};
