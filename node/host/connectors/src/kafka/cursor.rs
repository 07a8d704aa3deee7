//! A reader's place in one partition: where it starts, and where it goes on when the log has changed.

use std::sync::Arc;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{ApiKey, BrokerId, ListOffsetsRequest, OffsetForLeaderEpochRequest};
use shoal_types::Result;

use super::cluster::{Leader, Topic};
use super::connection::Connection;
use crate::options::Start;

pub(super) const READ_COMMITTED: i8 = 1;

/// The timestamps that stand for the ends of a partition.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// The id of a client that is no replica.
const CONSUMER: BrokerId = BrokerId(-1);

#[derive(Clone)]
pub(super) struct Cursor {
    pub(super) topic: Arc<Topic>,
    pub(super) number: usize,
    pub(super) next: u64,
    /// A leader epoch in which the log was what has been read, up to `next`; -1 if none is known.
    pub(super) epoch: i32,
    /// The epoch of the last leader that was asked whether it has that log.
    checked_epoch: i32,
}

impl Cursor {
    /// `note` is a stored [`Cursor::note`].
    pub(super) fn new(topic: Arc<Topic>, number: usize, next: u64, note: Option<u64>) -> Self {
        let epoch = note.filter(|note| *note as u32 == next as u32).map_or(-1, |note| (note >> 32) as i32);
        Self { topic, number, next, epoch, checked_epoch: -1 }
    }

    /// The epoch, with the low half of its offset: a peer of release 0.3 moves offsets and leaves notes as they are.
    pub(super) fn note(&self) -> Option<u64> {
        u64::try_from(self.epoch).ok().map(|epoch| (epoch << 32) | u64::from(self.next as u32))
    }

    pub(super) fn leader(&self) -> &Leader {
        &self.topic.leaders[self.number]
    }

    pub(super) fn about(&self) -> String {
        self.topic.about(self.number)
    }

    pub(super) async fn seek(&mut self, connection: &mut Connection, start: Start) -> Result<()> {
        // The end is asked for before the time, so that a record which comes in between is read.
        self.next = self.end(connection, if start == Start::Earliest { EARLIEST } else { LATEST }).await?;
        if let Start::Time { ns } = start {
            let ms = ns.div_ceil(1_000_000).cast_signed();
            self.next = self.offset_at(connection, ms).await?.unwrap_or(self.next);
        }
        self.epoch = self.leader().epoch;
        Ok(())
    }

    /// Goes back to where a new leader's log parts from what was read (KIP-320), and says so if it does.
    pub(super) async fn follow_truncation(&mut self, connection: &mut Connection) -> Result<Option<String>> {
        let current = self.leader().epoch;
        let is_due = (0..current).contains(&self.epoch) && self.checked_epoch != current;
        // Earlier versions need the rights of a broker.
        if !is_due || !connection.speaks(ApiKey::OffsetForLeaderEpoch, 3) {
            return Ok(None);
        }
        let partition = OffsetForLeaderPartition::default()
            .with_partition(self.number as i32)
            .with_current_leader_epoch(current)
            .with_leader_epoch(self.epoch);
        let topic =
            OffsetForLeaderTopic::default().with_topic(self.topic.name.clone()).with_partitions(vec![partition]);
        let request = OffsetForLeaderEpochRequest::default().with_replica_id(CONSUMER).with_topics(vec![topic]);
        let answer = connection.ask(&request, 3..=4).await?;
        let Some(found) = answer.topics.first().and_then(|topic| topic.partitions.first()) else { return Ok(None) };
        connection.check(found.error_code, &self.about())?;
        self.checked_epoch = current;
        let Some(end) = u64::try_from(found.end_offset).ok().filter(|end| *end < self.next) else { return Ok(None) };
        let last = self.next - 1;
        (self.next, self.epoch) = (end, found.leader_epoch);
        Ok(Some(format!(
            "the broker has lost offsets {end} to {last} after they were read: their rows stay, \
             and the partition is read again from offset {end}"
        )))
    }

    /// Goes to the start of a partition that does not have the offset `next`, and says what that means.
    pub(super) async fn start_again(&mut self, connection: &mut Connection) -> Result<Option<String>> {
        let (next, earliest) = (self.next, self.end(connection, EARLIEST).await?);
        let lost = if next < earliest {
            format!("the broker has deleted offsets {next} to {} before they were read", earliest - 1)
        } else {
            let latest = self.end(connection, LATEST).await?;
            if next <= latest {
                return Ok(None);
            }
            // A topic that is created anew has another id.
            if self.topic.id != 0 {
                (self.next, self.epoch) = (latest, self.leader().epoch);
                return Ok(Some(format!(
                    "the broker has lost offsets {latest} to {} after they were read: their rows stay, \
                     and the partition is read again from offset {latest}",
                    next - 1
                )));
            }
            format!(
                "the partition ends at offset {latest} and was read up to {next}: it was truncated or created anew, \
                 and is read again from offset {earliest}"
            )
        };
        (self.next, self.epoch) = (earliest, self.leader().epoch);
        Ok(Some(lost))
    }

    async fn end(&self, connection: &mut Connection, which: i64) -> Result<u64> {
        let offset = self.offset_at(connection, which).await?;
        offset.ok_or_else(|| connection.broker.error(format_args!("tells no offset of {}", self.about()), ""))
    }

    /// The first offset whose record is not older than a time in ms.
    async fn offset_at(&self, connection: &mut Connection, time: i64) -> Result<Option<u64>> {
        let partition = ListOffsetsPartition::default().with_partition_index(self.number as i32).with_timestamp(time);
        let topic = ListOffsetsTopic::default().with_name(self.topic.name.clone()).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id(CONSUMER).with_isolation_level(READ_COMMITTED);
        let answer = connection.ask(&request.with_topics(vec![topic]), 2..=3).await?;
        let found = answer.topics.first().and_then(|topic| topic.partitions.first());
        connection.check(found.map_or(0, |found| found.error_code), &self.about())?;
        Ok(found.and_then(|found| u64::try_from(found.offset).ok()))
    }
}
