//! Turns a name in a query into a table that can be scanned.
//!
//! ```text
//! statement ─▶ references ─▶ snapshots ─▶ schema, statistics, splits ─▶ MeshTable
//! ```

mod align;
mod align_remote;
mod archive;
mod blocks;
mod column_names;
mod csv;
mod csv_parts;
mod delta;
mod group;
mod hive_partitions;
mod hive_transactions;
mod ipc_streams;
mod json;
mod nested;
mod open;
mod options;
mod orc;
mod parquet;
mod provider;
mod records;
mod reference;
mod rejects;
mod schema_corrections;
mod supertype;
mod text_fallback;
mod types;
mod unions;
pub(crate) mod uuids;
mod view;
mod workbooks;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use datafusion::common::{ColumnStatistics, Statistics};
use serde::{Deserialize, Serialize};
use shoal_arrow::table_kind::TableKind;
use shoal_types::Format;

use crate::csv::ColumnRef;
use crate::scan::{Compression, RecordFormat, RejectScan, ScanFile};
use crate::snapshot::FileSnapshot;
use crate::spelling::{ScannedText, TextColumn};

pub use align::align_to_records;
pub use align_remote::align_remote_to_records;
pub use archive::{expand_archives, split_archive_path};
pub(crate) use column_names::{column_names, unique_names};
pub use delta::{DeltaFile, DeltaTable, FILE_ID_COLUMN, ROW_ID_COLUMN, logged_bounds};
pub use group::Split;
pub(crate) use hive_partitions::PathColumns;
pub use hive_partitions::partition_pairs;
pub use ipc_streams::{AlteredColumns, IpcStreamFile, open_streams};
pub use open::open_table;
pub use options::ReadOptions;
pub use parquet::with_sanitized_statistics;
pub(crate) use parquet::{INT96_UNIT, SanitizingReaderFactory, batch_rows as parquet_batch_rows, decoded_file_bytes};
pub use provider::MeshTable;
pub use reference::PathReference;
pub use schema_corrections::{SchemaCorrection, SchemaCorrections};
pub use text_fallback::TextFallback;
pub(crate) use types::{table_type, widen};
pub(crate) use unions::flatten_unions;
pub(crate) use uuids::uuid_text;
pub use view::ComputedColumns;

/// A table of plain files has at most this many, and a scan of a lake table reads no more.
pub const TABLE_FILES_MAX: usize = 100_000;

/// A table reference in a query, and the snapshots of its files.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TableSnapshot {
    pub reference: PathReference,
    pub snapshots: Vec<FileSnapshot>,
    /// The schema corrections from earlier runs of the query.
    pub corrections: Vec<SchemaCorrection>,
    /// What the log says, if the files are those of a Delta table.
    pub delta: Option<DeltaTable>,
    /// The names of further files, which are not opened: the query's filters rule out their partitions.
    pub skipped: Vec<String>,
    /// The encoded table of a database. It has no files, and is not opened here.
    pub database: Option<bytes::Bytes>,
}

impl TableSnapshot {
    /// Whether the files are CSV or JSON, whose types are inferred.
    pub fn infers_types(&self) -> bool {
        let is_inferred = |file: &FileSnapshot| matches!(format_of(file), Format::Csv | Format::Json);
        match self.reference.kind {
            TableKind::Csv | TableKind::Json => true,
            TableKind::ByName => self.delta.is_none() && self.snapshots.iter().any(is_inferred),
            _ => false,
        }
    }

    /// Whether the names or the stored formats of the files say that they are JSON.
    pub fn is_json(&self) -> bool {
        self.snapshots.iter().any(|file| format_of(file) == Format::Json)
    }

    /// Gives an SQL type to a column of CSV or JSON, unless the query gives it one or the files' paths have it.
    pub fn read_column_as(&mut self, column: &str, sql_type: &str) {
        let names = self.snapshots.iter().map(|file| &file.name).chain(&self.skipped);
        let is_in_paths = names.flat_map(|name| partition_pairs(name)).any(|(name, _)| name == column);
        if self.infers_types() && (self.reference.options.no_paths || !is_in_paths) {
            // Of two types for one column, the later counts.
            self.reference.options.csv.types.insert(0, (ColumnRef::Named(column.to_owned()), sql_type.to_owned()));
        }
    }

    /// Reads the empty fields of a CSV column as empty strings, if the query gives another text for NULL.
    pub fn keep_empty_texts(&mut self, column: &str) {
        let csv = &mut self.reference.options.csv;
        if !csv.nulls.is_empty() && !csv.nulls.iter().any(String::is_empty) {
            csv.empty_text_columns.push(column.to_owned());
        }
    }

