//! Opens Avro and Arrow tables, whose schemas are in the file headers.

use std::sync::Arc;

use arrow::array::new_empty_array;
use arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;
use datafusion::common::Statistics;
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::RECORD_BYTES_MAX;
use shoal_formats::columns::decode_block;
use shoal_types::Result;

use super::column_names::column_names;
use super::group::Split;
use super::records::bad;
use super::supertype::unite_schemas;
use super::types::table_type;
use super::{ComputedColumns, OpenTable, PathColumns, ScanFormat, TableSnapshot, TypeGuesses, flatten_unions, uuids};
use crate::chunker::avro_bytes;
use crate::csv::CsvDialect;
use crate::scan::{Compression, Encoding, RecordFormat, ScanFile, arrow_schema, avro_schema, read_prefix};
use crate::snapshot::{FileSnapshot, SnapshotStore};

/// Headers read at the same time.
const HEADS_AT_ONCE: usize = 16;

/// Most headers are shorter. For a longer one, the read is repeated with four times the size.
const HEAD_BYTES: usize = 64 << 10;

/// The magic of an Arrow file: at its start, before some zeros, and at its end, after the footer. A stream has neither.
const ARROW: &[u8] = b"ARROW1";

/// What the header of one file says.
struct BlockFile {
    schema: Schema,
    /// The columns that hold UUIDs.
    uuids: Vec<String>,
    /// The range of the file's blocks.
    start: u64,
    end: u64,
}

pub(super) async fn open(table: &TableSnapshot, reader: RecordFormat, store: &Arc<SnapshotStore>) -> Result<OpenTable> {
    let open = |snapshot: FileSnapshot| async move { file(&Arc::new(snapshot), reader, store).await };
    let files: Vec<BlockFile> =
        stream::iter(table.snapshots.clone()).map(open).buffered(HEADS_AT_ONCE).try_collect().await?;
    let names = table.snapshots.iter().map(|snapshot| snapshot.name.as_str());
    let schema = Arc::new(unite_schemas(names.zip(files.iter().map(|file| &file.schema)))?);
    let splits = files.iter().enumerate().map(|(file, its)| Split { file, start: its.start, end: its.end }).collect();
    let computed = ComputedColumns::of_files(&schema, files.iter().map(|file| &file.schema))
        .with_uuids(files.iter().flat_map(|file| file.uuids.clone()));
    Ok(table_of(table, reader, schema, splits, computed))
}

/// Describes a table of files that carry their schemas.
pub(super) fn table_of(
    table: &TableSnapshot,
    reader: RecordFormat,
    schema: SchemaRef,
    splits: Vec<Split>,
    computed: ComputedColumns,
) -> OpenTable {
    let scanned = |snapshot: &FileSnapshot| ScanFile {
        key: snapshot.key.clone(),
        columns: Vec::new(),
        dialect: CsvDialect::new(b','),
        compression: Compression::of_name(&snapshot.name).0,
        encoding: Encoding::Utf8,
        path_values: Vec::new(),
        region: None,
    };
    let scan_format = ScanFormat::Records { reader, files: table.snapshots.iter().map(scanned).collect() };
    let statistics = Statistics::new_unknown(&schema);
    let guesses = TypeGuesses { computed, ..TypeGuesses::default() };
    let (snapshots, paths) = (table.snapshots.clone(), PathColumns::default());
    OpenTable { schema, statistics, scan_format, snapshots, splits, guesses, paths }
}

async fn file(snapshot: &Arc<FileSnapshot>, reader: RecordFormat, store: &Arc<SnapshotStore>) -> Result<BlockFile> {
    let compression = Compression::of_name(&snapshot.name).0;
    let mut wanted = HEAD_BYTES;
    loop {
        let head = read_prefix(store, snapshot, 0..snapshot.bytes, compression, wanted).await?;
        let found = match reader {
            RecordFormat::Arrow => arrow_schema(&head[arrow_start(&head)..]),
            RecordFormat::Columns => decode_block(&head).map(|first| first.map(|(batch, _)| batch.schema())),
            _ => avro(&head),
        };
        match found.map_err(|error| {
            bad(
                snapshot,
                error.to_string(),
                "check that the file has the format of its name; recursive and very deep schemas are not read",
            )
        })? {
            Some(schema) => {
                let (start, end) = match head.starts_with(ARROW) && compression == Compression::None {
                    true => (arrow_start(&head) as u64, footer(snapshot, store).await?),
                    false => (0, snapshot.bytes),
                };
                let uuids = uuids::in_arrow(&schema);
                let schema = columns(&schema).map_err(|error| bad(snapshot, error.to_string(), ""))?;
                return Ok(BlockFile { schema, uuids, start, end });
            }
            None if head.len() < wanted || wanted >= RECORD_BYTES_MAX => {
                return Err(bad(snapshot, "it ends before it says which columns it has".into(), "put it again, whole"));
            }
            None => wanted = (wanted * 4).min(RECORD_BYTES_MAX),
        }
    }
}

fn avro(head: &[u8]) -> Result<Option<SchemaRef>, ArrowError> {
    match avro_bytes(head, true).map_err(|what| ArrowError::AvroError(what.into()))? {
        Some(end) => Ok(Some(avro_schema(&head[..end])?)),
        None => Ok(None),
    }
}

/// Converts a file's schema to table types, with a name of its own for each column.
pub(super) fn columns(file: &Schema) -> Result<Schema, ArrowError> {
    let column = |(field, name): (&FieldRef, String)| {
        let data_type = flatten_unions(&new_empty_array(field.data_type()))?.data_type().clone();
        Ok(Field::new(name, table_type(&data_type), true))
    };
    let columns: Result<Vec<_>, ArrowError> = file.fields().iter().zip(column_names(file)).map(column).collect();
    Ok(Schema::new(columns?))
}

/// Returns the offset of the first message.
fn arrow_start(head: &[u8]) -> usize {
    let Some(rest) = head.strip_prefix(ARROW) else { return 0 };
    ARROW.len() + rest.iter().take_while(|byte| **byte == 0).count()
}

/// Returns the offset of an Arrow file's footer.
async fn footer(snapshot: &Arc<FileSnapshot>, store: &Arc<SnapshotStore>) -> Result<u64> {
    let tail_bytes = 4 + ARROW.len() as u64;
    let tail = store.read(snapshot, snapshot.bytes.saturating_sub(tail_bytes)..snapshot.bytes).await?;
    let length = tail.strip_suffix(ARROW).and_then(|length| <[u8; 4]>::try_from(length).ok());
    let footer =
        length.and_then(|length| snapshot.bytes.checked_sub(tail_bytes + u64::from(u32::from_le_bytes(length))));
    footer.ok_or_else(|| bad(snapshot, "it has no end".into(), "the file was cut off: put it again, whole"))
}
