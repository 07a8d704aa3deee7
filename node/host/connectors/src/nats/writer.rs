//! Publishes each row with its id as `Nats-Msg-Id`, by which the server drops duplicates.

use std::collections::{BTreeSet, VecDeque};

use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::{self, Context};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, join_all};
use shoal_ports::RowWriter;
use shoal_remote::Dialer;
use shoal_types::{Error, Result};

use super::{Nats, connect};
use crate::brokers::Broker;
use crate::rows::Row;

/// The rows that wait for the server's acknowledgement at one time.
const PUBLISHED_AT_ONCE: usize = 512;

/// By it a consumer tells old changes from new ones.
const APPEND_HEADER: &str = "Shoal-Append";

pub(super) struct NatsWriter {
    nats: Nats,
    dialer: Dialer,
    broker: Broker,
    context: Context,
    /// Empty between deliveries, unless the last has failed.
    unconfirmed: VecDeque<Row>,
}

impl NatsWriter {
    pub(super) async fn open(nats: Nats, dialer: Dialer) -> Result<Self> {
        let (broker, client) = nats.brokers.connect_any(&dialer, connect).await?;
        Ok(Self { nats, dialer, broker, context: jetstream::new(client), unconfirmed: VecDeque::new() })
    }

    async fn publish_all(&mut self, stream: Bytes) -> Result<()> {
        if self.unconfirmed.is_empty() {
            self.unconfirmed = self.nats.layout.decode(&stream)?.into();
        } else {
            let (broker, client) = self.nats.brokers.connect_any(&self.dialer, connect).await?;
            (self.broker, self.context) = (broker, jetstream::new(client));
            self.publish(1).await?;
        }
        while !self.unconfirmed.is_empty() {
            // A row can overtake one that is refused, so two of one key are never under way together.
            let mut keys = BTreeSet::new();
            let rows = self.unconfirmed.iter().take(PUBLISHED_AT_ONCE);
            let count = rows.take_while(|row| row.key.as_ref().is_none_or(|key| keys.insert(key))).count();
            self.publish(count).await?;
        }
        Ok(())
    }

    /// Publishes the first rows, and forgets those that are stored.
    async fn publish(&mut self, count: usize) -> Result<()> {
        let (mut acknowledgements, mut outcome) = (Vec::new(), Ok(()));
        for row in self.unconfirmed.range(..count) {
            let mut message = PublishMessage::build().payload(row.json.clone()).message_id(row.id(&self.nats.id));
            if self.nats.layout.primary_key.is_some() {
                message = message.header(APPEND_HEADER, row.append.to_string());
            }
            match self.context.send_publish(self.nats.subjects[0].clone(), message).await {
                Ok(acknowledgement) => acknowledgements.push(acknowledgement.into_future()),
                Err(error) => {
                    outcome = Err(self.refused(row, &error));
                    break;
                }
            }
        }
        let answers = join_all(acknowledgements).await;
        let sent: Vec<Row> = self.unconfirmed.drain(..answers.len()).collect();
        for (row, answer) in sent.into_iter().zip(answers).rev() {
            if let Err(error) = answer {
                outcome = Err(self.refused(&row, &error));
                self.unconfirmed.push_front(row);
            }
        }
        outcome
    }

    fn refused(&self, row: &Row, error: &PublishError) -> Error {
        let hint = match error.kind() {
            PublishErrorKind::MaxPayloadExceeded => "raise max_payload of the server",
            PublishErrorKind::Other => "check the limits of the stream",
            _ => "check that it is up, and that a stream of JetStream has this subject",
        };
        let subject = &self.nats.subjects[0];
        self.broker.error(format_args!("does not store {} under '{subject}': {error}", row.about()), hint)
    }
}

impl RowWriter for NatsWriter {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        self.publish_all(rows).boxed()
    }

    fn unconfirmed_rows(&self) -> Option<usize> {
        Some(self.unconfirmed.len())
    }
}
