//! Opens Parquet tables: reads the schema, statistics and row groups from the footers.

mod footer_cache;
pub(super) mod leading_groups;
mod memory;
mod row_count;
mod sanitize_statistics;
pub(super) mod shared_fields;
mod statistics;

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef, TimeUnit};
use datafusion::common::parquet_config::DFTimeUnit;
use datafusion::datasource::physical_plan::parquet::Int96Coercer;
use datafusion::execution::cache::cache_manager::FileMetadataCache;
use futures::stream::{self, StreamExt, TryStreamExt};
use parquet::arrow::parquet_to_arrow_schema;
use parquet::file::metadata::ParquetMetaData;
use shoal_arrow::batches::BATCH_ROWS;
use shoal_types::{Error, Result};

use self::shared_fields::shared_fields;
use super::group::Split;
use super::supertype::unite_schemas;
use super::types::table_schema;
use super::{
    ComputedColumns, OpenTable, PathColumns, ReadOptions, ScanFormat, TableSnapshot, TypeGuesses, column_names, uuids,
};
use crate::snapshot::{FileSnapshot, SnapshotSource, SnapshotStore};
use crate::spelling::{FILE_KEY, StoredFormat};

pub(crate) use memory::{batch_rows, decoded_file_bytes, rows_that_fit};
pub(crate) use sanitize_statistics::SanitizingReaderFactory;
pub use sanitize_statistics::with_sanitized_statistics;

/// Footers read at the same time.
pub(super) const FOOTERS_AT_ONCE: usize = 16;

/// The first read of a local file takes this many bytes from its end. Most footers fit.
const FOOTER_BYTES_GUESS: usize = 256 << 10;

/// The unit for Spark's INT96 timestamps, which in nanoseconds would end in the year 2262. `INT96_READ_AS` is the same
/// unit for scans.
pub(crate) const INT96_UNIT: TimeUnit = TimeUnit::Microsecond;
pub(super) const INT96_READ_AS: DFTimeUnit = DFTimeUnit::Microsecond;

/// The footer and schema of one file.
struct ParquetFile {
    metadata: Arc<ParquetMetaData>,
    /// The file's columns, converted to table types.
    schema: SchemaRef,
}

pub(super) async fn open(
    table: &TableSnapshot,
    store: &Arc<SnapshotStore>,
    footers: &Arc<FileMetadataCache>,
) -> Result<OpenTable> {
    let open = |snapshot: FileSnapshot| async move {
        let metadata = footer(&snapshot, store, footers).await?;
        let schema = Arc::new(columns(&snapshot, &metadata, &table.reference.options)?);
        Ok::<_, Error>(ParquetFile { metadata, schema })
    };
    let files: Vec<ParquetFile> = stream::iter(table.snapshots.clone())
        .map(open)
        .buffered(table.files_at_once(FOOTERS_AT_ONCE))
        .try_collect()
        .await?;
    let names = || table.snapshots.iter().map(|snapshot| snapshot.name.as_str());
    let told = &table.reference.options;
    let schema = match &files[..] {
        [first, ..] if told.has_columns_of_first => {
            let shared = |file: &ParquetFile| {
                Schema::new(shared_fields(file.schema.fields(), first.schema.fields(), told.is_case_sensitive))
            };
            let schemas: Vec<Schema> = files.iter().map(shared).collect();
            Arc::new(unite_schemas(table.snapshots.iter().map(|file| file.name.as_str()).zip(&schemas))?)
        }
        // A single file keeps its own NOT NULL constraints.
        [one] if !told.is_as_in_spark => Arc::clone(&one.schema),
        several => Arc::new(unite_schemas(names().zip(several.iter().map(|file| file.schema.as_ref())))?),
    };
    let failed = |error| Error::bug(format!("reading statistics of files: {error}"));
    if let Some((file, column, number)) = statistics::find_inexact_integer(&files, &schema).map_err(failed)? {
        let name = names().nth(file).unwrap_or_default();
        return Err(Error::invalid(
            format!("column '{column}' has fractions in one file, and in {name} {number}, which a DOUBLE would round"),
            "query the files apart and cast the column",
        ));
    }
    let statistics = statistics::of_table(&files, &schema).map_err(failed)?;
    let splits = files.iter().enumerate().flat_map(|(at, file)| row_groups(at, &file.metadata)).collect();
    let batch_rows = files.iter().map(|file| batch_rows(&file.metadata)).min().unwrap_or(BATCH_ROWS);
    let scan_format = ScanFormat::Parquet { batch_rows };
    let (snapshots, paths) = (table.snapshots.clone(), PathColumns::default());
    let namesakes = || ComputedColumns::of_files(&schema, files.iter().map(|file| file.schema.as_ref()));
    let computed = if told.is_case_sensitive { ComputedColumns::default() } else { namesakes() }
        .with_uuids(files.iter().flat_map(|file| uuids::in_parquet(file.metadata.file_metadata().schema_descr())));
    let guesses = TypeGuesses { computed, ..TypeGuesses::default() };
    let mut open = OpenTable { schema, statistics, scan_format, snapshots, splits, guesses, paths };
    let keys = files.iter().flat_map(|file| file.metadata.file_metadata().key_value_metadata()).flatten();
    let formats =
        keys.filter(|it| it.key == FILE_KEY).flat_map(|it| &it.value).flat_map(|it| StoredFormat::of_file(it));
    open.apply_stored_formats(table, &formats.collect::<Vec<_>>());
    Ok(open.with_paths(table, |name| files.iter().all(|file| file.schema.column_with_name(name).is_some())))
}

