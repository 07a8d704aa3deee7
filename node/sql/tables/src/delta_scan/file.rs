//! Reads the row groups of one slice of a data file.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryArray, BooleanArray, BooleanBufferBuilder, Int64Array, RecordBatch, RecordBatchOptions,
    new_null_array,
};
use arrow::compute::{CastOptions, cast_with_options, filter_record_batch};
use arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::{DataFusionError, Result as DfResult, ScalarValue, internal_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::ParquetFileReaderFactory;
use datafusion::execution::TaskContext;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use futures::stream::{self, StreamExt, TryStreamExt};
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::arrow::{ParquetRecordBatchStreamBuilder, ProjectionMask};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::{execution_error, external};
use shoal_arrow::parquet_pages::guarded_stream;

use super::columns::{check_identified, conform, file_schema, find_field};
use super::{ColumnSource, DeltaScanExec};
use crate::scan::ScanSlice;
use crate::snapshot::{STORE_URL, SnapshotStore};
use crate::table::SanitizingReaderFactory;

/// How one output column is made for a particular file.
enum ColumnRecipe {
    /// From this column of the decoded batch, which holds this stored field.
    Decoded(usize, FieldRef),
    Constant(ScalarValue),
    Missing,
    RowPosition,
}

pub(super) async fn read_slice(
    exec: DeltaScanExec,
    slice: ScanSlice,
    context: Arc<TaskContext>,
) -> DfResult<BatchStream> {
    let Some(file) = exec.scan.files.get(slice.file as usize) else {
        return internal_err!("a scan has no file {}", slice.file);
    };
    let snapshot = Arc::clone(exec.store.snapshot(&file.key).map_err(external)?);
    if let Some(rows) = snapshot.as_lost().and_then(|lost| lost.rows) {
        return rows_by_log(exec, slice.file as usize, rows, context.session_config().batch_size());
    }
    let stored = PartitionedFile::new_from_meta(SnapshotStore::meta(&snapshot));
    let with_name = move |error: DataFusionError| external(execution_error(error, &snapshot.name));
    match read_row_groups(exec, slice, stored, context).await {
        Ok(batches) => Ok(batches.map_err(with_name).boxed()),
        Err(error) => Err(with_name(error)),
    }
}

/// Gives the constants and row positions of a lost file. The scan wants no other column.
fn rows_by_log(exec: DeltaScanExec, file: usize, rows: u64, batch_rows: usize) -> DfResult<BatchStream> {
    let (values, _) = plan_columns(&exec, file, &Arc::clone(&exec.stored))?;
    let batch = move |start: u64| {
        let positions = start..rows.min(start.saturating_add(batch_rows as u64));
        let count = RecordBatchOptions::new().with_row_count(Some((positions.end - start) as usize));
        let empty = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &count)?;
        let batch = output_batch(&exec, &values, &empty, &positions)?;
        without_deleted_rows(batch, &positions, &exec.scan.files[file].deleted_rows)
    };
    Ok(stream::iter((0..rows).step_by(batch_rows)).map(batch).boxed())
}

async fn read_row_groups(
    exec: DeltaScanExec,
    slice: ScanSlice,
    stored: PartitionedFile,
    context: Arc<TaskContext>,
) -> DfResult<BatchStream> {
    let readers = SanitizingReaderFactory::new(&context.runtime_env(), &ObjectStoreUrl::parse(STORE_URL)?)?;
    let open = move || readers.create_reader(0, stored.clone(), None, &ExecutionPlanMetricsSet::new());
    let footer = open()?.get_metadata(None).await?;
    let schema = Arc::new(file_schema(footer.file_metadata().schema_descr())?);
    let (values, roots) = plan_columns(&exec, slice.file as usize, &schema)?;
    let columns = ProjectionMask::roots(footer.file_metadata().schema_descr(), roots);

    // Each row group that starts in the slice, with the position of its first row.
    let (mut groups, mut position) = (Vec::new(), 0u64);
    for (at, group) in footer.row_groups().iter().enumerate() {
        if group.columns().first().is_some_and(|first| (slice.start..slice.end).contains(&first.byte_range().0)) {
            groups.push((at, position));
        }
        position = position.saturating_add(group.num_rows().max(0) as u64);
    }
    let footer = ArrowReaderMetadata::try_new(footer, ArrowReaderOptions::new().with_schema(schema))?;
    let batch_rows = crate::table::parquet_batch_rows(footer.metadata()).min(context.session_config().batch_size());
    let values = Arc::new(values);
    let read_group = move |(group, mut position): (usize, u64)| -> DfResult<_> {
        let reader: Box<dyn AsyncFileReader> = open()?;
        let decoded = ParquetRecordBatchStreamBuilder::new_with_metadata(reader, footer.clone())
            .with_row_groups(vec![group])
            .with_projection(columns.clone())
            .with_batch_size(batch_rows)
            .build()?;
        let (exec, values) = (exec.clone(), Arc::clone(&values));
        Ok(guarded_stream(decoded).map(move |batch| {
            let batch = batch?;
            let positions = position..position + batch.num_rows() as u64;
            position = positions.end;
            let batch = output_batch(&exec, &values, &batch, &positions)?;
            without_deleted_rows(batch, &positions, &exec.scan.files[slice.file as usize].deleted_rows)
        }))
    };
    Ok(stream::iter(groups).map(read_group).try_flatten().boxed())
}

