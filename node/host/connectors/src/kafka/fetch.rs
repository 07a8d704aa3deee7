//! One fetch from one leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{ApiKey, FetchRequest, TopicName};
use shoal_ports::{Envelope, Record};
use shoal_types::{Error, Result};

use super::batches::{self, AbortedTransaction};
use super::connection::Connection;
use super::cursor::{Cursor, READ_COMMITTED};
use crate::brokers::{FETCH_BYTES, FETCH_WAIT};

/// The least that is asked of one partition. Only the first in an answer gets a batch that is longer.
const PARTITION_BYTES_MIN: usize = 1 << 20;

/// Reading one answer stops when its records take this many bytes. The rest is fetched again.
const PLAIN_BYTES_MAX: usize = 4 * FETCH_BYTES;

/// The first version that names topics by their ids.
const BY_ID: i16 = 13;

/// One partition's share of a fetch.
pub(super) struct PartitionFetch {
    /// Among the reader's partitions.
    pub(super) place: usize,
    pub(super) cursor: Cursor,
    pub(super) behind: u64,
    pub(super) records: Vec<Record>,
    pub(super) envelopes: Vec<Envelope>,
    pub(super) lost: Option<String>,
    pub(super) failure: Option<Error>,
    /// The first offset of an open transaction, if the cursor has come to one.
    pub(super) open_transaction: Option<u64>,
}

impl PartitionFetch {
    pub(super) fn new(place: usize, cursor: Cursor) -> Self {
        let (records, envelopes) = Default::default();
        Self { place, cursor, behind: 1, records, envelopes, lost: None, failure: None, open_transaction: None }
    }

    fn keep_committed(&mut self, data: PartitionData, budget: &mut usize) -> std::io::Result<()> {
        let aborted = (data.aborted_transactions.iter().flatten())
            .map(|it| AbortedTransaction { first_offset: it.first_offset, producer: it.producer_id.0 })
            .collect();
        let read = batches::read(data.records.unwrap_or_default(), self.cursor.next, aborted, budget)?;
        (self.cursor.next, self.cursor.epoch) = (read.next, read.epoch.unwrap_or(self.cursor.epoch));
        (self.records, self.envelopes, self.lost) = (read.records, read.envelopes, read.lost);
        let topic = Arc::<str>::from(self.cursor.topic.name.as_str());
        for envelope in &mut self.envelopes {
            (envelope.topic, envelope.partition) = (Some(topic.clone()), Some(data.partition_index));
        }
        // Records of an open transaction count too: they may yet be committed.
        self.behind = u64::try_from(data.high_watermark).unwrap_or(0).saturating_sub(read.next);
        self.open_transaction =
            u64::try_from(data.last_stable_offset).ok().filter(|it| *it <= read.next && self.behind > 0);
        Ok(())
    }
}

/// Whether the broker refuses a fetch from a topic that has been created anew.
pub(super) fn is_by_id(connection: &Connection, partitions: &[PartitionFetch]) -> bool {
    connection.speaks(ApiKey::Fetch, BY_ID) && partitions.iter().all(|it| it.cursor.topic.id != 0)
}

/// Fills the shares. A cursor that goes back brings no records in the same fetch.
///
/// After an error each share still has all that its cursor has passed.
pub(super) async fn fetch_from(connection: &mut Connection, partitions: &mut [PartitionFetch]) -> Result<()> {
    for partition in partitions.iter_mut() {
        partition.lost = partition.cursor.follow_truncation(connection).await?;
    }
    if partitions.iter().any(|it| it.lost.is_some()) {
        return Ok(());
    }
    let is_by_id = is_by_id(connection, partitions);
    let answer = connection.ask(&request(partitions), if is_by_id { BY_ID..=BY_ID } else { 4..=11 }).await?;
    connection.check(answer.error_code, "a fetch")?;
    let key =
        |name: &TopicName, id: u128, number: i32| ((!is_by_id).then(|| name.clone()), is_by_id.then_some(id), number);
    let mut sent = BTreeMap::new();
    for topic in answer.responses {
        sent.extend(
            topic
                .partitions
                .into_iter()
                .map(|it| (key(&topic.topic, topic.topic_id.as_u128(), it.partition_index), it)),
        );
    }
    let mut budget = PLAIN_BYTES_MAX;
    for partition in partitions {
        let cursor = &mut partition.cursor;
        match sent.remove(&key(&cursor.topic.name, cursor.topic.id, cursor.number as i32)) {
            // A broker that throttles sends nothing.
            None => {}
            Some(data) if data.error_code == ResponseError::OffsetOutOfRange.code() => {
                partition.lost = cursor.start_again(connection).await?;
            }
            Some(data) => {
                let about = cursor.about();
                let wrong = |why| connection.broker.error(format_args!("sends {about} wrongly: {why}"), "");
                let checked = connection.check(data.error_code, &about);
                partition.failure =
                    checked.and_then(|()| partition.keep_committed(data, &mut budget).map_err(wrong)).err();
            }
        }
    }
    Ok(())
}

fn request(partitions: &[PartitionFetch]) -> FetchRequest {
    let share = (FETCH_BYTES / partitions.len()).max(PARTITION_BYTES_MIN) as i32;
    let wanted = |PartitionFetch { cursor, .. }: &PartitionFetch| {
        FetchPartition::default()
            .with_partition(cursor.number as i32)
            .with_current_leader_epoch(cursor.leader().epoch)
            .with_fetch_offset(cursor.next.cast_signed())
            .with_partition_max_bytes(share)
    };
    let topics = partitions
        .chunk_by(|one, next| one.cursor.topic.name == next.cursor.topic.name)
        .map(|run| run[0].cursor.topic.in_fetch.clone().with_partitions(run.iter().map(wanted).collect()));
    FetchRequest::default()
        .with_max_wait_ms(FETCH_WAIT.as_millis() as i32)
        .with_min_bytes(1)
        .with_max_bytes(FETCH_BYTES as i32)
        .with_isolation_level(READ_COMMITTED)
        .with_topics(topics.collect())
}
