//! Reads a stream through an ephemeral consumer that acknowledges nothing.

use std::time::Duration;

use async_nats::datetime::{self, DateTime};
use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, PullConsumer, pull};
use async_nats::jetstream::{self, stream::Info, stream::RetentionPolicy, stream::Stream};
use async_nats::{Client, Message};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::{BoxFuture, FutureExt};
use shoal_ports::{Envelope, Fetch, Offsets, PartitionRecords, Record, RecordReader};
use shoal_types::Result;

use super::Nats;
use crate::brokers::{ANSWER_TIME_MAX, Broker, FETCH_BYTES, FETCH_WAIT};
use crate::options::Start;

const FETCH_MESSAGES_MAX: usize = 10_000;

/// The server removes a consumer that nobody has used for this long.
const INACTIVE_TIME_MAX: Duration = Duration::from_secs(60);

/// How the server ends a pull that is full of bytes.
const PULL_IS_FULL: [&str; 2] = ["Exceeds MaxBytes", "Batch Completed"];

const KEEPS_BY_INTEREST: &str = "the stream has the retention policy 'interest': messages are lost when a peer dies, \
                                 or while none is connected; read a stream with the policy 'limits'";

/// The notes of the landmark.
const SEQUENCE: &str = "#sequence";
const TIME: &str = "#time";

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
    /// The sequence and the time in µs of a message that this stream has had. A stream has no id.
    landmark: Option<(u64, u64)>,
    /// Told by the next fetch.
    lost: Option<String>,
}

impl NatsReader {
    pub(super) async fn open(nats: Nats, broker: Broker, client: Client, from: &Offsets) -> Result<Self> {
        let bytes_max = FETCH_BYTES.max(2 * client.max_payload());
        let refused = |error: String| {
            let hint = "check that JetStream is on, and that the stream exists, has the subject and is no work queue";
            broker.error(format_args!("does not give the stream '{}': {error}", nats.stream), hint)
        };
        let context = jetstream::new(client);
        let stream = context.get_stream(&nats.stream).await.map_err(|error| refused(error.to_string()))?;
        let state = &stream.cached_info().state;
        let (first, end) = (state.first_sequence.max(1), state.last_sequence + 1);
        let noted = from.get(SEQUENCE).copied().zip(from.get(TIME).copied());
        let is_another = noted.is_some_and(|landmark| began_after(stream.cached_info(), landmark));
        let stored = from.get(&nats.stream).copied();
        let (mut next, lost) = match stored {
            None => (if nats.start == Start::Latest { end } else { first }, None),
            Some(next) if next <= end && !is_another => (next, None),
            Some(next) => {
                let lost = format!(
                    "the stream was created anew: the old one was read up to sequence {next}, \
                     and the new one is read from sequence {first}"
                );
                (first, Some(lost))
            }
        };
        let last = (state.messages > 0).then(|| (state.last_sequence, micros(state.last_timestamp)));
        let landmark = last.or(noted.filter(|_| lost.is_none()));
        let forgets = stored.is_none() && stream.cached_info().config.retention == RetentionPolicy::Interest;
        let lost = lost.or_else(|| forgets.then(|| KEEPS_BY_INTEREST.to_owned()));
        let start_time = match nats.start {
            Start::Time { ns } if stored.is_none() => datetime::from_nanos(ns.into()).ok(),
            _ => None,
        };
        let config = pull::Config {
            deliver_policy: match start_time {
                Some(start_time) => DeliverPolicy::ByStartTime { start_time },
                None => DeliverPolicy::ByStartSequence { start_sequence: next },
            },
            ack_policy: AckPolicy::None,
            // Servers before 2.10 take one filter. Several are applied here.
            filter_subject: if let [only] = nats.subjects.as_slice() { only.clone() } else { String::new() },
            inactive_threshold: INACTIVE_TIME_MAX,
            memory_storage: true,
            ..pull::Config::default()
        };
        let consumer = stream.create_consumer(config).await.map_err(|error| refused(error.to_string()))?;
        if start_time.is_some() {
            next = consumer.cached_info().delivered.stream_sequence + 1;
        }
        Ok(Self { nats, broker, stream, consumer, bytes_max, next, received: 0, landmark, lost })
    }

    async fn fetch_some(&mut self) -> Result<Fetch> {
        let mut fetch = Fetch::default();
        let (partition, lost) = (self.nats.stream.clone(), self.lost.take());
        let mut found = PartitionRecords { partition, lost, behind: 1, ..PartitionRecords::default() };
        if found.lost.is_none() {
            self.pull(&mut found, &mut fetch.envelopes).await?;
        }
        fetch.partitions.push(PartitionRecords { next: self.next, ..found });
        if let Some((sequence, time)) = self.landmark {
            fetch.notes = [(SEQUENCE.to_owned(), sequence), (TIME.to_owned(), time)].into();
        }
        Ok(fetch)
    }