/// Finds the output's columns in a file. Also returns the indexes of the file's columns to decode.
fn plan_columns(exec: &DeltaScanExec, file: usize, in_file: &Schema) -> DfResult<(Vec<ColumnRecipe>, Vec<usize>)> {
    check_identified(in_file.fields(), exec.stored.fields())?;
    let file = &exec.scan.files[file];
    let root_of = |source: &ColumnSource| match source {
        ColumnSource::Stored(at) => find_field(in_file.fields(), exec.stored.field(*at)),
        ColumnSource::Constant(_) | ColumnSource::RowPosition => None,
    };
    let mut roots: Vec<usize> = exec.scan.sources.iter().filter_map(root_of).collect();
    roots.sort_unstable();
    roots.dedup();
    let values = |(source, field): (&ColumnSource, &FieldRef)| {
        Ok(match *source {
            ColumnSource::Stored(at) => match root_of(source).and_then(|root| roots.binary_search(&root).ok()) {
                Some(decoded) => ColumnRecipe::Decoded(decoded, Arc::clone(&exec.stored.fields()[at])),
                None => match file.fallbacks.iter().find(|(column, _)| *column == at) {
                    Some((_, value)) => constant(Some(value.as_slice()), field.data_type())?,
                    None => ColumnRecipe::Missing,
                },
            },
            ColumnSource::Constant(at) => {
                constant(file.constants[at].as_deref().map(str::as_bytes), field.data_type())?
            }
            ColumnSource::RowPosition => ColumnRecipe::RowPosition,
        })
    };
    let values = exec.scan.sources.iter().zip(exec.schema().fields()).map(values).collect::<DfResult<_>>()?;
    Ok((values, roots))
}

/// Casts a value that is text, or else the bytes of a binary column.
fn constant(value: Option<&[u8]>, data_type: &DataType) -> DfResult<ColumnRecipe> {
    let strict = CastOptions { safe: false, ..Default::default() };
    let mut value: ArrayRef = Arc::new(BinaryArray::from(vec![value]));
    if !matches!(data_type, DataType::BinaryView | DataType::FixedSizeBinary(_)) {
        value = cast_with_options(&value, &DataType::Utf8, &strict)?;
    }
    Ok(ColumnRecipe::Constant(ScalarValue::try_from_array(&cast_with_options(&value, data_type, &strict)?, 0)?))
}

fn output_batch(
    exec: &DeltaScanExec,
    values: &[ColumnRecipe],
    decoded: &RecordBatch,
    positions: &Range<u64>,
) -> DfResult<RecordBatch> {
    let (schema, rows) = (exec.schema(), decoded.num_rows());
    let column = |(values, field): (&ColumnRecipe, &FieldRef)| -> DfResult<ArrayRef> {
        Ok(match values {
            ColumnRecipe::Decoded(at, stored) => conform(decoded.column(*at), stored.data_type(), field.data_type())?,
            ColumnRecipe::Constant(value) => value.to_array_of_size(rows)?,
            ColumnRecipe::Missing => new_null_array(field.data_type(), rows),
            ColumnRecipe::RowPosition => Arc::new(Int64Array::from_iter_values(positions.clone().map(|at| at as i64))),
        })
    };
    let columns = values.iter().zip(schema.fields()).map(column).collect::<DfResult<_>>()?;
    Ok(RecordBatch::try_new_with_options(schema, columns, &RecordBatchOptions::new().with_row_count(Some(rows)))?)
}

fn without_deleted_rows(batch: RecordBatch, positions: &Range<u64>, deleted: &[Range<u64>]) -> DfResult<RecordBatch> {
    let deleted = &deleted[deleted.partition_point(|run| run.end <= positions.start)..];
    let deleted = &deleted[..deleted.partition_point(|run| run.start < positions.end)];
    if deleted.is_empty() {
        return Ok(batch);
    }
    let mut is_kept = BooleanBufferBuilder::new(batch.num_rows());
    is_kept.append_n(batch.num_rows(), true);
    for position in deleted.iter().flat_map(|run| run.start.max(positions.start)..run.end.min(positions.end)) {
        is_kept.set_bit((position - positions.start) as usize, false);
    }
    Ok(filter_record_batch(&batch, &BooleanArray::new(is_kept.finish(), None))?)
}
