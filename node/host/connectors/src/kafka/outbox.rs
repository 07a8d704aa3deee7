//! The rows for one partition that its leader has not confirmed, and their next batch.

use std::collections::VecDeque;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, Record, RecordBatchEncoder, RecordEncodeOptions,
    TimestampType,
};
use shoal_types::{Error, Result};

use super::Kafka;
use super::producer::Producer;
use crate::rows::{self, Row};

const ID_HEADER: &str = "shoal-id";

/// The longest batch before compression. Brokers take 1 MiB by default.
const BATCH_BYTES_MAX: usize = 900 << 10;

/// The next batch has the same rows and sequence until it is confirmed or split, so a broker knows a repeated one.
pub(super) struct Outbox {
    pub(super) rows: VecDeque<Row>,
    /// That of the first row.
    pub(super) sequence: i32,
    batch_bytes_max: usize,
}

impl Default for Outbox {
    fn default() -> Self {
        Self { rows: VecDeque::new(), sequence: 0, batch_bytes_max: BATCH_BYTES_MAX }
    }
}

impl Outbox {
    pub(super) fn encode_batch(&mut self, sink: &Kafka, producer: &Producer) -> Result<Bytes> {
        let timestamp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        let first = if producer.id == NO_PRODUCER_ID { NO_SEQUENCE } else { self.sequence };
        let records: Vec<Record> = (0..)
            .zip(self.batch())
            .map(|(at, row): (i32, _)| Record {
                transactional: producer.transactional_id.is_some(),
                control: false,
                delete_horizon: false,
                partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                timestamp_type: TimestampType::Creation,
                offset: at.into(),
                // The encoder keeps records in one batch only if their sequences rise with their offsets.
                sequence: first.wrapping_add(at),
                timestamp,
                key: row.key.clone(),
                value: (!row.is_deleted).then(|| row.json.clone()),
                headers: [(StrBytes::from(ID_HEADER), Some(Bytes::from(row.id(&sink.id))))].into(),
            })
            .collect();
        let mut batch = BytesMut::new();
        let options = RecordEncodeOptions { version: 2, compression: sink.compression };
        RecordBatchEncoder::encode(&mut batch, &records, &options)
            .map_err(|error| Error::bug(format!("encoding records for Kafka: {error}")))?;
        Ok(batch.freeze())
    }

    pub(super) fn confirm_batch(&mut self) {
        let count = self.batch().len();
        self.rows.drain(..count);
        self.sequence = self.sequence.wrapping_add(count as i32) & i32::MAX;
        if self.rows.is_empty() {
            self.rows.shrink_to_fit();
        }
    }

    /// Halves this batch and all later ones. Returns `false` for a single row.
    pub(super) fn split_batch(&mut self) -> bool {
        let batch = self.batch();
        let has_several = batch.len() > 1;
        if has_several {
            self.batch_bytes_max = batch.iter().map(Row::bytes).sum::<usize>() / 2;
        }
        has_several
    }

    fn batch(&mut self) -> &[Row] {
        rows::cut(self.rows.make_contiguous(), self.batch_bytes_max).next().unwrap_or_default()
    }
}
