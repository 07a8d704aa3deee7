//! What a query asks to be done with its rows.

use std::num::NonZeroU64;

use shoal_types::Error;

/// Asks that a query's rows are written. Like a statement of SQL, the write has a record and is made once.
#[derive(Debug, Clone, PartialEq)]
pub struct WriteRequest {
    pub folder: String,
    pub format: WriteFormat,
    pub mode: WriteMode,
    /// The columns whose values name folders. For a table that exists, none or its own.
    pub partition_by: Vec<String>,
    /// Whether one task writes all rows, unless there are partitions.
    pub is_gathered: bool,
    /// A file has at most this many rows.
    pub file_rows_max: Option<NonZeroU64>,
}

/// Plain files are named as Hadoop's committers name them, with a `_SUCCESS` beside.
#[derive(Debug, Clone, PartialEq)]
pub enum WriteFormat {
    /// A Delta table. The query's columns meet the table's by name, and those that it lacks are NULL.
    Table {
        /// The error if there is no table. Without it the table is created.
        if_missing: Option<Error>,
        /// Whether the table gets the columns that it lacks.
        adds_columns: bool,
    },
    Parquet(WriteCodec),
    /// Text files. The one column that names no folder has the lines, and its name is the header.
    Lines {
        ending: String,
        has_header: bool,
        separator: String,
        codec: WriteCodec,
    },
}

/// Lines take only `None`, `Gzip` and `Zstd`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum WriteCodec {
    None,
    Snappy,
    Gzip,
    Zstd,
    Lz4,
    Brotli,
}

/// What a write does if the folder has files or a table.
#[derive(Debug, Clone, PartialEq)]
pub enum WriteMode {
    Fail(Error),
    Skip,
    Append,
    /// Replaces the rows. A table keeps its columns.
    Overwrite,
    /// Replaces the partitions that get rows.
    OverwritePartitions,
    /// Replaces the rows, and a table's definition.
    Replace,
}
