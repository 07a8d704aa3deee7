//! Fetches from the leaders of a topic, with at most one request under way to each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, FutureExt};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest, TopicName};
use shoal_ports::{FetchedRecords, Offsets, PartitionRecords, RecordReader};
use shoal_types::{Error, Result};
use tokio::task::JoinSet;

use super::batches::{self, AbortedTransaction};
use super::cluster::Cluster;
use super::connection::Connection;
use crate::brokers::{FETCH_BYTES, FETCH_WAIT};

const READ_COMMITTED: i8 = 1;

/// The timestamps that stand for the ends of a partition.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// The least that is asked of one partition.
const PARTITION_BYTES_MIN: usize = 64 << 10;

/// Reading one answer stops when its records take this many bytes. The rest is fetched again.
const PLAIN_BYTES_MAX: usize = 2 * FETCH_BYTES;

/// A partition whose leader is silent for this long may have records, and so does not count as idle.
const SILENCE_MAX: Duration = Duration::from_secs(2);

pub(super) struct KafkaReader {
    cluster: Cluster,
    /// By the partition's number.
    partitions: Vec<Partition>,
    /// A leader that waits for records does not hold up one that has some.
    fetches: JoinSet<Result<FetchAnswer>>,
    /// The leaders that a request is under way to.
    asked: BTreeSet<String>,
    rounds: usize,
}

struct Partition {
    next: u64,
    behind: u64,
    /// Since when a request for it is under way.
    asked_at: Option<Instant>,
}

struct FetchAnswer {
    connection: Connection,
    partitions: Vec<(usize, PartitionRecords)>,
}

impl KafkaReader {
    pub(super) async fn open(cluster: Cluster, from: Offsets, starts_at_latest: bool) -> Result<Self> {
        let (partitions, fetches, asked) = Default::default();
        let mut reader = Self { cluster, partitions, fetches, asked, rounds: 0 };
        // A partition that is added later is read from its start, whatever the option says.
        reader.add_partitions(&from, if from.is_empty() && starts_at_latest { LATEST } else { EARLIEST }).await?;
        Ok(reader)
    }

    async fn add_partitions(&mut self, from: &Offsets, start: i64) -> Result<()> {
        for number in self.partitions.len()..self.cluster.leaders.len() {
            let next = match from.get(&number.to_string()) {
                Some(next) => *next,
                None => {
                    let leader = self.cluster.leaders[number].clone();
                    let mut connection = self.cluster.take(&leader).await?;
                    let offset = offset_at(&mut connection, &self.cluster.topic, number, start).await?;
                    self.cluster.keep(connection);
                    offset
                }
            };
            self.partitions.push(Partition { next, behind: 1, asked_at: None });
        }
        Ok(())
    }

    async fn fetch_some(&mut self) -> Result<FetchedRecords> {
        self.cluster.refresh().await?;
        self.add_partitions(&Offsets::new(), EARLIEST).await?;
        self.ask_idle_leaders();
        let mut fetched: FetchedRecords = (self.partitions.iter().enumerate())
            .map(|(number, partition)| {
                let is_silent = partition.asked_at.is_some_and(|since| since.elapsed() > SILENCE_MAX);
                unchanged(number, partition.next, partition.behind.max(is_silent.into()))
            })
            .collect();
        let mut done = self.fetches.join_next().await;
        while let Some(answer) = done {
            let FetchAnswer { connection, partitions } =
                answer.map_err(|_| Error::bug("a fetch from Kafka panicked"))??;
            self.asked.remove(&connection.broker.url);
            self.cluster.keep(connection);
            for (number, found) in partitions {
                self.partitions[number] = Partition { next: found.next, behind: found.behind, asked_at: None };
                fetched[number] = found;
            }
            done = self.fetches.try_join_next();
        }
        Ok(fetched)
    }

    fn ask_idle_leaders(&mut self) {
        let mut wanted = BTreeMap::<String, Vec<(usize, u64)>>::new();
        for (number, (partition, leader)) in self.partitions.iter_mut().zip(&self.cluster.leaders).enumerate() {
            if partition.asked_at.is_none() && !self.asked.contains(leader) {
                partition.asked_at = Some(Instant::now());
                wanted.entry(leader.clone()).or_default().push((number, partition.next));
            }
        }
        self.rounds = self.rounds.wrapping_add(1);
        for (leader, mut offsets) in wanted {
            // Rotates the partitions, because a broker fills its response in request order.
            let first = self.rounds % offsets.len();
            offsets.rotate_left(first);
            let (connection, topic) = (self.cluster.take(&leader), self.cluster.topic.clone());
            self.fetches.spawn(async move { fetch_from(connection.await?, topic, offsets).await });
            self.asked.insert(leader);
        }
    }
}

