//! Reads Arrow and Parquet. A column of another type is cast where that is exact, and else goes through its text.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch, StringArray, new_null_array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Field, FieldRef, Int64Type};
use arrow::error::ArrowError;
use arrow::json::writer::{EncoderOptions, LineDelimitedWriter, make_encoder};
use arrow::util::display::array_value_to_string;
use bytes::Bytes;
use datafusion::datasource::physical_plan::parquet::Int96Coercer;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::parquet_footer::read_arrow_footer;
use shoal_arrow::parquet_pages::guarded_batches;
use shoal_types::{Error, Result};

use super::members::ColumnFinder;
use super::rules::ValueRules;
use super::values::{self, RowFaults, TOO_LARGE, ValueText, misfit, tick_ns, ticks};
use super::{RESEND, RecordCollector, bytes_max, kept_text, nested};
use crate::scan::{arrow_batches, implied_bytes};
use crate::table::{INT96_UNIT, decoded_file_bytes, parquet_batch_rows, uuids};

pub(super) fn read_arrow(rows: &mut RecordCollector<'_>, bytes: &Bytes) -> Result<()> {
    read_batches(rows, "Arrow", &[], &mut arrow_batches(bytes.clone()))
}

pub(super) fn read_parquet(rows: &mut RecordCollector<'_>, bytes: &Bytes) -> Result<()> {
    let target = rows.target;
    let unreadable = |error| target.bad(format!("it cannot be read as Parquet: {error}"), RESEND);
    let mut footer = read_arrow_footer(bytes, ArrowReaderOptions::new()).map_err(unreadable)?;
    if let Some(far) = Int96Coercer::new(footer.parquet_schema(), footer.schema(), &INT96_UNIT).coerce() {
        let options = ArrowReaderOptions::new().with_schema(Arc::new(far));
        footer = ArrowReaderMetadata::try_new(Arc::clone(footer.metadata()), options).map_err(unreadable)?;
    }
    let uuids = uuids::in_parquet(footer.parquet_schema());
    let file = ParquetRecordBatchReaderBuilder::new_with_metadata(bytes.clone(), footer);
    if decoded_file_bytes(file.metadata(), bytes) > bytes_max() {
        return Err(target.too_large());
    }
    let batch_rows = parquet_batch_rows(file.metadata());
    let batches = file.with_batch_size(batch_rows).build().map_err(unreadable)?;
    read_batches(rows, "Parquet", &uuids, &mut guarded_batches(batches))
}

