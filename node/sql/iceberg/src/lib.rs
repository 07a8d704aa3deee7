//! The metadata of an Iceberg table: snapshots, manifests and position deletes.
//!
//! An [`IcebergTable`] is one metadata file. It turns a snapshot into a [`SnapshotScan`]: columns, data
//! files and their deleted rows. It never reads a data file, and writes nothing.
//! `docs/design/iceberg.md` describes the design.
//!
//! ```text
//! folder or catalogue ─▶ metadata ─▶ snapshot ─▶ manifest list ─▶ manifests ─▶ data and delete files
//! ```
//!
//! | module | job |
//! |---|---|
//! | `folder`, `rest` | find a table's current metadata |
//! | `metadata`, `schema` | describe snapshots, partitions and columns |
//! | `table` | finds the files that the metadata names, also if the table was moved |
//! | `avro`, `manifest` | read manifest lists and manifests |
//! | `literal`, `summary` | turn partition values and column bounds into statistics |
//! | `deletes` | applies delete files to data files |
//! | `scan`, `cache` | put a snapshot together, and keep it |
//!
//! This crate is internal to Shoal and may change in any release. Use `shoal-engine` instead.

mod avro;
mod cache;
mod deletes;
mod folder;
mod literal;
mod manifest;
mod metadata;
mod rest;
mod scan;
mod schema;
mod summary;
mod table;

pub use cache::ScanCache;
pub use folder::is_metadata_file;
pub use literal::IdentityValue;
pub use metadata::AsOf;
pub use rest::RestCatalog;
pub use scan::{DataFile, ScanOptions, SnapshotScan};
pub use table::IcebergTable;
