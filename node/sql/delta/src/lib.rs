//! The log of a Delta table: snapshots, commits and checkpoints.
//!
//! A [`DeltaLog`] is the log of one table in a [`TableStore`](shoal_ports::TableStore). It gives
//! [`Snapshot`]s to readers and commits [`Transaction`]s for writers. It never reads or writes a
//! row. `docs/design/delta.md` has the protocols.
//!
//! | module | job |
//! |---|---|
//! | `log`, `actions` | name, read and parse the entries of the log |
//! | `log_tail` | finds what one version needs of a long log |
//! | `kernel`, `replay` | replay the log and write checkpoints with `delta_kernel` |
//! | `snapshot`, `cache`, `history` | give the table at its latest or an earlier version |
//! | `data_file` | finds a snapshot's files and their deleted rows |
//! | `metadata`, `schema`, `settings`, `protocol` | describe columns, properties, and the features that a table needs |
//! | `rules`, `field_ids` | keep defaults, lengths and constraints; number the fields |
//! | `keys`, `key_checks`, `key_files` | keep keys and identity columns; support their checks; keep links and sequences |
//! | `column_changes` | renames, drops and retypes columns |
//! | `statistics`, `partition`, `change_data` | describe a new file |
//! | `transaction`, `commit` | detect conflicts and commit exactly once |
//! | `joint_commit`, `intent` | commit to several tables, all or none |
//! | `undecided` | guards a new name until its commit is decided |
//! | `rename`, `relative_path` | moves a table with its history |
//! | `pending` | keeps the entries of a transaction of several statements, and joins them |
//! | `rebase` | moves pending entries to a later version, after others have rewritten their files |
//! | `clone` | gives a table the files of another |
//! | `commit_search` | tells whether a transaction was committed |
//! | `progress` | tells how far a stream has been written |
//! | `appends` | tells which rows were appended between two versions |
//! | `stream_source` | gives a stream the files of a snapshot, and of later versions |
//! | `compaction`, `log_cleanup` | choose small files to join, and delete old entries |
//! | `origin` | tells how a table was created, also after a cleanup |
//! | `purge`, `former_names` | delete all earlier versions, also under the names that a table has had |
//! | `folder_walk` | lists a folder without its large subfolders |
//! | `contents`, `vacuum` | tell a table's files from others, and delete the unused ones |
//! | `drop_table`, `trash`, `replaced_table`, `undrop` | drop tables, keep them for a time, and bring them back |
//! | `restore` | brings back an earlier version, and finds lost files |
//!
//! This crate is internal to Shoal and may change in any release. Use `shoal-engine` instead.

mod actions;
mod appends;
mod cache;
mod change_data;
mod change_feed;
mod checkpoint;
mod clone;
mod column_changes;
mod commit;
mod commit_search;
mod compaction;
mod contents;
mod data_file;
mod description;
mod drop_table;
mod field_ids;
mod file_tuning;
mod folder_walk;
mod former_names;
mod history;
mod intent;
mod joint_commit;
mod kernel;
mod key_checks;
mod key_files;
mod keys;
mod log;
mod log_cleanup;
mod log_survey;
mod log_tail;
mod metadata;
mod origin;
mod partition;
mod pending;
mod progress;
mod protocol;
mod purge;
mod rebase;
mod relative_path;
mod rename;
mod replaced_table;
mod replay;
mod restore;
mod rules;
mod schema;
mod settings;
mod snapshot;
mod statistics;
mod stream_source;
#[cfg(test)]
mod tests;
mod transaction;
mod trash;
mod undecided;
mod undrop;
mod vacuum;

pub use actions::StreamProgress;
pub use cache::SnapshotCache;
pub use change_data::CHANGE_COLUMNS;
pub use change_feed::ChangeFile;
pub use commit_search::TransactionStatus;
pub use contents::CHANGE_DATA_FOLDER;
pub use data_file::{DataFile, NewFile};
pub use drop_table::DropEnd;
pub use file_tuning::FileTuning;
pub use folder_walk::walk_folder;
pub use former_names::{FormerName, Leftover};
pub use history::{AsOf, HistoryEntry};
pub use joint_commit::{JointPart, JointVersion, commit_jointly};
pub use key_checks::{CommitCheck, KeyVerdict};
pub use keys::{IdentityColumn, KeyKind, KeyReference, TableKey};
pub use log::DeltaLog;
pub use metadata::TableMetadata;
pub use partition::{partition_folder, partition_value, plain_partition_value};
pub use pending::{PendingPlace, PreparedCommit};
pub use protocol::ColumnMapping;
pub use rebase::PendingStatement;
pub use rules::ColumnRules;
pub use schema::{storable_type, type_kept_as_text};
pub use settings::{DROP_RETENTION, FILE_RETENTION, Upkeep, checked_properties};
pub use snapshot::Snapshot;
pub use statistics::file_statistics;
pub use stream_source::{BatchLimit, DeltaPosition, DeltaSlice, RemovalPolicy};
pub use transaction::{Isolation, PartitionTest, PartitionValues, Transaction};
pub use trash::{DroppedTable, Trash};
pub use undecided::DecidingStep;
