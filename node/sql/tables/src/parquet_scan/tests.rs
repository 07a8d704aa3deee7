//! Compares the scan's decoder and filter with Arrow's reader and DataFusion's filter.

use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow::array::{ArrayRef, Decimal128Array, Int64Array, ListArray, RecordBatch, StringViewArray};
use arrow::compute::{cast, concat_batches};
use arrow::datatypes::{DataType, Int64Type, SchemaRef, TimeUnit};
use bytes::Bytes;
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::DefaultParquetFileReaderFactory;
use datafusion::datasource::physical_plan::{FileScanConfigBuilder, ParquetSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::TaskContext;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::physical_plan::filter::{FilterExec, batch_filter};
use datafusion::physical_plan::{PhysicalExpr, collect};
use datafusion::prelude::{SessionConfig, SessionContext, col, lit};
use futures::TryStreamExt;
use futures::executor::block_on;
use futures::future::BoxFuture;
use parquet::arrow::ArrowWriter;
use parquet::file::metadata::PageIndexPolicy;
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesBuilder, WriterVersion};
use shoal_arrow::parquet_footer::read_footer;
use shoal_arrow::value_size::row_bytes;
use shoal_ports::{Planning, TableFile};
use shoal_types::{ChunkId, JobPlan};

use super::compact::CompactArray;
use super::decode::FileDecoder;
use super::filter::{Predicate, ScanFilter};
use super::{ColumnCache, with_cached_columns};
use crate::snapshot::{ByteSource, FileSnapshot, SnapshotSource, SnapshotStore, modified_ns};

const ROWS: u64 = 1500;

/// Returns a column of each type that the page decoder takes, and two that it leaves to Arrow.
fn table(distinct: u64, nulls_in_ten: u64) -> RecordBatch {
    let random = |row: u64, seed: u64| {
        (row * 31 + seed).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17).wrapping_mul(0xff51_afd7_ed55_8ccd) >> 33
    };
    // The first rows are one run of equal values, or of NULLs.
    let values = |seed: u64| {
        let value =
            move |row| (random(row, seed + 9) % 10 >= nulls_in_ten).then(|| (random(row, seed) % distinct) as i64 - 2);
        (0..ROWS).map(move |row| value(row.max(200)))
    };
    let small = |seed, data_type| cast(&values(seed).collect::<Int64Array>(), &data_type).unwrap();
    let extreme = |value| match value {
        0 => i64::MIN,
        1 => i64::MAX,
        2 => 1 << 31,
        -1 => -(1 << 31) - 1,
        other => other,
    };
    let decimals = |digits, factor: i128| {
        let values: Decimal128Array = values(3).map(|value| value.map(|value| i128::from(value) * factor)).collect();
        Arc::new(values.with_precision_and_scale(digits, 2).unwrap()) as ArrayRef
    };
    let text = |value: i64| format!("{value}{}", "é".repeat(value.unsigned_abs() as usize % 9));
    let columns = [
        ("n", small(0, DataType::Int64)),
        ("s", Arc::new(values(1).map(|value| value.map(text)).collect::<StringViewArray>())),
        ("wide", Arc::new(values(2).map(|value| value.map(extreme)).collect::<Int64Array>())),
        ("int", small(4, DataType::Int32)),
        ("day", cast(&small(5, DataType::Int32), &DataType::Date32).unwrap()),
        ("time", small(6, DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())))),
        ("real", small(7, DataType::Float32)),
        ("double", small(8, DataType::Float64)),
        ("cents", decimals(9, 1)),
        ("large", decimals(18, 1 << 33)),
        ("huge", decimals(30, 1 << 70)),
        ("short", small(9, DataType::Int16)),
    ];
    RecordBatch::try_from_iter_with_nullable(columns.map(|(name, values)| (name, values, nulls_in_ten > 0))).unwrap()
}

