//! Reads files as tables: from a name in a query to Arrow batches.
//!
//! A table is a set of files, either objects in the mesh or local files. Nothing is loaded or declared beforehand. The
//! planner takes a snapshot of each file, reads or infers the schema, and divides the files into splits. A split
//! starts and ends at a record boundary, so a task scans it without reading its neighbours. If a scan meets a value
//! that does not fit an inferred type, it reports a schema correction and the query is planned again.
//!
//! ```text
//! put:   bytes ─▶ chunker ─▶ chunks that end at record boundaries
//! plan:  PathReference ─▶ FileSnapshot ─▶ OpenTable (schema, statistics, splits) ─▶ MeshTable
//! run:   splits ─▶ SnapshotStore ─▶ scan, or parquet_scan ─▶ batches
//! ```
//!
//! - [`chunker`] cuts an object into chunks at the boundaries of its format.
//! - [`snapshot`] fixes the version of each file and reads its bytes.
//! - [`table`] opens a table and plans its scans. Start at [`table::open_table`].
//! - [`scan`] decodes CSV, JSON, text, Avro, ORC and Arrow.
//! - [`parquet_scan`] reads Parquet through a cache of decoded columns.
//! - [`delta_scan`] reads Delta tables with column mapping or deletion vectors.
//! - [`csv`], [`json`] and [`workbook`] parse those formats and infer their types.
//! - [`intake`] turns the records that are sent to a source into rows.
//! - [`spelling`] gives types to the dates and numbers that a file has as text.
//!
//! `docs/design/tables.md` describes the design.
//!
//! This crate is internal to Shoal and may change in any release. Use `shoal-engine` instead.

pub mod chunker;
pub use shoal_formats::csv;
pub mod delta_scan;
pub mod intake;
pub mod json;
pub mod parquet_scan;
pub mod scan;
pub mod snapshot;
pub mod spelling;
pub mod table;
pub mod workbook;

/// Returns the SQL functions that read files' values: those for JSON, and those that tables and the planner call.
pub fn functions() -> impl Iterator<Item = std::sync::Arc<datafusion::logical_expr::ScalarUDF>> {
    json::functions()
        .chain(json::documents::functions())
        .chain([spelling::read_text(), table::uuid_text()].map(std::sync::Arc::new))
}
