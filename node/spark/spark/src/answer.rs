//! Rows on their way to a client: in the Arrow layouts that clients read, as IPC streams of a few MiB.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array, RecordBatch, RecordBatchOptions};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use shoal_spark_plan::{SparkType, StructField};
use shoal_types::{Error, Result};

use crate::messages::execute::ArrowBatch;

/// Small batches are joined and large ones cut, to streams of one to two times this size.
const STREAM_BYTES: usize = 2 << 20;

/// Some rows in memory. Column `i` of a batch is field `i`.
#[derive(Default)]
pub(crate) struct LocalTable {
    pub fields: Vec<StructField>,
    pub batches: Vec<RecordBatch>,
}

impl LocalTable {
    /// Returns the rows as at least one stream.
    pub(crate) fn encode(&self) -> Result<Vec<ArrowBatch>> {
        let (mut encoder, mut streams) = (ArrowStreamEncoder::new(&self.fields), Vec::new());
        for batch in &self.batches {
            streams.extend(encoder.push(batch)?);
        }
        streams.extend(encoder.finish()?);
        Ok(streams)
    }

    /// Returns the rows as one stream of a local relation, whose fields say where NULL can be.
    pub(crate) fn encode_whole(&self) -> Result<Bytes> {
        let schema = self.batches.first().map_or_else(|| Arc::new(Schema::empty()), RecordBatch::schema);
        let mut writer = StreamWriter::try_new(Vec::new(), &schema).map_err(unsendable)?;
        self.batches.iter().try_for_each(|batch| writer.write(batch)).map_err(unsendable)?;
        Ok(writer.into_inner().map_err(unsendable)?.into())
    }
}

pub(crate) struct ArrowStreamEncoder {
    schema: SchemaRef,
    waiting: Vec<RecordBatch>,
    waiting_bytes: usize,
    encoded_rows: i64,
}

impl ArrowStreamEncoder {
    pub(crate) fn new(fields: &[StructField]) -> Self {
        let field = |field: &StructField| Field::new(&field.name, client_type(&field.data_type), true);
        let schema = Arc::new(Schema::new(fields.iter().map(field).collect::<Fields>()));
        Self { schema, waiting: Vec::new(), waiting_bytes: 0, encoded_rows: 0 }
    }

    /// Takes rows, and returns the streams that are full.
    pub(crate) fn push(&mut self, batch: &RecordBatch) -> Result<Vec<ArrowBatch>> {
        let (batch, mut full) = (self.cast(batch).map_err(unsendable)?, Vec::new());
        let size = |column: &dyn Array| column.to_data().get_slice_memory_size().unwrap_or_default();
        let bytes: usize = batch.columns().iter().map(|column| size(column)).sum();
        let pieces = bytes.div_ceil(STREAM_BYTES).max(1);
        let piece_rows = batch.num_rows().div_ceil(pieces).max(1);
        for start in (0..batch.num_rows()).step_by(piece_rows) {
            self.waiting.push(batch.slice(start, piece_rows.min(batch.num_rows() - start)));
            // Each batch has a header, also one without columns.
            self.waiting_bytes += bytes / pieces + 256 + 64 * batch.num_columns();
            if self.waiting_bytes >= STREAM_BYTES {
                full.push(self.encode().map_err(unsendable)?);
            }
        }
        Ok(full)
    }

    /// Returns the rest. Clients want a batch even if there are no rows.
    pub(crate) fn finish(mut self) -> Result<Option<ArrowBatch>> {
        if self.waiting.is_empty() {
            if self.encoded_rows > 0 {
                return Ok(None);
            }
            self.waiting.push(RecordBatch::new_empty(self.schema.clone()));
        }
        self.encode().map(Some).map_err(unsendable)
    }

    fn cast(&self, batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let options = CastOptions { safe: false, ..CastOptions::default() };
        let columns = self.schema.fields().iter().zip(batch.columns());
        let columns = columns.map(|(field, column)| cast_with_options(column, field.data_type(), &options));
        let rows = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(self.schema.clone(), columns.collect::<Result<_, _>>()?, &rows)
    }

    fn encode(&mut self) -> Result<ArrowBatch, ArrowError> {
        let mut writer = StreamWriter::try_new(Vec::with_capacity(self.waiting_bytes), &self.schema)?;
        let start = self.encoded_rows;
        // Python's client holds the count of rows against each batch of the stream.
        let batch = arrow::compute::concat_batches(&self.schema, &std::mem::take(&mut self.waiting))?;
        writer.write(&batch)?;
        self.encoded_rows += batch.num_rows() as i64;
        self.waiting_bytes = 0;
        let data = writer.into_inner()?.into();
        Ok(ArrowBatch { row_count: self.encoded_rows - start, data, start_offset: Some(start) })
    }
}

/// Clients read no string views. They take nullability from Spark's schema, not from Arrow's.
fn client_type(data_type: &SparkType) -> DataType {
    match data_type {
        SparkType::String => DataType::Utf8,
        SparkType::Array { element, .. } => DataType::List(Arc::new(Field::new("element", client_type(element), true))),
        SparkType::Map { key, value, .. } => {
            let entry = vec![Field::new("key", client_type(key), false), Field::new("value", client_type(value), true)];
            DataType::Map(Arc::new(Field::new("entries", DataType::Struct(entry.into()), false)), false)
        }
        SparkType::Struct(fields) => {
            let field = |(name, field): (String, &StructField)| Field::new(name, client_type(&field.data_type), true);
            DataType::Struct(distinct_names(fields).into_iter().zip(fields).map(field).collect())
        }
        simple => simple.to_arrow(),
    }
}

/// Clients look for the twin fields of a struct under `a_0`, `a_1`, ….
fn distinct_names(fields: &[StructField]) -> Vec<String> {
    let mut places = BTreeMap::<&str, Vec<usize>>::new();
    for (at, field) in fields.iter().enumerate() {
        places.entry(&field.name).or_default().push(at);
    }
    let name = |(at, field): (usize, &StructField)| match &places[field.name.as_str()][..] {
        [_] => field.name.clone(),
        twins => format!("{}_{}", field.name, twins.partition_point(|twin| *twin < at)),
    };
    fields.iter().enumerate().map(name).collect()
}

fn unsendable(error: ArrowError) -> Error {
    Error::bug(format!("rows cannot be sent to Spark's client: {error}"))
}