fn write(table: &RecordBatch, properties: WriterPropertiesBuilder) -> Bytes {
    let properties = properties
        .set_write_batch_size(70)
        .set_data_page_row_count_limit(333)
        .set_statistics_enabled(EnabledStatistics::None);
    let properties = properties.set_max_row_group_row_count(Some(1000)).build();
    let mut writer = ArrowWriter::try_new(Vec::new(), table.schema(), Some(properties)).unwrap();
    writer.write(table).unwrap();
    writer.into_inner().unwrap().into()
}

fn decode(file: &Bytes, table: &RecordBatch) -> DfResult<Vec<Vec<CompactArray>>> {
    let (schema, metadata) = (table.schema(), Arc::new(read_footer(file, PageIndexPolicy::Skip)?));
    let fields: Vec<_> = schema.fields().iter().map(AsRef::as_ref).collect();
    let decoder = FileDecoder::new(&ParquetSource::new(table.schema()), &metadata, &fields, 250).unwrap();
    let groups = (0..metadata.num_row_groups()).collect();
    block_on(decoder.stream(Box::new(Cursor::new(file.clone())), groups).try_collect())
}

fn filtered(batches: &[Vec<CompactArray>], table: &RecordBatch, predicate: Option<Predicate>) -> DfResult<RecordBatch> {
    let mut filter = ScanFilter::new(predicate, (0..table.num_columns()).collect(), table.schema());
    let batches = batches.iter().map(|columns| {
        let selection = filter.select(columns, columns[0].rows().len())?;
        filter.project(&selection, columns)
    });
    Ok(concat_batches(&table.schema(), &batches.collect::<DfResult<Vec<_>>>()?)?)
}

#[test]
fn every_layout_of_pages_gives_the_values_that_were_written() {
    for (distinct, nulls) in [(1, 0), (5, 3), (600, 0), (600, 1), (5, 10)] {
        let table = table(distinct, nulls);
        for properties in [
            WriterProperties::builder(),
            WriterProperties::builder().set_dictionary_enabled(false),
            // The dictionary fills up, and plain pages follow.
            WriterProperties::builder().set_dictionary_page_size_limit(400),
            WriterProperties::builder().set_writer_version(WriterVersion::PARQUET_2_0),
        ] {
            let batches = decode(&write(&table, properties), &table).unwrap();
            assert_eq!(filtered(&batches, &table, None).unwrap(), table, "{distinct} values, {nulls} NULLs in ten");
        }
    }
}

#[test]
fn no_text_lies_behind_a_null() {
    for distinct in [9, 255, 256, 257] {
        let text = |row| (row % 3 == 0).then(|| format!("a text beyond its view {}", row / 3 % distinct));
        let table =
            RecordBatch::try_from_iter([("s", Arc::new((0..ROWS).map(text).collect::<StringViewArray>()) as ArrayRef)])
                .unwrap();
        for properties in [
            WriterProperties::builder(),
            WriterProperties::builder().set_dictionary_enabled(false),
            WriterProperties::builder().set_dictionary_page_size_limit(400),
        ] {
            let read = filtered(&decode(&write(&table, properties), &table).unwrap(), &table, None).unwrap();
            assert_eq!((row_bytes(&read), &read), (row_bytes(&table), &table), "{distinct} texts");
        }
    }
}

#[test]
fn dictionaries_are_kept_and_small_numbers_are_narrow() {
    let table = table(5, 3);
    let first = |properties| decode(&write(&table, properties), &table).unwrap().remove(1);
    let (keyed, plain) =
        (first(WriterProperties::builder()), first(WriterProperties::builder().set_dictionary_enabled(false)));
    assert!(keyed[..10].iter().all(|column| *column.rows().data_type() == DataType::UInt8));
    assert_eq!(*plain[0].rows().data_type(), DataType::Int32);
}