/// Returns a file's schema, converted to table types.
fn columns(snapshot: &FileSnapshot, metadata: &ParquetMetaData, told: &ReadOptions) -> Result<Schema> {
    let file = metadata.file_metadata();
    let schema = parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata())
        .map_err(|error| bad(snapshot, error.to_string()))?;
    if let Some((field, _)) = schema
        .fields()
        .iter()
        .zip(column_names(&schema))
        .find(|(field, name)| field.name() != name && !field.name().is_empty())
    {
        let (what, hint) = (format!("it has two columns named '{}'", field.name()), "write it with a name for each");
        return Err(Error::BadData { object: snapshot.name.clone(), what, hint: hint.into() });
    }
    let zone = told.is_as_in_spark.then(|| "UTC".into());
    let far = Int96Coercer::new(file.schema_descr(), &schema, &INT96_UNIT).with_timezone(zone).coerce();
    Ok(table_schema(&far.unwrap_or(schema)))
}

pub(super) async fn footer(
    snapshot: &FileSnapshot,
    store: &Arc<SnapshotStore>,
    footers: &Arc<FileMetadataCache>,
) -> Result<Arc<ParquetMetaData>> {
    let meta = SnapshotStore::meta(snapshot);
    let hint = match &snapshot.source {
        SnapshotSource::Local { .. } => Some(FOOTER_BYTES_GUESS),
        SnapshotSource::Remote(_) => Some(snapshot.tail_bytes() as usize),
        // The footer is a chunk of its own; a guess could reach into the rows before it.
        SnapshotSource::Object(_) | SnapshotSource::Member(_) | SnapshotSource::Lost(_) => None,
    };
    let footer = footer_cache::load(footers.as_ref(), store.as_ref(), &meta, hint).await;
    footer.map_err(|error| shoal_arrow::error::execution_error(error.into(), &snapshot.name))
}

/// Returns one split for each row group. DataFusion scans a row group if the first page of its first column starts in
/// the given range.
pub(super) fn row_groups(file: usize, metadata: &ParquetMetaData) -> Vec<Split> {
    let mut splits: Vec<Split> = Vec::with_capacity(metadata.num_row_groups());
    for group in metadata.row_groups().iter().filter(|group| group.num_columns() > 0 && group.num_rows() != 0) {
        let ranges = group.columns().iter().map(|column| column.byte_range());
        let (start, end) =
            ranges.fold((u64::MAX, 0), |(start, end), (at, bytes)| (start.min(at), end.max(at.saturating_add(bytes))));
        splits.push(Split { file, start, end: end.max(start.saturating_add(1)) });
    }
    splits.sort_by_key(|split| split.start);
    let interleaved = splits.windows(2).any(|pair| pair[0].end > pair[1].start);
    match (splits.first(), splits.iter().map(|split| split.end).max()) {
        // Interleaved row groups can only be read together.
        (Some(first), Some(end)) if interleaved => vec![Split { file, start: first.start, end }],
        _ => splits,
    }
}

fn bad(snapshot: &FileSnapshot, what: String) -> Error {
    Error::BadData { object: snapshot.name.clone(), what, hint: "it does not look like Parquet".into() }
}