/// `known_uuids` names the columns of UUIDs that the batches do not mark themselves.
fn read_batches(
    rows: &mut RecordCollector<'_>,
    format: &str,
    known_uuids: &[String],
    batches: &mut dyn Iterator<Item = Result<RecordBatch, ArrowError>>,
) -> Result<()> {
    let target = rows.target;
    let unreadable =
        |error: ArrowError| -> Error { target.bad(format!("it cannot be read as {format}: {error}"), RESEND) };
    let (names, mut before) = (ColumnFinder::new(target.schema.fields(), target.unknown_fields), 0);
    let rules = target.value_rules();
    for whole in batches {
        let whole = whole.map_err(unreadable)?;
        if whole.columns().iter().map(|column| implied_bytes(column)).fold(0, u64::saturating_add) > bytes_max() {
            return Err(target.too_large());
        }
        let places = names.places(whole.schema_ref().fields().iter().map(|field| field.name().as_str()));
        let places = places.map_err(|why| target.bad(why, RESEND))?;
        let uuids = [known_uuids.to_vec(), uuids::in_arrow(whole.schema_ref())].concat();
        for start in (0..whole.num_rows()).step_by(BATCH_ROWS) {
            let (batch, mut faults) = (whole.slice(start, BATCH_ROWS.min(whole.num_rows() - start)), RowFaults::new());
            let column = |(field, place): (&FieldRef, &Option<usize>)| match place {
                Some(at) if uuids.contains(batch.schema_ref().field(*at).name()) && !is_binary(field.data_type()) => {
                    convert(&uuids::texts(batch.column(*at))?, field, rules, &mut faults)
                }
                Some(at) => convert(batch.column(*at), field, rules, &mut faults),
                None => Ok(new_null_array(field.data_type(), batch.num_rows())),
            };
            let columns = target.schema.fields().iter().zip(&places).map(column).collect::<Result<_, _>>();
            rows.accept(columns.map_err(unreadable)?, faults, |row| (before + row as u64 + 1, row_text(&batch, row)))?;
            before += batch.num_rows() as u64;
            if !rows.wants_more() {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn convert(
    given: &ArrayRef,
    field: &Field,
    rules: ValueRules<'_>,
    faults: &mut RowFaults,
) -> Result<ArrayRef, ArrowError> {
    if let Some(values) = convert_parts(given, field, rules, faults)? {
        return Ok(values);
    }
    let mut fault = |row: usize, why: &str| {
        faults.entry(row).or_insert_with(|| misfit(&array_value_to_string(given, row).unwrap_or_default(), field, why));
    };
    match (given.data_type(), field.data_type()) {
        (DataType::Timestamp(from, _), to @ DataType::Timestamp(unit, _)) => {
            let counts = cast(given, &DataType::Int64)?;
            let time = |(row, count): (usize, Option<i64>)| {
                ticks(i128::from(count?) * tick_ns(*from), *unit).map_err(|why| fault(row, why)).ok()
            };
            cast(&counts.as_primitive::<Int64Type>().iter().enumerate().map(time).collect::<Int64Array>(), to)
        }
        (from, to) if from == to => Ok(Arc::clone(given)),
        (DataType::Null, to) => Ok(new_null_array(to, given.len())),
        (DataType::Dictionary(_, plain), _) => convert(&cast(given, plain)?, field, rules, faults),
        (from, to) if from.is_string() && to.is_string() || is_binary(from) && is_binary(to) => cast(given, to),
        (from, to) if from.is_integer() && to.is_integer() || from.is_numeric() && *to == DataType::Float64 => {
            let values = cast(given, to)?;
            (0..values.len())
                .filter(|row| values.is_null(*row) && given.is_valid(*row))
                .for_each(|row| fault(row, TOO_LARGE));
            Ok(values)
        }
        _ => {
            let texts = texts_of(given)?;
            let texts: Vec<ValueText<'_>> = texts.iter().map(|text| text.map(Into::into)).collect();
            values::parse_column(&texts, field, rules, faults)
        }
    }
}

/// Converts the parts of lists, maps or structs as columns of their own: JSON would lose bytes and NaN.
///
/// Returns `None` if the values need no conversion, or have other parts than the column.
fn convert_parts(
    given: &ArrayRef,
    field: &Field,
    rules: ValueRules<'_>,
    faults: &mut RowFaults,
) -> Result<Option<ArrayRef>, ArrowError> {
    let to = field.data_type();
    let (offsets, sources): (OffsetBuffer<i32>, Vec<Option<ArrayRef>>) = match (given.data_type(), to) {
        (from, _) if from == to => return Ok(None),
        (DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _), DataType::List(_)) => {
            let lists = cast(given, &DataType::List(Arc::clone(item)))?;
            let lists = lists.as_list::<i32>();
            (lists.offsets().clone(), vec![Some(Arc::clone(lists.values()))])
        }
        (DataType::Map(..), DataType::Map(..)) => {
            let maps = given.as_map();
            (maps.offsets().clone(), maps.entries().columns().iter().cloned().map(Some).collect())
        }
        (DataType::Struct(its), DataType::Struct(parts)) => {
            let names = its.iter().map(|field| field.name().as_str());
            let Ok(places) = ColumnFinder::nested(field, parts, rules.unknown_fields).places(names) else {
                return Ok(None);
            };
            let source = |place: Option<usize>| place.map(|at| Arc::clone(given.as_struct().column(at)));
            (OffsetBuffer::from_lengths(vec![1; given.len()]), places.into_iter().map(source).collect())
        }
        _ => return Ok(None),
    };
    let (first, offsets) = (offsets[0] as usize, OffsetBuffer::<i32>::from_lengths(offsets.lengths()));
    let (length, mut inner, mut columns) = (offsets[given.len()] as usize, RowFaults::new(), Vec::new());
    for (part, source) in nested::parts_of(to)?.iter().zip(sources) {
        let column = nested::part_column(field, part);
        columns.push(match source {
            Some(source) => convert(&source.slice(first, length), &column, rules, &mut inner)?,
            None => new_null_array(part.data_type(), length),
        });
    }
    for (at, why) in inner {
        let row = offsets.partition_point(|start| *start as usize <= at) - 1;
        if given.is_valid(row) {
            faults.entry(row).or_insert(why);
        }
    }
    nested::assemble(to, columns, offsets, given.nulls().cloned()).map(Some)
}

fn is_binary(of: &DataType) -> bool {
    matches!(of, DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_))
}

/// Returns plain values as SQL shows them, and nested ones as JSON.
fn texts_of(values: &ArrayRef) -> Result<StringArray, ArrowError> {
    if !values.data_type().is_nested() {
        let options = CastOptions { safe: false, ..Default::default() };
        return Ok(cast_with_options(values, &DataType::Utf8, &options)?.as_string::<i32>().clone());
    }
    let field = Arc::new(Field::new("", values.data_type().clone(), true));
    let options = EncoderOptions::default().with_explicit_nulls(true);
    let mut encoder = make_encoder(&field, values.as_ref(), &options)?;
    let json = |row: usize| {
        values.is_valid(row).then(|| {
            let mut json = Vec::new();
            encoder.encode(row, &mut json);
            String::from_utf8_lossy(&json).into_owned()
        })
    };
    Ok((0..values.len()).map(json).collect())
}

/// Returns a row as JSON, as far as it can be written.
fn row_text(batch: &RecordBatch, row: usize) -> String {
    let mut writer = LineDelimitedWriter::new(Vec::new());
    let _ = writer.write(&batch.slice(row, 1));
    kept_text(&writer.into_inner())
}