#[test]
fn filters_keep_the_same_rows_on_compact_columns() {
    let (n, s) = (|| col("n"), || col("s"));
    let predicates = [
        s().like(lit("%1%")),
        s().like(lit("%1éé%")),
        s().not_like(lit("%ééé%")),
        s().like(lit("%2_éé%")),
        s().not_like(lit("_%3%ééé")),
        s().is_null().or(s().gt(lit("2"))),
        s().is_not_null().and(n().is_not_null()),
        n().eq(lit(1i64)).and(s().not_eq(lit("0"))).and(col("wide").lt(n())),
        n().gt(lit(-2i64)).and(col("double").lt(lit(400.0))).and(col("int").is_null()),
        n().gt(lit(1_000_000i64)).and(s().like(lit("%"))),
        (lit(4i64) / n()).eq(lit(2i64)),
    ];
    // The division fails on an entry of the dictionary, and on no row that is left for it. DataFusion divides in all
    // rows if the guard has NULLs, so it gets the guard alone.
    let guarded = (n().eq(lit(2i64)).and((lit(4i64) / n()).eq(lit(2i64))), n().eq(lit(2i64)));
    let pairs: Vec<_> = predicates.into_iter().map(|same| (same.clone(), same)).chain([guarded]).collect();
    let context = SessionContext::new();
    for (distinct, nulls) in [(9, 0), (9, 3), (600, 1), (5, 10)] {
        let table = table(distinct, nulls);
        let batches = decode(&write(&table, WriterProperties::builder()), &table).unwrap();
        for (predicate, plain) in &pairs {
            let schema = DFSchema::try_from(table.schema()).unwrap();
            let expr = context.create_physical_expr(predicate.clone(), &schema).unwrap();
            let plain = context.create_physical_expr(plain.clone(), &schema).unwrap();
            let kept = filtered(&batches, &table, Some(Predicate::new(&expr, &table.schema())));
            assert_eq!(
                kept.ok(),
                batch_filter(&table, &plain).ok(),
                "{predicate}: {distinct} values, {nulls} NULLs in ten"
            );
        }
    }
}

#[test]
fn damaged_pages_give_values_or_an_error() {
    let table = table(5, 3).project(&[0, 1]).unwrap().slice(190, 60);
    let file = write(&table, WriterProperties::builder());
    let metadata = read_footer(&file, PageIndexPolicy::Skip).unwrap();
    let (start, bytes) = metadata.row_group(0).column(1).byte_range();
    let fails = |(at, flip): (usize, u8)| {
        let mut damaged = file.to_vec();
        damaged[at] ^= flip;
        decode(&damaged.into(), &table).and_then(|batches| filtered(&batches, &table, None)).is_err()
    };
    let changes = (4..(start + bytes) as usize).flat_map(|at| [(at, 0x04), (at, 0xff)]);
    assert!(changes.filter(|change| fails(*change)).count() > 50);
}

/// A local file is read without the mesh.
struct NoMesh;

impl Planning for NoMesh {
    fn resolve(&self, _: String) -> BoxFuture<'static, shoal_types::Result<Vec<TableFile>>> {
        unreachable!()
    }

    fn read_chunk(&self, _: ChunkId, _: Option<(u32, u32)>) -> BoxFuture<'static, shoal_types::Result<Bytes>> {
        unreachable!()
    }

    fn evaluate(&self, _: JobPlan) -> BoxFuture<'static, shoal_types::Result<Vec<Bytes>>> {
        unreachable!()
    }
}

