//! Scans of records one after the other: CSV, JSON, lines, words, Avro and Arrow.
//!
//! A scan's partitions are byte ranges that begin and end at the ends of
//! records, as chunks do, so each reads its own range and nothing of its
//! neighbours. Parquet has DataFusion's reader.

#[cfg(feature = "avro")]
mod avro;
#[cfg(not(feature = "avro"))]
#[path = "scan/no_avro.rs"]
mod avro;
mod bytes;
mod csv;
mod encoding;
mod exec;
mod fault;
mod ipc;
mod json;
mod locate;
mod paths;
mod pieces;
mod text;

use serde::{Deserialize, Serialize};

use crate::csv::Dialect;
use crate::json::NewMembers;

pub(crate) use avro::avro_schema;
pub use bytes::{Compression, MAGIC_BYTES, read_prefix};
pub use encoding::Encoding;
pub(crate) use encoding::encoding_hint;
pub use exec::RecordScanExec;
pub(crate) use locate::lines_before;

/// What a scan reads, as its plan carries it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordScan {
    pub reader: Reader,
    pub files: Vec<ScanFile>,
    pub partitions: Vec<Vec<Slice>>,
    /// Columns of the table that are wanted, in this order.
    pub projection: Vec<usize>,
    /// Rows after which a partition may stop.
    pub limit: Option<usize>,
    /// Columns of the table whose types the query named: a value that is of
    /// another is an error.
    pub told: Vec<String>,
    /// Columns of the table without a value, as far as is known: one that comes
    /// gives the column its type.
    pub unseen: Vec<String>,
    /// Members of JSON objects that the table has no column for, and should.
    pub new_members: NewMembers,
}

/// How bytes become rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reader {
    /// By each file's own separator.
    Csv,
    Json,
    /// A row per line; with the file's name before it where `with_file`.
    Lines {
        with_file: bool,
    },
    /// A row per word: a longest run of letters and digits, in lower case.
    Words,
    Avro,
    /// Arrow IPC, file or stream.
    Arrow,
    /// Bytes as they are, decompressed: the file's name, and a piece of it. They
    /// end where lines do if `is_lines`, or else files are read whole.
    Pieces {
        is_lines: bool,
    },
}

/// A file of the scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanFile {
    /// The pin's key.
    pub key: String,
    /// The columns of a CSV file, in its order, and how it is written.
    pub columns: Vec<String>,
    pub dialect: Dialect,
    pub compression: Compression,
    pub encoding: Encoding,
    /// The text of its values for the table's last columns, which its path says.
    pub path_values: Vec<Option<String>>,
}

/// A range of a file's bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slice {
    pub file: u32,
    pub start: u64,
    pub end: u64,
}

/// Turns bytes, in whatever pieces they come, into batches.
pub(crate) trait Decode: Send {
    /// Takes the next bytes; complete batches go to `out`.
    fn push(&mut self, bytes: &[u8], out: &mut Vec<arrow::array::RecordBatch>) -> Result<(), arrow::error::ArrowError>;

    /// Bytes that have come of a record that has not ended.
    fn unfinished_bytes(&self) -> usize;

    /// Whether they end within quotes so far, where a newline ends no record.
    fn is_open(&self) -> bool {
        false
    }

    /// No more bytes come: the rest goes to `out`.
    fn finish(&mut self, out: &mut Vec<arrow::array::RecordBatch>) -> Result<(), arrow::error::ArrowError>;
}
