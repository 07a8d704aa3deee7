//! Writes rows as the Arrow streams that logs and runs are made of.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, TimestampMicrosecondArray, UInt64Array, new_null_array};
use arrow::compute::kernels::cmp::gt;
use arrow::compute::{cast, concat_batches, filter_record_batch, max};
use arrow::datatypes::{DataType, Field, FieldRef, Fields, Int64Type, Schema, SchemaRef, TimeUnit};
use arrow::error::ArrowError;
use arrow::ipc::MetadataVersion;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::wall_clock;
use shoal_exec::operators::{plain_batches, plain_schema};
use shoal_ports::{Envelope, Intake, Record, Records, Rows};
use shoal_sql::APPEND_COLUMN;
use shoal_stream::FeedState;
use shoal_tables::intake::{Horizon, IntakeRows, IntakeTarget, UnknownFields};
use shoal_types::{Error, FieldUsage, Format, Live, LiveDefinition, Result, Segment};

use super::column_history::altered_columns;
use super::facts::{LiveFacts, logged_columns};
use super::{HIDDEN_COLUMNS, WATERMARK_COLUMN};
use crate::relations::columns::stored_fields;

/// The type of `_at` and `_watermark`.
pub(super) const TIME: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// Small batches are gathered until they have this many bytes, or [`BATCH_ROWS`] rows.
const GATHERED_BYTES: usize = 1 << 20;

/// Buffers are aligned for the widest values. Arrow's default would make a few rows too long for a register.
const ALIGNMENT: usize = 16;

/// Writes batches as one stream.
pub(crate) struct RowsWriter {
    schema: SchemaRef,
    writer: StreamWriter<Vec<u8>>,
    gathered: Vec<RecordBatch>,
    gathered_rows: usize,
    gathered_bytes: usize,
    count: u64,
}

impl RowsWriter {
    pub(crate) fn new(schema: &Schema) -> Result<Self> {
        let schema = plain_schema(&Arc::new(Schema::new(stored_fields(schema.fields()))), true);
        let options = IpcWriteOptions::try_new(ALIGNMENT, false, MetadataVersion::V5).map_err(failed)?;
        let writer = StreamWriter::try_new_with_options(Vec::new(), &schema, options).map_err(failed)?;
        Ok(Self { schema, writer, gathered: Vec::new(), gathered_rows: 0, gathered_bytes: 0, count: 0 })
    }

