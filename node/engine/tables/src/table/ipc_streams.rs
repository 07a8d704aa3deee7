//! Opens a table of Arrow streams whose columns are known, such as the segments of a log. No header is read.

use arrow::datatypes::SchemaRef;
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use serde::{Deserialize, Serialize};
use shoal_types::Block;

use super::group::Split;
use super::{OpenTable, PathColumns, ScanFormat, TypeGuesses};
use crate::csv::CsvDialect;
use crate::scan::{Compression, Encoding, RecordFormat, ScanFile};
use crate::snapshot::{FileSnapshot, SnapshotSource};

/// One stream of such a table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct IpcStreamFile {
    pub snapshot: FileSnapshot,
    pub rows: u64,
    /// The values of the table's last columns, which the stream lacks.
    pub constants: Vec<Option<i64>>,
}

impl IpcStreamFile {
    /// `name` is what errors call it.
    pub fn new(name: &str, block: &Block, constants: Vec<Option<i64>>) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(name.as_bytes())
            .update(b"\0stream\0")
            .update(block.content.inline.as_deref().unwrap_or_default());
        for chunk in &block.content.chunks {
            hasher.update(chunk.id.as_bytes());
        }
        let (key, source) =
            (hasher.finalize().to_hex()[..32].to_owned(), SnapshotSource::Object(block.content.clone()));
        let snapshot = FileSnapshot { key, name: name.to_owned(), bytes: block.content.bytes, source };
        Self { snapshot, rows: block.rows, constants }
    }
}

/// Opens streams as one table. A scan takes their columns by name, and casts them to the table's types.
pub fn open_streams(schema: SchemaRef, files: &[IpcStreamFile]) -> OpenTable {
    let scanned = |file: &IpcStreamFile| ScanFile {
        key: file.snapshot.key.clone(),
        columns: Vec::new(),
        dialect: CsvDialect::new(b','),
        compression: Compression::None,
        encoding: Encoding::Utf8,
        path_values: file.constants.iter().map(|value| value.map(|value| value.to_string())).collect(),
        region: None,
    };
    let total = |of: fn(&IpcStreamFile) -> u64| {
        Precision::Inexact(usize::try_from(files.iter().map(of).sum::<u64>()).unwrap_or(usize::MAX))
    };
    let mut statistics = Statistics::new_unknown(&schema);
    (statistics.num_rows, statistics.total_byte_size) = (total(|file| file.rows), total(|file| file.snapshot.bytes));
    OpenTable {
        schema,
        statistics,
        scan_format: ScanFormat::Records { reader: RecordFormat::Arrow, files: files.iter().map(scanned).collect() },
        snapshots: files.iter().map(|file| file.snapshot.clone()).collect(),
        splits: files.iter().enumerate().map(|(file, its)| Split { file, start: 0, end: its.snapshot.bytes }).collect(),
        guesses: TypeGuesses::default(),
        paths: PathColumns::default(),
    }
}
