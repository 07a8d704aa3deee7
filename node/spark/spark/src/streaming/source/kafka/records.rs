//! Kafka's records in the columns that Spark gives them.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BinaryArray, Int32Array, Int64Array, ListArray, RecordBatch, StringArray, StructArray,
    TimestampMicrosecondArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::Field;
use arrow::error::ArrowError;
use bytes::Bytes;
use shoal_ports::{Envelope, Record};
use shoal_spark_plan::{SparkType, StructField};
use shoal_types::{Error, Result};

use crate::answer::LocalTable;

pub(super) struct KafkaRecord {
    /// As the reader names it.
    pub partition: Arc<str>,
    pub record: Record,
    pub envelope: Envelope,
}

impl KafkaRecord {
    pub(super) fn bytes(&self) -> usize {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.envelope.headers.iter().map(|(name, value)| name.len() + length(value)).sum();
        size_of::<Self>() + self.record.payload.len() + length(&self.envelope.key) + headers
    }
}

pub(super) fn schema(has_headers: bool) -> Vec<StructField> {
    use SparkType::{Binary, Integer, Long, String, Struct, Timestamp};
    let header = Struct(vec![StructField::new("key", String), StructField::new("value", Binary)]);
    let names = ["key", "value", "topic", "partition", "offset", "timestamp", "timestampType", "headers"];
    let types = [Binary, Binary, String, Integer, Long, Timestamp, Integer].into_iter();
    let types = types.chain(has_headers.then(|| SparkType::array(header)));
    names.into_iter().zip(types).map(|(name, data_type)| StructField::new(name, data_type)).collect()
}

/// Returns the records as an Arrow stream.
pub(super) fn encode(records: &[KafkaRecord], has_headers: bool) -> Result<Bytes> {
    let broken = |error: ArrowError| Error::bug(format!("encoding records of Kafka: {error}"));
    let envelopes = || records.iter().map(|it| &it.envelope);
    let values = records.iter().map(|it| (!it.envelope.is_tombstone).then_some(&it.record.payload));
    let mut columns: Vec<ArrayRef> = vec![
        Arc::new(BinaryArray::from_iter(envelopes().map(|it| it.key.as_ref()))),
        Arc::new(BinaryArray::from_iter(values)),
        Arc::new(StringArray::from_iter(envelopes().map(|it| it.topic.as_deref()))),
        Arc::new(Int32Array::from_iter(envelopes().map(|it| it.partition))),
        Arc::new(Int64Array::from_iter_values(records.iter().map(|it| it.record.offset as i64))),
        Arc::new(TimestampMicrosecondArray::from_iter(envelopes().map(|it| it.time_us)).with_timezone("UTC")),
        // The reader does not tell whether the producer or the broker has set the time.
        Arc::new(Int32Array::new_null(records.len())),
    ];
    columns.extend(has_headers.then(|| headers(records)).transpose().map_err(broken)?);
    let fields = schema(has_headers);
    let columns = fields.iter().zip(columns).map(|(field, column)| (&field.name, column, true));
    let batches = vec![RecordBatch::try_from_iter_with_nullable(columns).map_err(broken)?];
    LocalTable { fields, batches }.encode_whole()
}

fn headers(records: &[KafkaRecord]) -> Result<ArrayRef, ArrowError> {
    let all: Vec<_> = records.iter().flat_map(|it| &it.envelope.headers).collect();
    let names: ArrayRef = Arc::new(StringArray::from_iter_values(all.iter().map(|(name, _)| name)));
    let values: ArrayRef = Arc::new(BinaryArray::from_iter(all.iter().map(|(_, value)| value.as_ref())));
    let entries = StructArray::try_from(vec![("key", names), ("value", values)])?;
    let element = Arc::new(Field::new("element", entries.data_type().clone(), true));
    let counts = || records.iter().map(|it| it.envelope.headers.len());
    let has_any = counts().map(|count| count > 0).collect();
    Ok(Arc::new(ListArray::try_new(element, OffsetBuffer::from_lengths(counts()), Arc::new(entries), Some(has_any))?))
}
