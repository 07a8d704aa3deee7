//! From files to batches.

pub mod chunker;
pub mod csv;
pub mod json;
pub mod parquet_scan;
pub mod scan;
pub mod snapshot;
pub mod table;
