//! Produces rows as JSON, with one batch of a partition under way at a time.
//!
//! It outlasts a failure: it connects anew, and goes on with what is not confirmed.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, join_all};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use shoal_ports::{Direction, RowWriter};
use shoal_remote::Dialer;
use shoal_types::{Error, Result};

use super::Kafka;
use super::cluster::{Cluster, Topic};
use super::connection::Connection;
use super::outbox::Outbox;
use super::producer::{Producer, ends_producer};
use crate::brokers::ANSWER_TIME_MAX;

/// Every replica that is in sync must have a batch.
const ACKS_ALL: i16 = -1;

/// A request takes no further batch once it is so long.
const REQUEST_BYTES: usize = 1 << 20;

pub(super) struct KafkaWriter {
    sink: Kafka,
    dialer: Dialer,
    cluster: Cluster,
    producer: Producer,
    /// By the partition's number.
    outboxes: BTreeMap<usize, Outbox>,
    /// Whether the outboxes hold the rest of a delivery that has failed.
    is_interrupted: bool,
    /// Whether what was confirmed is gone with its topic.
    has_lost_topic: bool,
}

/// A batch that a leader has refused: the error code, and what the user is told.
type Refusal = (i16, Error);

impl KafkaWriter {
    pub(super) async fn open(sink: Kafka, dialer: Dialer) -> Result<Self> {
        let mut cluster = Cluster::connect(&dialer, &sink.brokers, &sink.topics, Direction::Out).await?;
        let producer =
            Producer::register(&mut cluster, sink.is_transactional.then(|| format!("shoal-{}", sink.id))).await?;
        let outboxes = BTreeMap::new();
        Ok(Self { sink, dialer, cluster, producer, outboxes, is_interrupted: false, has_lost_topic: false })
    }

    async fn produce(&mut self, stream: Bytes) -> Result<()> {
        if self.is_interrupted {
            self.reconnect().await?;
        } else {
            self.cluster.refresh().await?;
            let leaders = &self.cluster.topics[0].leaders;
            let led: Vec<usize> = (0..leaders.len()).filter(|number| leaders[*number].url.is_ok()).collect();
            for row in self.sink.layout.decode(&stream)? {
                let number = match &row.key {
                    Some(key) => (murmur2(key) & 0x7fff_ffff) as usize % leaders.len(),
                    None => (row.append as usize).checked_rem(led.len()).map_or(0, |at| led[at]),
                };
                self.outboxes.entry(number).or_default().rows.push_back(row);
            }
            self.is_interrupted = true;
        }
        // A transaction cannot end in a partition without a leader.
        let leaders = &self.cluster.topics[0].leaders;
        let waiting = self.outboxes.iter().filter(|(number, it)| !it.rows.is_empty() && leaders[**number].url.is_ok());
        let waiting = waiting.map(|(number, _)| *number as i32).collect();
        self.producer.begin(&mut self.cluster, waiting).await?;
        let sent = self.send_to_leaders().await;
        // Also after a failure: a transaction that stayed open would hold up consumers, and then be aborted.
        sent.and(self.producer.commit(&mut self.cluster).await)?;
        self.is_interrupted = false;
        Ok(())
    }

    async fn reconnect(&mut self) -> Result<()> {
        let cluster = Cluster::connect(&self.dialer, &self.sink.brokers, &self.sink.topics, Direction::Out).await?;
        let (before, now) = (&self.cluster.topics[0], &cluster.topics[0]);
        if now.id != before.id || now.leaders.len() < before.leaders.len() {
            self.has_lost_topic = true;
            return Err(cluster
                .bootstrap
                .broker
                .error(format_args!("has created the topic '{}' anew", now.name.0), ""));
        }
        self.cluster = cluster;
        if self.producer.is_expired && self.producer.transactional_id.is_none() {
            self.producer = Producer::register(&mut self.cluster, None).await?;
            self.outboxes.values_mut().for_each(|outbox| outbox.sequence = 0);
        }
        self.producer.commit(&mut self.cluster).await
    }