/// Filters a file three times through one cache, in batches of 64 rows. Returns the batches, and the bytes read.
async fn scan_thrice(
    file: &Bytes,
    schema: SchemaRef,
    predicate: Arc<dyn PhysicalExpr>,
    cache_bytes: u64,
) -> (Vec<RecordBatch>, [u64; 3]) {
    let stored = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&stored, file).unwrap();
    let path = stored.path().to_str().unwrap().to_owned();
    let source = SnapshotSource::Local { modified_ns: modified_ns(&path).unwrap(), path };
    let snapshot = FileSnapshot { key: "f".into(), name: "f".into(), bytes: file.len() as u64, source };
    let store = Arc::new(SnapshotStore::new([snapshot], ByteSource::Planning(Arc::new(NoMesh))));
    let readers = Arc::new(DefaultParquetFileReaderFactory::new(store.clone()));
    let source = Arc::new(ParquetSource::new(schema).with_parquet_file_reader_factory(readers));
    let config = FileScanConfigBuilder::new(ObjectStoreUrl::local_filesystem(), source)
        .with_file(PartitionedFile::new("f", file.len() as u64));
    let plan = Arc::new(FilterExec::try_new(predicate, DataSourceExec::from_data_source(config.build())).unwrap());
    let plan = with_cached_columns(plan, &Arc::new(ColumnCache::new(cache_bytes)), &store).unwrap();
    let context = Arc::new(TaskContext::default().with_session_config(SessionConfig::new().with_batch_size(64)));
    let (mut runs, mut bytes) = (Vec::new(), [0; 3]);
    for read in &mut bytes {
        runs.push(collect(Arc::clone(&plan), Arc::clone(&context)).await.unwrap());
        *read = store.counters().local_bytes.swap(0, Ordering::Relaxed);
    }
    assert!(runs[0] == runs[1] && runs[1] == runs[2], "the batches depend on the cache");
    (runs.remove(0), bytes)
}

#[tokio::test]
async fn columns_that_are_decoded_after_the_filter_give_the_same_rows() {
    let table = table(600, 1);
    let schema = DFSchema::try_from(table.schema()).unwrap();
    let context = SessionContext::new();
    for properties in [
        WriterProperties::builder(),
        WriterProperties::builder().set_dictionary_page_size_limit(400),
        WriterProperties::builder().set_writer_version(WriterVersion::PARQUET_2_0),
    ] {
        let file = write(&table, properties);
        // No row passes, a few, some in most batches, and half of them.
        for end in [-2i64, 1, 12, 300] {
            let expr = context.create_physical_expr(col("n").lt(lit(end)), &schema).unwrap();
            let (batches, bytes) = scan_thrice(&file, table.schema(), Arc::clone(&expr), 8 << 20).await;
            assert_eq!(scan_thrice(&file, table.schema(), Arc::clone(&expr), 0).await.0, batches, "without a cache");
            assert_eq!(concat_batches(&table.schema(), &batches).unwrap(), batch_filter(&table, &expr).unwrap());
            // Columns are not fetched for nothing, and are cached by the second scan at the latest.
            assert!(end > -2 || bytes[0] * 2 < bytes[1], "{bytes:?}");
            assert!(bytes[2] * 4 < file.len() as u64 && (end < 300 || bytes[1] == bytes[2]), "{bytes:?}");
        }
    }
}

#[tokio::test]
async fn lists_are_cached_like_other_columns() {
    let numbers = table(600, 1).column(0).clone();
    let list = |row: u64| (!row.is_multiple_of(7)).then(|| (0..row as i64 % 4).map(|item| (item != 2).then_some(item)));
    let lists = Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>((0..ROWS).map(list)));
    let table = RecordBatch::try_from_iter([("n", numbers), ("items", lists as ArrayRef)]).unwrap();
    let schema = DFSchema::try_from(table.schema()).unwrap();
    let expr = SessionContext::new().create_physical_expr(col("n").lt(lit(300_i64)), &schema).unwrap();
    let file = write(&table, WriterProperties::builder());
    let (batches, bytes) = scan_thrice(&file, table.schema(), Arc::clone(&expr), 8 << 20).await;
    assert_eq!(concat_batches(&table.schema(), &batches).unwrap(), batch_filter(&table, &expr).unwrap());
    assert!(bytes[0] > bytes[1] && bytes[1] > bytes[2], "{bytes:?}");
}
