//! Reads a stream through an ephemeral consumer that acknowledges nothing.

use std::time::Duration;

use async_nats::Client;
use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, PullConsumer, pull};
use async_nats::jetstream::{self, stream::Stream};
use futures::StreamExt;
use futures::future::{BoxFuture, FutureExt};
use shoal_ports::{FetchedRecords, Offsets, PartitionRecords, Record, RecordReader};
use shoal_types::Result;

use super::Nats;
use crate::brokers::{ANSWER_TIME_MAX, Broker, FETCH_BYTES, FETCH_WAIT};

const FETCH_MESSAGES_MAX: usize = 10_000;

/// The server removes a consumer that nobody has used for this long.
const INACTIVE_TIME_MAX: Duration = Duration::from_secs(60);

pub(super) struct NatsReader {
    nats: Nats,
    broker: Broker,
    stream: Stream,
    consumer: PullConsumer,
    /// More than the longest message, which would otherwise never be sent.
    bytes_max: usize,
    /// The sequence to read next.
    next: u64,
    /// The messages that the consumer has sent. It numbers them, which shows one that did not arrive.
    received: u64,
    /// Told by the next fetch.
    lost: Option<String>,
}

impl NatsReader {
    pub(super) async fn open(nats: Nats, broker: Broker, client: Client, from: &Offsets) -> Result<Self> {
        let bytes_max = FETCH_BYTES.max(2 * client.max_payload());
        let refused = |error: String| {
            let hint = "check that JetStream is on, and that the stream exists and is no work queue";
            broker.error(format_args!("does not give the stream '{}': {error}", nats.stream), hint)
        };
        let context = jetstream::new(client);
        let stream = context.get_stream(&nats.stream).await.map_err(|error| refused(error.to_string()))?;
        let state = &stream.cached_info().state;
        let (first, end) = (state.first_sequence.max(1), state.last_sequence + 1);
        let (next, lost) = match from.get(&nats.stream) {
            None => (if nats.starts_at_latest { end } else { first }, None),
            Some(&next) if next <= end => (next, None),
            Some(&next) => {
                let lost = format!(
                    "the stream ends before sequence {end} and was read up to {next}: it was created anew, \
                     and is read from sequence {first}"
                );
                (first, Some(lost))
            }
        };
        let config = pull::Config {
            deliver_policy: DeliverPolicy::ByStartSequence { start_sequence: next },
            ack_policy: AckPolicy::None,
            filter_subject: nats.subject.clone(),
            inactive_threshold: INACTIVE_TIME_MAX,
            memory_storage: true,
            ..pull::Config::default()
        };
        let consumer = stream.create_consumer(config).await.map_err(|error| refused(error.to_string()))?;
        Ok(Self { nats, broker, stream, consumer, bytes_max, next, received: 0, lost })
    }

    async fn fetch_some(&mut self) -> Result<FetchedRecords> {
        let from = self.next;
        let mut found = PartitionRecords { partition: self.nats.stream.clone(), ..PartitionRecords::default() };
        let request = self.consumer.fetch().max_messages(FETCH_MESSAGES_MAX).max_bytes(self.bytes_max);
        let mut messages = self.broker.within(ANSWER_TIME_MAX, request.expires(FETCH_WAIT).messages()).await?;
        // A batch that is full of bytes ends with an error. A real one shows again below.
        while let Some(Ok(message)) = messages.next().await {
            let info = message.info().map_err(|error| self.broker.away(error))?;
            self.received += 1;
            self.check_received(info.consumer_sequence)?;
            if info.stream_sequence >= self.next {
                (self.next, found.behind) = (info.stream_sequence + 1, info.pending);
                found.records.push(Record { offset: info.stream_sequence, payload: message.payload.clone() });
            }
        }
        if found.records.is_empty() {
            let info = self.broker.within(ANSWER_TIME_MAX, self.consumer.get_info()).await?;
            self.check_received(info.delivered.consumer_sequence)?;
            (self.next, found.behind) = (self.next.max(info.delivered.stream_sequence + 1), info.num_pending);
        }
        let lost = self.deleted_unread(from, &found.records).await?;
        Ok(vec![PartitionRecords { next: self.next, lost: self.lost.take().or(lost), ..found }])
    }

    fn check_received(&self, sent: u64) -> Result<()> {
        if sent == self.received { Ok(()) } else { Err(self.broker.away("messages were dropped on the way")) }
    }

    /// Tells of sequences from `from` on that were passed because the stream's limits had removed them.
    async fn deleted_unread(&self, from: u64, records: &[Record]) -> Result<Option<String>> {
        if self.next - from == records.len() as u64 {
            return Ok(None);
        }
        let info = self.broker.within(ANSWER_TIME_MAX, self.stream.get_info()).await?;
        let end = info.state.first_sequence.clamp(from, self.next);
        let missed = end - from - records.partition_point(|record| record.offset < end) as u64;
        let filter = if self.nats.subject.is_empty() { "" } else { "; they may have had other subjects" };
        Ok((missed > 0).then(|| {
            format!(
                "the broker has deleted {missed} of the sequences {from} to {} before they were read{filter}",
                end - 1
            )
        }))
    }
}

impl RecordReader for NatsReader {
    fn fetch(&mut self) -> BoxFuture<'_, Result<FetchedRecords>> {
        self.fetch_some().boxed()
    }
}