    /// The columns of the batch meet those of the stream by position.
    pub(crate) fn push(&mut self, batch: RecordBatch) -> Result<()> {
        for batch in plain_batches(batch, &self.schema).map_err(failed)? {
            for column in batch.columns() {
                self.gathered_bytes += column.to_data().get_slice_memory_size().map_err(failed)?;
            }
            self.gathered_rows += batch.num_rows();
            self.gathered.push(batch);
            if self.gathered_rows >= BATCH_ROWS || self.gathered_bytes >= GATHERED_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }

    pub(crate) fn bytes(&self) -> usize {
        self.writer.get_ref().len() + self.gathered_bytes
    }

    pub(crate) fn finish(mut self) -> Result<Rows> {
        self.flush()?;
        Ok(Rows { count: self.count, bytes: self.writer.into_inner().map_err(failed)?.into() })
    }

    fn flush(&mut self) -> Result<()> {
        let batch = concat_batches(&self.schema, &std::mem::take(&mut self.gathered)).map_err(failed)?;
        (self.gathered_rows, self.gathered_bytes) = (0, 0);
        self.count += batch.num_rows() as u64;
        if batch.num_rows() > 0 { self.writer.write(&batch).map_err(failed) } else { Ok(()) }
    }
}

/// Turns records that a client has sent into rows of a source.
pub(crate) fn intake(name: &str, source: &LiveDefinition, records: &Records) -> Result<Intake> {
    let target = intake_target(name, source, LiveFacts::of(source)?)?;
    encode_intake(source, &target, target.take_in(records)?, FieldUsage::default())
}

/// The same for a connector's file, whose partition folders may have values.
pub(crate) fn intake_file(name: &str, source: &Live, path: &str, records: &Records) -> Result<Intake> {
    take_in(name, source, |target| IntakeTarget { path: path.into(), ..target.clone() }.take_in(records))
}

/// The same for the messages of a broker.
pub(crate) fn intake_whole(
    name: &str,
    source: &Live,
    format: Format,
    messages: &[(Record, Envelope)],
) -> Result<Intake> {
    take_in(name, source, |target| target.take_messages(format, messages))
}

/// Takes in the records of a connector. It may call `read` twice, and uses the last result.
pub(crate) fn take_in(
    name: &str,
    source: &Live,
    mut read: impl FnMut(&IntakeTarget<'_>) -> Result<IntakeRows>,
) -> Result<Intake> {
    let facts = LiveFacts::of(&source.definition)?;
    let counts_unknown = !facts.ignores_unknown && !facts.has_chosen_unknown;
    let target = intake_target(name, &source.definition, facts)?;
    let (rows, fields) = match counts_unknown {
        true => target.count_fields(&FeedState::of(source).fields(source), read)?,
        false => (read(&target)?, FieldUsage::default()),
    };
    encode_intake(&source.definition, &target, rows, fields)
}

pub(crate) fn decompress(name: &str, source: &LiveDefinition, file: &bytes::Bytes) -> Result<bytes::Bytes> {
    intake_target(name, source, LiveFacts::default())?.unpacked(file)
}

fn intake_target(name: &str, source: &LiveDefinition, facts: LiveFacts) -> Result<IntakeTarget<'static>> {
    let horizon = source.watermark.as_ref().zip(facts.max_ahead_us).map(|(rule, ahead_us)| Horizon {
        column: rule.column.clone(),
        time_us: wall_clock::now_us().saturating_add(ahead_us),
    });
    Ok(IntakeTarget {
        path: String::new(),
        name: name.to_owned(),
        schema: plain_schema(&logged_columns(source)?, true),
        key: source.primary_key().unwrap_or_default().iter().map(|place| place + 1).collect(),
        unknown_fields: if facts.ignores_unknown { UnknownFields::Ignore } else { UnknownFields::Refuse },
        horizon,
        rules: facts.records,
    })
}

fn encode_intake(
    source: &LiveDefinition,
    target: &IntakeTarget<'_>,
    IntakeRows { batches, rejected }: IntakeRows,
    fields: FieldUsage,
) -> Result<Intake> {
    let (mut writer, mut latest_us) = (RowsWriter::new(&target.schema)?, None);
    for batch in batches {
        if let Some(times) = source.watermark.as_ref().and_then(|rule| batch.column_by_name(&rule.column)) {
            latest_us = latest_us.max(latest(times).map_err(failed)?);
        }
        writer.push(batch)?;
    }
    Ok(Intake { rows: writer.finish()?, latest_us, rejected, fields })
}

/// The greatest of some timestamps, rounded down to µs.
fn latest(times: &ArrayRef) -> Result<Option<i64>, ArrowError> {
    let greatest = max(cast(times, &DataType::Int64)?.as_primitive::<Int64Type>());
    Ok(greatest.map(|ticks| match times.data_type() {
        DataType::Timestamp(TimeUnit::Second, _) => ticks.saturating_mul(1_000_000),
        DataType::Timestamp(TimeUnit::Millisecond, _) => ticks.saturating_mul(1_000),
        DataType::Timestamp(TimeUnit::Nanosecond, _) => ticks.div_euclid(1_000),
        _ => ticks,
    }))
}

/// Returns the rows of a segment's appends after `after`, with the hidden columns written out.
pub(crate) fn stamp(segment: &Segment, content: &[u8], after: u64) -> Result<Rows> {
    let batches = StreamReader::try_new(content, None).map_err(failed)?;
    let mut fields = batches.schema().fields().to_vec();
    // A view may have stored the watermark of each row, as its last column.
    let has_watermarks = fields.last().is_some_and(|field| field.name() == WATERMARK_COLUMN);
    if !segment.is_joined {
        fields.truncate(fields.len() - usize::from(has_watermarks));
        let hidden = HIDDEN_COLUMNS.into_iter().zip([TIME, DataType::UInt64, TIME]);
        fields.extend(hidden.map(|(name, of)| Arc::new(Field::new(name, of, true))));
    }
    let schema = Arc::new(Schema::new(fields));
    let stamped = |batch: RecordBatch| {
        let (rows, mut columns) = (batch.num_rows(), batch.columns().to_vec());
        if !segment.is_joined {
            let time = |us| Arc::new(TimestampMicrosecondArray::from(vec![us; rows])) as ArrayRef;
            let append = Arc::new(UInt64Array::from_value(segment.end.append, rows)) as ArrayRef;
            let stored = if has_watermarks { columns.pop() } else { None };
            let watermarks = stored.unwrap_or_else(|| time(segment.before.watermark_us));
            columns.extend([time(Some(segment.end.at_us)), append, watermarks]);
        }
        let is_new = gt(&columns[schema.index_of(APPEND_COLUMN)?], &UInt64Array::new_scalar(after))?;
        filter_record_batch(&RecordBatch::try_new(Arc::clone(&schema), columns)?, &is_new)
    };
    let mut writer = RowsWriter::new(&schema)?;
    for batch in batches {
        writer.push(batch.and_then(stamped).map_err(failed)?)?;
    }
    writer.finish()
}

/// Joins streams that have the same columns, but for those that their source has got between them.
pub(crate) fn concat(streams: &[Rows]) -> Result<Rows> {
    let readers = streams.iter().map(|stream| StreamReader::try_new(&stream.bytes[..], None));
    let readers = readers.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    let widest = readers.iter().rev().map(StreamReader::schema).max_by_key(|schema| schema.fields().len());
    write_as(widest.ok_or_else(|| Error::bug("no streams to join"))?.as_ref(), readers.into_iter().flatten())
}

/// Gives stamped rows the columns of a definition, which are others if their source was altered.
pub(crate) fn with_columns(of: &LiveDefinition, rows: Rows) -> Result<Rows> {
    let reader = StreamReader::try_new(&rows.bytes[..], None).map_err(failed)?;
    let (given, wanted, altered) = (reader.schema(), logged_columns(of)?, altered_columns(of)?);
    let (own, hidden) = given.fields().split_at(given.fields().len().saturating_sub(HIDDEN_COLUMNS.len()));
    if altered.is_none() && own.iter().map(|it| it.name()).eq(wanted.fields().iter().map(|it| it.name())) {
        return Ok(rows.clone());
    }
    // A sink passes on the wider values that its source has now.
    let as_given = |field: &FieldRef| own.iter().find(|own| altered.is_none() && own.name() == field.name());
    let fields = wanted.fields().iter().map(|field| as_given(field).unwrap_or(field)).chain(hidden);
    let present = |batch: RecordBatch| altered.as_ref().map_or(Ok(batch.clone()), |altered| altered.apply(&batch));
    write_as(&Schema::new(fields.cloned().collect::<Fields>()), reader.map(|batch| present(batch?)))
}

fn write_as(schema: &Schema, batches: impl Iterator<Item = Result<RecordBatch, ArrowError>>) -> Result<Rows> {
    let mut writer = RowsWriter::new(schema)?;
    for batch in batches {
        let mut batch = batch.map_err(failed)?;
        if !batch.schema_ref().fields().iter().map(|it| it.name()).eq(schema.fields().iter().map(|it| it.name())) {
            let columns = schema.fields().iter().map(|field| match batch.column_by_name(field.name()) {
                Some(column) => (field.name(), Arc::clone(column)),
                None => (field.name(), new_null_array(field.data_type(), batch.num_rows())),
            });
            batch = RecordBatch::try_from_iter(columns).map_err(failed)?;
        }
        writer.push(batch)?;
    }
    writer.finish()
}

pub(crate) fn failed(error: ArrowError) -> Error {
    Error::bug(format!("the rows of a log or a run: {error}"))
}