    async fn pull(&mut self, found: &mut PartitionRecords, envelopes: &mut Vec<Envelope>) -> Result<()> {
        let (from, mut sequences) = (self.next, Vec::new());
        let allowed = usize::try_from(self.consumer.cached_info().config.max_batch).ok().filter(|count| *count > 0);
        let count = allowed.unwrap_or(usize::MAX).min(FETCH_MESSAGES_MAX);
        let request = self.consumer.fetch().max_messages(count).max_bytes(self.bytes_max);
        let mut messages = self.broker.within(ANSWER_TIME_MAX, request.expires(FETCH_WAIT).messages()).await?;
        while let Some(message) = messages.next().await {
            let message = match message.map_err(|error| error.to_string()) {
                Ok(message) => message,
                Err(why) if !sequences.is_empty() && PULL_IS_FULL.iter().any(|words| why.contains(words)) => break,
                Err(why) => return Err(self.broker.error(format_args!("refuses a pull: {why}"), "")),
            };
            let info = message.info().map_err(|error| self.broker.away(error))?;
            self.received += 1;
            self.check_received(info.consumer_sequence)?;
            if info.stream_sequence < self.next {
                continue;
            }
            (self.next, found.behind) = (info.stream_sequence + 1, info.pending);
            self.landmark = Some((info.stream_sequence, micros(info.published)));
            sequences.push(info.stream_sequence);
            let filters = &self.nats.subjects;
            if filters.len() < 2 || filters.iter().any(|filter| covers(filter, &message.subject)) {
                found.records.push(Record { offset: info.stream_sequence, payload: message.payload.clone() });
                envelopes.push(envelope(&message, info.published));
            }
        }
        if sequences.is_empty() {
            let info = self.broker.within(ANSWER_TIME_MAX, self.consumer.get_info()).await?;
            self.check_received(info.delivered.consumer_sequence)?;
            (self.next, found.behind) = (self.next.max(info.delivered.stream_sequence + 1), info.num_pending);
        }
        found.lost = self.deleted_unread(from, &sequences).await?;
        Ok(())
    }

    fn check_received(&self, sent: u64) -> Result<()> {
        if sent == self.received { Ok(()) } else { Err(self.broker.away("messages were dropped on the way")) }
    }

    /// Tells of sequences from `from` on that were passed because the stream's limits had removed them.
    async fn deleted_unread(&self, from: u64, read: &[u64]) -> Result<Option<String>> {
        if self.next - from == read.len() as u64 {
            return Ok(None);
        }
        let info = self.broker.within(ANSWER_TIME_MAX, self.stream.get_info()).await?;
        let end = info.state.first_sequence.clamp(from, self.next);
        let missed = end - from - read.partition_point(|sequence| *sequence < end) as u64;
        let filter = if self.nats.subjects.is_empty() { "" } else { "; they may have had other subjects" };
        Ok((missed > 0).then(|| {
            format!(
                "the broker has deleted {missed} of the sequences {from} to {} before they were read{filter}",
                end - 1
            )
        }))
    }
}

impl RecordReader for NatsReader {
    fn fetch(&mut self) -> BoxFuture<'_, Result<Fetch>> {
        self.fetch_some().boxed()
    }
}

/// Whether a stream cannot be the one that had this message. Its time of creation alone does not tell:
/// a restore from a backup can renew that.
fn began_after(stream: &Info, (sequence, time): (u64, u64)) -> bool {
    let state = &stream.state;
    state.messages > 0 && state.first_sequence <= sequence && micros(state.first_timestamp.min(stream.created)) > time
}

/// Whether a filter with wildcards matches a subject.
fn covers(filter: &str, subject: &str) -> bool {
    let mut tokens = subject.split('.');
    for wanted in filter.split('.') {
        match tokens.next() {
            Some(_) if wanted == ">" => return true,
            Some(token) if wanted == "*" || wanted == token => {}
            _ => return false,
        }
    }
    tokens.next().is_none()
}

fn envelope(message: &Message, published: DateTime) -> Envelope {
    let mut envelope = Envelope::default();
    (envelope.topic, envelope.time_us) = (Some(message.subject.as_str().into()), Some(micros(published).cast_signed()));
    for (name, values) in message.headers.iter().flat_map(|headers| headers.iter()) {
        envelope.headers.extend(values.iter().map(|it| (name.to_string(), Some(Bytes::from(it.as_str().to_owned())))));
    }
    envelope.headers.sort_by(|one, other| one.0.cmp(&other.0));
    envelope
}

fn micros(time: DateTime) -> u64 {
    (time.unix_timestamp_nanos() / 1000).try_into().unwrap_or(0)
}
