//! Produces rows as JSON, each with its id in a header.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use futures::future::{BoxFuture, FutureExt, try_join_all};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    Compression, NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, Record, RecordBatchEncoder,
    RecordEncodeOptions, TimestampType,
};
use shoal_ports::RowWriter;
use shoal_types::{Error, Result};

use super::cluster::Cluster;
use super::connection::Connection;
use crate::brokers::ANSWER_TIME_MAX;
use crate::rows::{self, Row};

const ID_HEADER: &str = "shoal-id";

/// The longest batch before compression. Brokers take 1 MiB by default.
const BATCH_BYTES_MAX: usize = 900 << 10;

/// Every replica that is in sync must have a batch.
const ACKS_ALL: i16 = -1;

pub(super) struct KafkaWriter {
    pub(super) cluster: Cluster,
    pub(super) id: String,
    pub(super) key: Option<String>,
    pub(super) compression: Compression,
}

impl KafkaWriter {
    async fn produce(&mut self, stream: Bytes) -> Result<()> {
        self.cluster.refresh().await?;
        let mut by_partition = BTreeMap::<usize, Vec<Row>>::new();
        for row in rows::decode(&stream, self.key.as_deref())? {
            let hash = row.key.as_ref().map_or(row.append as usize, |key| (murmur2(key) & 0x7fff_ffff) as usize);
            by_partition.entry(hash % self.cluster.leaders.len()).or_default().push(row);
        }
        let mut by_leader = BTreeMap::<String, Vec<(usize, Bytes)>>::new();
        for (number, rows) in &by_partition {
            let batches = by_leader.entry(self.cluster.leaders[*number].clone()).or_default();
            for rows in rows::cut(rows, BATCH_BYTES_MAX) {
                batches.push((*number, self.encode(rows)?));
            }
        }
        let mut sends = Vec::new();
        for (leader, batches) in by_leader {
            let (connection, topic) = (self.cluster.take(&leader), self.cluster.topic.clone());
            sends.push(async move { send_all(connection.await?, topic, batches).await });
        }
        for connection in try_join_all(sends).await? {
            self.cluster.keep(connection);
        }
        Ok(())
    }

    fn encode(&self, rows: &[Row]) -> Result<Bytes> {
        let timestamp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        let records: Vec<Record> = (0..)
            .zip(rows)
            .map(|(at, row): (i32, _)| Record {
                transactional: false,
                control: false,
                delete_horizon: false,
                partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
                producer_id: NO_PRODUCER_ID,
                producer_epoch: NO_PRODUCER_EPOCH,
                timestamp_type: TimestampType::Creation,
                offset: at.into(),
                // The encoder keeps records in one batch only if their sequences rise with their offsets.
                sequence: NO_SEQUENCE + at,
                timestamp,
                key: row.key.clone(),
                value: Some(row.json.clone()),
                headers: [(StrBytes::from(ID_HEADER), Some(Bytes::from(row.id(&self.id))))].into(),
            })
            .collect();
        let mut batch = BytesMut::new();
        let options = RecordEncodeOptions { version: 2, compression: self.compression };
        RecordBatchEncoder::encode(&mut batch, &records, &options)
            .map_err(|error| Error::bug(format!("encoding records for Kafka: {error}")))?;
        Ok(batch.freeze())
    }
}

impl RowWriter for KafkaWriter {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        self.produce(rows).boxed()
    }
}

/// Sends the batches of each partition in their order. A request holds one of each at most.
async fn send_all(
    mut connection: Connection,
    topic: TopicName,
    mut batches: Vec<(usize, Bytes)>,
) -> Result<Connection> {
    while !batches.is_empty() {
        let mut last = None;
        let (now, later): (Vec<_>, Vec<_>) =
            batches.into_iter().partition(|(number, _)| last.replace(*number) != Some(*number));
        batches = later;
        let data: Vec<_> = (now.into_iter())
            .map(|(number, batch)| PartitionProduceData::default().with_index(number as i32).with_records(Some(batch)))
            .collect();
        let sent = data.len();
        let request = ProduceRequest::default()
            .with_transactional_id(None)
            .with_acks(ACKS_ALL)
            .with_timeout_ms(ANSWER_TIME_MAX.as_millis() as i32 / 2)
            .with_topic_data(vec![TopicProduceData::default().with_name(topic.clone()).with_partition_data(data)]);
        let answer = connection.ask(&request, 3..=7).await?;
        let outcomes = answer.responses.first().map_or(&[][..], |topic| topic.partition_responses.as_slice());
        for outcome in outcomes {
            connection.check(outcome.error_code, &format!("partition {} of the topic '{}'", outcome.index, topic.0))?;
        }
        if outcomes.len() != sent {
            return Err(connection.broker.error("does not confirm every batch", ""));
        }
    }
    Ok(connection)
}

/// The hash by which Java's clients choose the partition of a key.
pub(super) fn murmur2(key: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let (words, tail) = key.as_chunks::<4>();
    let mut hash = 0x9747_b28c ^ key.len() as u32;
    for word in words {
        let mixed = u32::from_le_bytes(*word).wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ (mixed ^ (mixed >> 24)).wrapping_mul(M);
    }
    if !tail.is_empty() {
        hash = (hash ^ tail.iter().rfold(0, |word, byte| (word << 8) | u32::from(*byte))).wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    hash ^ (hash >> 15)
}