impl RecordReader for KafkaReader {
    fn fetch(&mut self) -> BoxFuture<'_, Result<FetchedRecords>> {
        self.fetch_some().boxed()
    }
}

fn unchanged(number: usize, next: u64, behind: u64) -> PartitionRecords {
    PartitionRecords { partition: number.to_string(), next, behind, ..PartitionRecords::default() }
}

fn about(topic: &TopicName, number: usize) -> String {
    format!("partition {number} of the topic '{}'", topic.0)
}

async fn fetch_from(mut connection: Connection, topic: TopicName, offsets: Vec<(usize, u64)>) -> Result<FetchAnswer> {
    let share = (FETCH_BYTES / offsets.len()).max(PARTITION_BYTES_MIN) as i32;
    let wanted = offsets.iter().map(|(number, next)| {
        let partition = FetchPartition::default().with_partition(*number as i32);
        partition.with_fetch_offset(next.cast_signed()).with_partition_max_bytes(share)
    });
    let request = FetchRequest::default()
        .with_max_wait_ms(FETCH_WAIT.as_millis() as i32)
        .with_min_bytes(1)
        .with_max_bytes(FETCH_BYTES as i32)
        .with_isolation_level(READ_COMMITTED)
        .with_topics(vec![FetchTopic::default().with_topic(topic.clone()).with_partitions(wanted.collect())]);
    let answer = connection.ask(&request, 4..=11).await?;
    connection.check(answer.error_code, "a fetch")?;
    let sent = answer.responses.into_iter().flat_map(|topic| topic.partitions);
    let mut sent: BTreeMap<_, _> = sent.map(|data| (data.partition_index, data)).collect();
    let (mut partitions, mut budget) = (Vec::new(), PLAIN_BYTES_MAX);
    for (number, next) in offsets {
        let found = match sent.remove(&(number as i32)) {
            // A broker that throttles sends nothing.
            None => unchanged(number, next, 1),
            Some(data) if data.error_code == ResponseError::OffsetOutOfRange.code() => {
                start_again(&mut connection, &topic, number, next).await?
            }
            Some(data) => {
                connection.check(data.error_code, &about(&topic, number))?;
                committed(data, number, next, &mut budget).map_err(|why| {
                    connection.broker.error(format_args!("sends {} wrongly: {why}", about(&topic, number)), "")
                })?
            }
        };
        partitions.push((number, found));
    }
    Ok(FetchAnswer { connection, partitions })
}

fn committed(data: PartitionData, number: usize, from: u64, budget: &mut usize) -> std::io::Result<PartitionRecords> {
    let aborted = data.aborted_transactions.iter().flatten();
    let aborted =
        aborted.map(|it| AbortedTransaction { first_offset: it.first_offset, producer: it.producer_id.0 }).collect();
    let batches::CommittedRecords { records, next, lost } =
        batches::read(data.records.unwrap_or_default(), from, aborted, budget)?;
    // Records of an open transaction count too: they may yet be committed.
    let behind = u64::try_from(data.high_watermark).unwrap_or(0).saturating_sub(next);
    Ok(PartitionRecords { records, lost, ..unchanged(number, next, behind) })
}

/// Goes to the start of a partition that does not have the offset `next`, and says what that means.
async fn start_again(
    connection: &mut Connection,
    topic: &TopicName,
    number: usize,
    next: u64,
) -> Result<PartitionRecords> {
    let earliest = offset_at(connection, topic, number, EARLIEST).await?;
    let lost = if next < earliest {
        format!("the broker has deleted offsets {next} to {} before they were read", earliest - 1)
    } else {
        let latest = offset_at(connection, topic, number, LATEST).await?;
        if next <= latest {
            return Ok(unchanged(number, next, 1));
        }
        format!(
            "the partition ends at offset {latest} and was read up to {next}: it was truncated or created anew, \
             and is read again from offset {earliest}"
        )
    };
    Ok(PartitionRecords { lost: Some(lost), ..unchanged(number, earliest, 1) })
}

async fn offset_at(connection: &mut Connection, topic: &TopicName, number: usize, timestamp: i64) -> Result<u64> {
    let partition = ListOffsetsPartition::default().with_partition_index(number as i32).with_timestamp(timestamp);
    let request = ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(READ_COMMITTED)
        .with_topics(vec![ListOffsetsTopic::default().with_name(topic.clone()).with_partitions(vec![partition])]);
    let answer = connection.ask(&request, 2..=3).await?;
    let found = answer.topics.first().and_then(|topic| topic.partitions.first());
    connection.check(found.map_or(0, |found| found.error_code), &about(topic, number))?;
    let offset = found.and_then(|found| u64::try_from(found.offset).ok());
    offset.ok_or_else(|| connection.broker.error(format_args!("tells no offset of {}", about(topic, number)), ""))
}