    /// A leader or a partition that fails stops no other.
    async fn send_to_leaders(&mut self) -> Result<()> {
        let topic = self.cluster.topics[0].clone();
        let mut by_leader = BTreeMap::<&str, VecDeque<(usize, &mut Outbox)>>::new();
        let mut outcome = Ok(());
        for (number, outbox) in self.outboxes.iter_mut().filter(|(_, it)| !it.rows.is_empty()) {
            match &topic.leaders[*number].url {
                Ok(leader) => by_leader.entry(leader).or_default().push_back((*number, outbox)),
                Err(error) => outcome = outcome.and(Err(error.clone())),
            }
        }
        let mut sends = Vec::new();
        for (leader, outboxes) in by_leader {
            let (connection, sink, producer, topic) = (self.cluster.take(leader), &self.sink, &self.producer, &topic);
            sends.push(async move { send_all(connection.await?, sink, producer, topic, outboxes).await });
        }
        for sent in join_all(sends).await {
            outcome = outcome.and(sent.and_then(|(connection, refusals)| {
                self.cluster.keep(connection);
                self.producer.is_expired |= refusals.iter().any(|(code, _)| ends_producer(*code));
                refusals.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
            }));
        }
        outcome
    }
}

impl RowWriter for KafkaWriter {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        self.produce(rows).boxed()
    }

    fn unconfirmed_rows(&self) -> Option<usize> {
        let is_fenced = self.producer.is_expired && self.producer.transactional_id.is_some();
        let can_go_on = self.is_interrupted && !is_fenced && !self.has_lost_topic;
        can_go_on.then(|| self.outboxes.values().map(|outbox| outbox.rows.len()).sum())
    }

    fn fences(&self) -> bool {
        self.producer.transactional_id.is_some()
    }
}

/// Empties each outbox, up to its first batch that is refused.
async fn send_all(
    mut connection: Connection,
    sink: &Kafka,
    producer: &Producer,
    topic: &Topic,
    mut waiting: VecDeque<(usize, &mut Outbox)>,
) -> Result<(Connection, Vec<Refusal>)> {
    use ResponseError as E;
    let mut refusals = Vec::new();
    while !waiting.is_empty() {
        let (mut sent, mut data, mut bytes) = (Vec::new(), Vec::new(), 0);
        while bytes < REQUEST_BYTES
            && let Some((number, outbox)) = waiting.pop_front()
        {
            let batch = outbox.encode_batch(sink, producer)?;
            bytes += batch.len();
            data.push(PartitionProduceData::default().with_index(number as i32).with_records(Some(batch)));
            sent.push((number, outbox));
        }
        let request = ProduceRequest::default()
            .with_transactional_id(producer.transactional_id.clone())
            .with_acks(ACKS_ALL)
            .with_timeout_ms(ANSWER_TIME_MAX.as_millis() as i32 / 2)
            .with_topic_data(vec![TopicProduceData::default().with_name(topic.name.clone()).with_partition_data(data)]);
        let answer = connection.ask(&request, 3..=8).await?;
        for (number, outbox) in sent {
            let mut outcomes = answer.responses.iter().flat_map(|topic| &topic.partition_responses);
            let outcome = outcomes.find(|it| it.index == number as i32);
            let outcome = outcome.ok_or_else(|| connection.broker.error("does not confirm every batch", ""))?;
            match E::try_from_code(outcome.error_code) {
                None | Some(E::DuplicateSequenceNumber) => outbox.confirm_batch(),
                Some(E::MessageTooLarge | E::RecordListTooLarge) if outbox.split_batch() => {}
                Some(error) => {
                    let of_record =
                        outcome.record_errors.first().and_then(|it| it.batch_index_error_message.as_deref());
                    let about = format!("{}, at {}", topic.about(number), outbox.rows[0].about());
                    let words = of_record.or(outcome.error_message.as_deref());
                    refusals.push((outcome.error_code, connection.explain(error, words, &about)));
                    continue;
                }
            }
            if !outbox.rows.is_empty() {
                waiting.push_back((number, outbox));
            }
        }
    }
    Ok((connection, refusals))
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
