//! Scans record-oriented files: CSV, JSON, lines, words, Avro, ORC, Arrow and workbooks.
//!
//! A partition consists of byte ranges that start and end at record boundaries, as chunks do, so it reads nothing of
//! its neighbours. Parquet uses DataFusion's reader instead.

#[cfg(feature = "avro")]
mod avro;
#[cfg(not(feature = "avro"))]
#[path = "scan/no_avro.rs"]
mod avro;
mod bytes;
mod columns;
mod csv;
mod exec;
mod fault;
mod implied;
mod ipc;
mod json;
mod locate;
mod orc;
mod paths;
mod pieces;
mod records;
mod rejects;
mod text;

use serde::{Deserialize, Serialize};

use crate::csv::CsvDialect;
use crate::json::NewMembers;
use crate::spelling::ScannedText;
use crate::workbook::SheetRegion;

pub(crate) use avro::avro_schema;
pub use bytes::{Compression, MAGIC_BYTES, read_prefix};
pub use exec::RecordScanExec;
pub(crate) use implied::implied_bytes;
pub use ipc::{arrow_batches, arrow_schema};
pub(crate) use locate::lines_before;
pub(crate) use orc::orc_tail;
pub use records::{RecordEnd, RecordSyntax};
pub use rejects::{RejectOutput, RejectScan};
pub use shoal_formats::encoding::Encoding;
pub(crate) use shoal_formats::encoding::encoding_hint;

/// The serializable description of a scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordScan {
    pub reader: RecordFormat,
    pub files: Vec<ScanFile>,
    pub partitions: Vec<Vec<ScanSlice>>,
    /// The table columns to return, in this order.
    pub projection: Vec<usize>,
    /// Rows after which a partition may stop.
    pub limit: Option<usize>,
    /// Columns whose types the query gave. A value of another type is an error.
    pub told: Vec<String>,
    /// Columns in which no value has been seen. The first value decides the type.
    pub unseen: Vec<String>,
    /// The values that are decoded as text and then converted.
    pub texts: Vec<ScannedText>,
    /// The JSON members to report if the table has no column for them.
    pub new_members: NewMembers,
    /// Set if the scan returns the records that are skipped, and not the rows.
    pub rejects: Option<RejectScan>,
}

/// The format by which bytes are decoded into rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordFormat {
    /// Uses each file's own dialect.
    Csv,
    Json,
    /// One row per line, preceded by the file's name if `with_file`.
    Lines {
        with_file: bool,
    },
    /// A row per word: a longest run of letters and digits, in lower case.
    Words,
    Avro,
    /// Arrow IPC, file or stream.
    Arrow,
    /// The blocks of a Rust pipeline.
    Columns,
    /// A sheet of a workbook.
    Workbook,
    /// Raw decompressed bytes: each row is the file's name and a piece of the file. Slices end at line ends if
    /// `is_lines`; otherwise files are read whole.
    Pieces {
        is_lines: bool,
    },
    /// A row per record, unparsed.
    Records(RecordSyntax),
    /// With `has_instants`, a `TIMESTAMP` is the instant that was written, and not what the writer's clock showed.
    Orc {
        has_instants: bool,
    },
}

/// A file of the scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanFile {
    /// The snapshot's key.
    pub key: String,
    /// The column names of a CSV file, in file order.
    pub columns: Vec<String>,
    pub dialect: CsvDialect,
    pub compression: Compression,
    pub encoding: Encoding,
    /// The values, as text, that the file's path gives the table's last columns.
    pub path_values: Vec<Option<String>>,
    /// The place of the table in a workbook.
    pub region: Option<SheetRegion>,
}

/// A range of a file's bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanSlice {
    pub file: u32,
    pub start: u64,
    pub end: u64,
}

/// Decodes a byte stream into batches, however the stream is divided.
pub(crate) trait BatchDecoder: Send {
    /// Takes the next bytes; complete batches go to `out`.
    fn push(&mut self, bytes: &[u8], out: &mut Vec<arrow::array::RecordBatch>) -> Result<(), arrow::error::ArrowError>;

    /// Decodes a batch from bytes that were pushed earlier. A decoder of compressed blocks holds its input back, so
    /// that only one batch is unpacked at a time. It adds nothing to `out` once it needs more bytes.
    fn resume(&mut self, _out: &mut Vec<arrow::array::RecordBatch>) -> Result<(), arrow::error::ArrowError> {
        Ok(())
    }

    /// Returns the number of bytes received of the incomplete record.
    fn unfinished_bytes(&self) -> usize;

    /// Whether the input so far ends inside quotes, where a newline does not end a record.
    fn is_open(&self) -> bool {
        false
    }

    /// Whether the input ends with blank lines, which are rows only if the file goes on.
    fn has_blank_lines(&self) -> bool {
        false
    }

    /// Takes those blank lines as rows.
    fn push_blank_lines(&mut self, _out: &mut Vec<arrow::array::RecordBatch>) -> Result<(), arrow::error::ArrowError> {
        Ok(())
    }

    /// Ends the input and appends the remaining rows to `out`.
    fn finish(&mut self, out: &mut Vec<arrow::array::RecordBatch>) -> Result<(), arrow::error::ArrowError>;
}