    /// Returns how many files are opened at the same time: `usual`, or more if each takes a request to another store.
    fn files_at_once(&self, usual: usize) -> usize {
        if self.snapshots.iter().any(FileSnapshot::is_remote) { 4 * usual } else { usual }
    }
}

/// A table whose columns are known.
#[derive(Debug)]
pub struct OpenTable {
    pub schema: SchemaRef,
    pub statistics: Statistics,
    pub(crate) scan_format: ScanFormat,
    pub snapshots: Vec<FileSnapshot>,
    /// The splits, ordered by file and offset.
    pub splits: Vec<Split>,
    pub guesses: TypeGuesses,
    /// The table's last columns, whose values come from each file's path.
    pub(crate) paths: PathColumns,
}

impl OpenTable {
    /// Gives `data_type` to the columns in which no value has been seen.
    pub fn take_unseen_as(&mut self, data_type: &DataType) {
        let field = |field: &FieldRef| match self.guesses.unseen.contains(field.name()) {
            true => Arc::new(Field::new(field.name(), data_type.clone(), true)),
            false => Arc::clone(field),
        };
        self.schema = Arc::new(Schema::new(self.schema.fields().iter().map(field).collect::<Vec<_>>()));
    }

    /// Adds the Hive partition columns, except those that every file has itself. Adds the file name if the query asks
    /// for it.
    fn with_paths(mut self, table: &TableSnapshot, all_files_have: impl Fn(&str) -> bool) -> Self {
        let told = &table.reference.options;
        // Skipped files count too, so that a column's type does not depend on the filters.
        let names = || table.snapshots.iter().map(|snapshot| &snapshot.name).chain(&table.skipped).map(String::as_str);
        let is_left_out = |name: &str| told.no_paths || !told.is_as_in_spark && all_files_have(name);
        let mut paths = PathColumns::of(names()).without(is_left_out);
        if told.with_names {
            paths = paths.with_names(names());
        }
        if told.is_as_in_spark {
            paths = paths.into_text(ReadOptions::PATH_PREFIX);
        }
        if paths.fields.is_empty() {
            return self;
        }
        let schema = paths.append_to(&self.schema);
        let in_files = schema.fields().len() - paths.fields.len();
        let column = |(at, field): (usize, &FieldRef)| match self.schema.column_with_name(field.name()) {
            Some((its, _)) if at < in_files => self.statistics.column_statistics[its].clone(),
            _ => ColumnStatistics::new_unknown(),
        };
        self.statistics.column_statistics = schema.fields().iter().enumerate().map(column).collect();
        if let ScanFormat::Records { files, .. } = &mut self.scan_format {
            files.iter_mut().enumerate().for_each(|(at, file)| file.path_values = paths.text(at).to_vec());
        }
        self.schema = schema;
        self.paths = paths;
        self
    }
}

/// Records how certain a table's column types are.
#[derive(Debug, Default)]
pub struct TypeGuesses {
    /// The columns whose types the query gave.
    pub told: Vec<String>,
    /// The CSV columns in which no value was seen. They are text until a value appears.
    pub unseen: Vec<String>,
    /// Whether JSON may have members that no sample had.
    pub may_have_more: bool,
    /// The reasons why columns that look numeric are text.
    pub text_fallbacks: Vec<TextFallback>,
    /// The columns whose files have text that means more than text.
    pub texts: Vec<TextColumn>,
    /// Those that the scan converts or watches.
    pub(crate) scanned_texts: Vec<ScannedText>,
    pub computed: ComputedColumns,
}

/// The way a table's files are scanned.
#[derive(Debug)]
pub(crate) enum ScanFormat {
    Parquet {
        batch_rows: usize,
    },
    Delta(Box<delta::OpenDelta>),
    Records {
        reader: RecordFormat,
        files: Vec<ScanFile>,
    },
    /// The records that `ignore_errors` skips, in place of the rows.
    Rejects {
        reader: RecordFormat,
        files: Vec<ScanFile>,
        rejects: RejectScan,
    },
}

/// Returns the format of a file for a query that does not give one.
fn format_of(snapshot: &FileSnapshot) -> Format {
    let (compression, inner) = Compression::of_name(&snapshot.name);
    let by_name = Format::of_name(inner);
    match &snapshot.source {
        // A put may have set the format. A compressed object has the format of its inner name.
        crate::snapshot::SnapshotSource::Object(manifest) if compression == Compression::None => {
            match manifest.format {
                Format::Bytes | Format::Gzip | Format::Zstd | Format::Bzip2 => by_name,
                format => format,
            }
        }
        _ => by_name,
    }
}
