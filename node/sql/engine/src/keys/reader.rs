//! Reads the key columns of data files. It skips the files and row groups that cannot hold the wanted keys.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringArray, StringViewArray, new_null_array};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, FieldRef, Float64Type, Schema};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, Rows, SortField};
use arrow::util::display::array_value_to_string;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::arrow::{ParquetRecordBatchStreamBuilder, ProjectionMask};
use parquet::errors::ParquetError;
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use serde_json::Value;
use shoal_arrow::parquet_footer::fetch_footer;
use shoal_arrow::parquet_pages::{check_lengths, guarded_stream, verify_pages};
use shoal_delta::{DataFile, DeltaLog};
use shoal_ports::TableStore;
use shoal_sql::TableName;
use shoal_tables::delta_scan::{file_schema, find_field};
use shoal_tables::snapshot::{ByteSource, FileSnapshot, SnapshotStore};
use shoal_tables::table::logged_bounds;
use shoal_types::{Error, Result};
use xxhash_rust::xxh3::xxh3_128;

const FILES_AT_ONCE: usize = 8;
const BATCH_ROWS: usize = 8192;

/// Some files of a table, and the columns of one key in them.
#[derive(Clone)]
pub(super) struct KeyFiles {
    pub log: DeltaLog,
    pub columns: Vec<KeyColumn>,
    pub files: Vec<DataFile>,
}

#[derive(Clone)]
pub(super) struct KeyColumn {
    /// The column as the files name it.
    pub stored: FieldRef,
    pub compared_as: DataType,
    pub is_partition: bool,
    /// Whether it is a `CHAR(n)`, whose trailing spaces do not count.
    pub is_padded: bool,
}

/// For each column, the least and the greatest value of some keys. They are encoded in Arrow's row format.
pub(super) type KeyRange = Vec<(Vec<u8>, Vec<u8>)>;

/// The keys of some rows.
pub(super) struct KeyBatch {
    values: Vec<ArrayRef>,
    encoded: Vec<Rows>,
    /// The position and the key's hash of each row that is not deleted and has no NULL in its key.
    pub hashes: Vec<(usize, u128)>,
}

/// The bounds of one column in each of several files or row groups. NULL is unknown.
struct Bounds([(ArrayRef, Rows); 2]);

pub(super) struct KeyReader {
    pub store: Arc<dyn TableStore>,
    bytes: Arc<SnapshotStore>,
}

/// Returns the type in which the values of a key column are compared; `None` if the column cannot be part of a key.
pub(crate) fn compared_type(of: &DataType) -> Option<DataType> {
    Some(match of {
        _ if of.is_nested() => return None,
        _ if of.is_integer() => DataType::Int64,
        _ if of.is_floating() => DataType::Float64,
        _ if of.is_string() => DataType::Utf8View,
        DataType::Decimal128(_, scale) => DataType::Decimal128(38, *scale),
        DataType::Timestamp(unit, Some(_)) => DataType::Timestamp(*unit, Some("+00:00".into())),
        other => other.clone(),
    })
}

impl KeyReader {
    pub(super) fn new(store: Arc<dyn TableStore>, source: ByteSource) -> Self {
        Self { store, bytes: Arc::new(SnapshotStore::new([], source)) }
    }

    /// Reads keys in no particular order. With `ranges`, it may leave out keys that are outside all of them.
    pub(super) fn scan<'a>(
        &'a self,
        of: &'a KeyFiles,
        ranges: Option<&'a [KeyRange]>,
    ) -> Result<BoxStream<'a, Result<KeyBatch>>> {
        let mut files: Vec<&DataFile> = of.files.iter().collect();
        if let Some(ranges) = ranges {
            let bounds = of.logged_bounds().map_err(|error| unreadable(of.log.folder(), error))?;
            files = (0..files.len()).filter(|at| may_hold(&bounds, *at, ranges)).map(|at| files[at]).collect();
        }
        let scan = |file| stream::once(self.scan_file(of, file, ranges)).try_flatten().boxed();
        let scans: Vec<_> = files.into_iter().map(scan).collect();
        Ok(stream::iter(scans).flatten_unordered(FILES_AT_ONCE).boxed())
    }

    async fn scan_file<'a>(
        &'a self,
        of: &'a KeyFiles,
        file: &'a DataFile,
        ranges: Option<&'a [KeyRange]>,
    ) -> Result<BoxStream<'a, Result<KeyBatch>>> {
        let name = format!("{}/{}", of.log.folder(), file.path);
        let Some(stored) = self.store.find(&name).await? else {
            let table = TableName::of_folder(of.log.folder()).as_sql();
            let hint = format!("put the file back, or give up its rows: FSCK REPAIR TABLE {table}");
            return Err(Error::BadData { object: name, what: "this file of the table does not exist".into(), hint });
        };
        let deleted = of.log.deleted_rows(std::slice::from_ref(file)).await?.concat();
        let bytes = FileBytes::open(Arc::clone(&self.bytes), Arc::new(FileSnapshot::new(stored.file)?)).await;
        let batches = bytes.and_then(|bytes| read_row_groups(of, file, bytes, deleted, ranges));
        Ok(batches.map_err(|error| unreadable(&name, error))?.map_err(move |error| unreadable(&name, error)).boxed())
    }
}

