//! Parquet tables: columns, statistics and row groups, from the footers.

mod sanitize_statistics;
mod statistics;

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef, TimeUnit};
use datafusion::common::parquet_config::DFTimeUnit;
use datafusion::datasource::physical_plan::parquet::Int96Coercer;
use datafusion::datasource::physical_plan::parquet::metadata::DFParquetMetadata;
use datafusion::execution::cache::cache_manager::FileMetadataCache;
use futures::stream::{self, StreamExt, TryStreamExt};
use parquet::arrow::parquet_to_arrow_schema;
use parquet::file::metadata::ParquetMetaData;
use shoal_types::{Error, Result};

use super::supertype::united;
use super::types::table_schema;
use super::{Guesses, Layout, OpenTable, PathColumns, PinnedTable, Unit};
use crate::snapshot::{Pin, PinSource, PinStore};

pub(crate) use sanitize_statistics::BelievedReaders;
pub use sanitize_statistics::with_believed_statistics;

/// Footers read at the same time.
const FOOTERS_AT_ONCE: usize = 16;

/// The end of a local file that is read at first: most footers fit.
const FOOTER_BYTES_GUESS: usize = 256 << 10;

/// In what times are read that Spark writes as 96 bits: in nanoseconds they
/// would end in the year 2262. The second is the same for scans.
const INT96_UNIT: TimeUnit = TimeUnit::Microsecond;
pub(super) const INT96_READ_AS: DFTimeUnit = DFTimeUnit::Microsecond;

/// A file of a table, by its footer.
struct ParquetFile {
    metadata: Arc<ParquetMetaData>,
    /// Its columns, in the types that tables have.
    schema: SchemaRef,
}

pub(super) async fn open(
    table: &PinnedTable,
    store: &Arc<PinStore>,
    footers: &Arc<FileMetadataCache>,
) -> Result<OpenTable> {
    let open = |pin: Pin| async move {
        let metadata = footer(&pin, store, footers).await?;
        let schema = Arc::new(columns(&pin, &metadata)?);
        Ok::<_, Error>(ParquetFile { metadata, schema })
    };
    let files: Vec<ParquetFile> =
        stream::iter(table.pins.clone()).map(open).buffered(FOOTERS_AT_ONCE).try_collect().await?;
    let names = || table.pins.iter().map(|pin| pin.name.as_str());
    let schema = match &files[..] {
        // Where there is one file, its own promise of no nulls holds.
        [one] => Arc::clone(&one.schema),
        several => Arc::new(united(names().zip(several.iter().map(|file| file.schema.as_ref())))?),
    };
    let failed = |error| Error::bug(format!("reading statistics of files: {error}"));
    if let Some((file, column, number)) = statistics::rounded(&files, &schema).map_err(failed)? {
        let name = names().nth(file).unwrap_or_default();
        return Err(Error::invalid(
            format!("column '{column}' has fractions in one file, and in {name} {number}, which a DOUBLE would round"),
            "query the files apart and cast the column",
        ));
    }
    let statistics = statistics::of_table(&files, &schema).map_err(failed)?;
    let units = files.iter().enumerate().flat_map(|(at, file)| row_groups(at, &file.metadata)).collect();
    let (layout, pins, paths) = (Layout::Parquet, table.pins.clone(), PathColumns::default());
    let open = OpenTable { schema, statistics, layout, pins, units, guesses: Guesses::default(), paths };
    Ok(open.with_paths(&table.reference.options, |name| {
        files.iter().all(|file| file.schema.column_with_name(name).is_some())
    }))
}

/// The columns of a file, as a table has them.
fn columns(pin: &Pin, metadata: &ParquetMetaData) -> Result<Schema> {
    let file = metadata.file_metadata();
    let schema = parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata())
        .map_err(|error| bad(pin, error.to_string()))?;
    let far = Int96Coercer::new(file.schema_descr(), &schema, &INT96_UNIT).coerce();
    Ok(table_schema(&far.unwrap_or(schema)))
}

async fn footer(pin: &Pin, store: &Arc<PinStore>, footers: &Arc<FileMetadataCache>) -> Result<Arc<ParquetMetaData>> {
    let meta = PinStore::meta(pin);
    let hint = match &pin.source {
        PinSource::Local { .. } => Some(FOOTER_BYTES_GUESS),
        // The footer is a chunk of its own; a guess could reach into the rows before it.
        PinSource::Object(_) => None,
    };
    let metadata = DFParquetMetadata::new(store.as_ref(), &meta)
        .with_metadata_size_hint(hint)
        .with_file_metadata_cache(Some(Arc::clone(footers)))
        .fetch_metadata()
        .await
        .map_err(|error| shoal_arrow::error::running(error, &pin.name))?;
    sanitize_statistics::believed(metadata).map_err(|error| bad(pin, error.to_string()))
}

/// The byte ranges of a file's row groups. DataFusion scans a row group when
/// the first page of its first column begins in the range that it is given.
fn row_groups(file: usize, metadata: &ParquetMetaData) -> Vec<Unit> {
    let mut units: Vec<Unit> = Vec::with_capacity(metadata.num_row_groups());
    for group in metadata.row_groups().iter().filter(|group| group.num_columns() > 0) {
        let ranges = group.columns().iter().map(|column| column.byte_range());
        let (start, end) =
            ranges.fold((u64::MAX, 0), |(start, end), (at, bytes)| (start.min(at), end.max(at.saturating_add(bytes))));
        units.push(Unit { file, start, end: end.max(start.saturating_add(1)) });
    }
    units.sort_by_key(|unit| unit.start);
    let interleaved = units.windows(2).any(|pair| pair[0].end > pair[1].start);
    match (units.first(), units.iter().map(|unit| unit.end).max()) {
        // Row groups that lie across each other can only be read together.
        (Some(first), Some(end)) if interleaved => vec![Unit { file, start: first.start, end }],
        _ => units,
    }
}

fn bad(pin: &Pin, what: String) -> Error {
    Error::BadData { object: pin.name.clone(), what, hint: "it does not look like Parquet".into() }
}
