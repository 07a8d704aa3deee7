//! Opens a table of Arrow streams whose columns are known, such as the segments of a log. No header is read.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::error::ArrowError;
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
    /// For a planner that reads the stream itself.
    #[serde(skip)]
    pub altered: Option<Arc<AlteredColumns>>,
}

/// The columns of a table whose streams may have earlier names and narrower types.
#[derive(Debug, PartialEq, Eq)]
pub struct AlteredColumns {
    pub columns: SchemaRef,
    /// For each earlier name, the last one.
    pub renamed: BTreeMap<String, String>,
}

impl AlteredColumns {
    /// Gives the columns of a batch their present names and types. Others stay.
    pub fn apply(&self, rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let present = |(field, values): (&FieldRef, &ArrayRef)| {
            let name = self.renamed.get(field.name()).unwrap_or(field.name());
            let values = match self.columns.field_with_name(name) {
                Ok(now) if now.data_type().is_numeric() => cast(values, now.data_type())?,
                _ => Arc::clone(values),
            };
            Ok((name.clone(), values, true))
        };
        let columns = rows.schema_ref().fields().iter().zip(rows.columns()).map(present);
        RecordBatch::try_from_iter_with_nullable(columns.collect::<Result<Vec<_>, ArrowError>>()?)
    }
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
        Self { snapshot, rows: block.rows, constants, altered: None }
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