fn read_row_groups<'a>(
    of: &'a KeyFiles,
    file: &'a DataFile,
    bytes: FileBytes,
    deleted: Vec<Range<u64>>,
    ranges: Option<&[KeyRange]>,
) -> Result<BoxStream<'a, Result<KeyBatch, ParquetError>>, ParquetError> {
    let footer = Arc::clone(&bytes.footer);
    let schema = Arc::new(file_schema(footer.file_metadata().schema_descr())?);
    let root_of = |it: &KeyColumn| find_field(schema.fields(), &it.stored).filter(|_| !it.is_partition);
    let roots: Vec<_> = of.columns.iter().map(root_of).collect();
    let mut groups: Vec<usize> = (0..footer.num_row_groups()).collect();
    // A deletion vector counts the rows of all groups.
    if let Some(ranges) = ranges.filter(|_| deleted.is_empty()) {
        let of_column = |(root, column): (&Option<usize>, &KeyColumn)| {
            Bounds::of_row_groups(&footer, &schema, root.filter(|_| column.compared_as == DataType::Int64)?)
        };
        let bounds: Vec<_> = roots.iter().zip(&of.columns).map(of_column).collect();
        groups.retain(|group| may_hold(&bounds, *group, ranges));
    }
    let projection = ProjectionMask::roots(footer.file_metadata().schema_descr(), roots.iter().flatten().copied());
    let footer = ArrowReaderMetadata::try_new(footer, ArrowReaderOptions::new().with_schema(schema))?;
    let builder = ParquetRecordBatchStreamBuilder::new_with_metadata(bytes, footer);
    let batches = builder.with_row_groups(groups).with_projection(projection).with_batch_size(BATCH_ROWS).build()?;
    let mut position = 0;
    let keys = guarded_stream(batches).map(move |rows| {
        let (rows, first) = (rows?, position);
        position += rows.num_rows() as u64;
        let is_deleted = |row: usize| {
            let at = first + row as u64;
            deleted.get(deleted.partition_point(|run| run.end <= at)).is_some_and(|run| run.contains(&at))
        };
        let values = of.columns.iter().map(|column| column.values(file, &rows)).collect::<Result<_, _>>()?;
        Ok(KeyBatch::new(values, is_deleted)?)
    });
    Ok(keys.boxed())
}

impl KeyFiles {
    fn logged_bounds(&self) -> Result<Vec<Option<Bounds>>, ParquetError> {
        let parse = |file: &DataFile| file.statistics.as_deref().and_then(|json| json.parse().ok()).unwrap_or_default();
        let statistics: Vec<Value> = self.files.iter().map(parse).collect();
        let bounds = |column: &KeyColumn| {
            if column.is_padded {
                return Ok(None);
            }
            if !column.is_partition {
                return Bounds::new(logged_bounds(&statistics, column.stored.name(), &column.compared_as)).map(Some);
            }
            let texts: StringArray = self.files.iter().map(|file| column.partition_value(file)).collect();
            let values = column.normalize(&texts)?;
            Bounds::new([Arc::clone(&values), values]).map(Some)
        };
        Ok(self.columns.iter().map(bounds).collect::<Result<_, ArrowError>>()?)
    }
}

impl KeyColumn {
    fn values(&self, file: &DataFile, rows: &RecordBatch) -> Result<ArrayRef, ArrowError> {
        if self.is_partition {
            return self.normalize(&StringArray::from(vec![self.partition_value(file); rows.num_rows()]));
        }
        match find_field(rows.schema_ref().fields(), &self.stored) {
            Some(at) => self.normalize(rows.column(at)),
            None => Ok(new_null_array(&self.compared_as, rows.num_rows())),
        }
    }

    fn partition_value<'f>(&self, file: &'f DataFile) -> Option<&'f str> {
        file.partition_value(self.stored.name()).filter(|text| !text.is_empty())
    }

    /// Gives equal values the same bytes.
    fn normalize(&self, values: &dyn Array) -> Result<ArrayRef, ArrowError> {
        let values = cast_with_options(values, &self.compared_as, &CastOptions { safe: false, ..Default::default() })?;
        if let Some(floats) = values.as_primitive_opt::<Float64Type>() {
            // The sum turns -0 into 0.
            return Ok(Arc::new(floats.unary::<_, Float64Type>(|it| if it.is_nan() { f64::NAN } else { it + 0.0 })));
        }
        Ok(match values.as_string_view_opt().filter(|_| self.is_padded) {
            Some(texts) => Arc::new(StringViewArray::from_iter(texts.iter().map(|it| Some(it?.trim_end_matches(' '))))),
            None => values,
        })
    }
}

