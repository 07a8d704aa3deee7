//! Reads a table from one snapshot, in ranges of its pages.

pub(crate) mod column;
pub(crate) mod decode;
mod exec;
mod filter;
mod holder;
mod numeric;
mod provider;
mod scan;
mod snapshot;
mod table;

pub use exec::DatabaseScanExec;
pub(crate) use holder::SnapshotHolder;
pub use scan::DatabaseScan;
pub(crate) use snapshot::{LOST_SNAPSHOT, Snapshot};
pub use table::DatabaseTable;
