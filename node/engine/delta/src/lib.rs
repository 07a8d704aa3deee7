//! The log of a Delta table: snapshots, commits and checkpoints.
//!
//! A [`DeltaLog`] is the log of one table in a [`TableStore`](shoal_ports::TableStore). It gives
//! [`Snapshot`]s to readers and commits [`Transaction`]s for writers. It never reads or writes a
//! row. `docs/design/delta.md` has the protocols.
//!
//! | module | job |
//! |---|---|
//! | `log`, `actions` | name, read and parse the entries of the log |
//! | `kernel`, `replay` | replay the log and write checkpoints with `delta_kernel` |
//! | `snapshot`, `cache`, `history` | give the table at its latest or an earlier version |
//! | `data_file` | finds a snapshot's files and their deleted rows |
//! | `metadata`, `schema`, `protocol` | describe columns, and the features that a table needs |
//! | `statistics`, `partition` | describe a new data file |
//! | `transaction`, `commit` | detect conflicts and commit exactly once |
//! | `progress` | tells how far a stream has been written |
//! | `drop_table`, `vacuum` | delete tables and unused files |
//!
//! This crate is internal to Shoal and may change in any release. Use `shoal-engine` instead.

mod actions;
mod cache;
mod commit;
mod data_file;
mod drop_table;
mod history;
mod kernel;
mod log;
mod metadata;
mod partition;
mod progress;
mod protocol;
mod replay;
mod schema;
mod snapshot;
mod statistics;
#[cfg(test)]
mod tests;
mod transaction;
mod vacuum;

pub use actions::StreamProgress;
pub use cache::SnapshotCache;
pub use data_file::{DataFile, NewFile};
pub use history::{AsOf, HistoryEntry};
pub use log::DeltaLog;
pub use metadata::TableMetadata;
pub use partition::{partition_folder, partition_value, plain_partition_folder, plain_partition_value};
pub use protocol::ColumnMapping;
pub use schema::storable_type;
pub use snapshot::Snapshot;
pub use statistics::file_statistics;
pub use transaction::{Isolation, Transaction};

/// The former name of [`StreamProgress`].
#[deprecated(note = "use `StreamProgress`")]
pub type Progress = StreamProgress;