impl KeyBatch {
    fn new(values: Vec<ArrayRef>, is_deleted: impl Fn(usize) -> bool) -> Result<Self, ArrowError> {
        let encoded: Vec<Rows> = values.iter().map(encode).collect::<Result<_, _>>()?;
        let (mut hashes, mut key) = (Vec::new(), Vec::new());
        for row in 0..values.first().map_or(0, |column| column.len()) {
            if !is_deleted(row) && values.iter().all(|column| column.is_valid(row)) {
                key.clear();
                encoded.iter().for_each(|column| key.extend_from_slice(column.row(row).data()));
                hashes.push((row, xxh3_128(&key)));
            }
        }
        Ok(Self { values, encoded, hashes })
    }

    /// Returns the smallest range that contains the keys of some rows.
    pub(super) fn range_of(&self, rows: &[usize]) -> KeyRange {
        let bounds = |column: &Rows| {
            let values = || rows.iter().map(|row| column.row(*row).data());
            (values().min().unwrap_or_default().to_vec(), values().max().unwrap_or_default().to_vec())
        };
        self.encoded.iter().map(bounds).collect()
    }

    /// Formats the key of a row for a message.
    pub(super) fn show(&self, row: usize) -> String {
        let shown = |column: &ArrayRef| format!("{:.80}", array_value_to_string(column, row).unwrap_or_default());
        self.values.iter().map(shown).collect::<Vec<_>>().join(", ")
    }
}

impl Bounds {
    fn new([lower, upper]: [ArrayRef; 2]) -> Result<Self, ArrowError> {
        let encoded = |values: ArrayRef| encode(&values).map(|rows| (values, rows));
        Ok(Self([encoded(lower)?, encoded(upper)?]))
    }

    /// Takes only the bounds of integers: writers disagree on the order of other types.
    fn of_row_groups(footer: &ParquetMetaData, schema: &Schema, root: usize) -> Option<Self> {
        let field = Some(schema.field(root)).filter(|field| field.data_type().is_signed_integer())?;
        let column = StatisticsConverter::try_new(field.name(), schema, footer.file_metadata().schema_descr()).ok()?;
        let [lower, upper] = [column.row_group_mins(footer.row_groups()), column.row_group_maxes(footer.row_groups())]
            .map(|values| cast(&values.ok()?, &DataType::Int64).ok());
        Self::new([lower?, upper?]).ok()
    }

    fn overlap(&self, at: usize, (least, greatest): &(Vec<u8>, Vec<u8>)) -> bool {
        let [lower, upper] = self.0.each_ref().map(|(values, rows)| values.is_valid(at).then(|| rows.row(at).data()));
        lower.is_none_or(|lower| lower <= &greatest[..]) && upper.is_none_or(|upper| upper >= &least[..])
    }
}

/// Whether the file or row group at a position may have a key in one of the ranges.
fn may_hold(bounds: &[Option<Bounds>], at: usize, ranges: &[KeyRange]) -> bool {
    ranges
        .iter()
        .any(|range| bounds.iter().zip(range).all(|(it, range)| it.as_ref().is_none_or(|it| it.overlap(at, range))))
}

fn encode(values: &ArrayRef) -> Result<Rows, ArrowError> {
    RowConverter::new(vec![SortField::new(values.data_type().clone())])?.convert_columns(std::slice::from_ref(values))
}

/// Keeps the errors of the store, which decide whether a task is retried.
fn unreadable(file: &str, error: ParquetError) -> Error {
    if let ParquetError::External(cause) = &error
        && let Some(error) = cause.downcast_ref::<Error>()
    {
        return error.clone();
    }
    let (what, hint) = (format!("its keys cannot be read: {error}"), "check it with the engine that wrote it".into());
    Error::BadData { object: file.to_owned(), what, hint }
}

struct FileBytes {
    store: Arc<SnapshotStore>,
    file: Arc<FileSnapshot>,
    footer: Arc<ParquetMetaData>,
}

impl FileBytes {
    async fn open(store: Arc<SnapshotStore>, file: Arc<FileSnapshot>) -> Result<Self, ParquetError> {
        let footer = fetch_footer(file.bytes, None, PageIndexPolicy::Skip, |range| read(&store, &file, range)).await?;
        Ok(Self { store, file, footer: Arc::new(footer) })
    }
}

async fn read(store: &SnapshotStore, file: &Arc<FileSnapshot>, range: Range<u64>) -> Result<Bytes, ParquetError> {
    store.read(file, range).await.map_err(|error| ParquetError::External(error.into()))
}

impl AsyncFileReader for FileBytes {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, ParquetError>> {
        async move {
            let bytes = read(&self.store, &self.file, range.clone()).await?;
            verify_pages(&bytes)?;
            check_lengths(&self.footer, [(range.start, &bytes)]).map(|()| bytes)
        }
        .boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, Result<Arc<ParquetMetaData>, ParquetError>> {
        futures::future::ok(Arc::clone(&self.footer)).boxed()
    }
}
