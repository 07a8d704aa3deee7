//! NATS JetStream. A source's position is the sequence of the stream.

mod reader;

use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::{self, Context};
use async_nats::{Client, ConnectErrorKind, ConnectOptions};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use shoal_ports::{Direction, Offsets, RecordReader, RowWriter};
use shoal_remote::Dialer;
use shoal_types::Result;

use crate::brokers::{ANSWER_TIME_MAX, Broker, Brokers, CONNECT_TIME_MAX};
use crate::configured::ConfiguredConnector;
use crate::options::{Options, wrong_value};
use crate::rows;

/// The rows that wait for the server's acknowledgement at one time.
const PUBLISHED_AT_ONCE: usize = 512;

struct Nats {
    id: String,
    brokers: Brokers,
    /// Empty for a sink.
    stream: String,
    /// What a sink publishes to, or a source's filter. Empty for none.
    subject: String,
    starts_at_latest: bool,
}

pub(crate) fn configure(options: &Options<'_>, direction: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    let (stream, subject) = match direction {
        Direction::In => {
            options.allow_only(&["brokers", "stream", "subject", "tls", "start"])?;
            (options.require("stream", "ORDERS")?, options.get("subject").unwrap_or_default())
        }
        Direction::Out => {
            options.allow_only(&["brokers", "subject", "tls"])?;
            ("", options.require("subject", "alerts.high")?)
        }
    };
    let has_any = |name: &str, banned: &str| name.contains(|c: char| c <= ' ' || banned.contains(c));
    if has_any(stream, ".*>/\\") {
        return Err(wrong_value("stream", stream, "the name of a stream, without spaces, dots or wildcards"));
    }
    // The subjects of the server's own interfaces begin with '$'.
    if has_any(subject, if direction == Direction::Out { "*>$" } else { "" }) {
        return Err(wrong_value(
            "subject",
            subject,
            "a subject without spaces, and for a sink without '*', '>' or '$'",
        ));
    }
    Ok(Box::new(Nats {
        id: options.id(),
        brokers: Brokers::from_options(options, "n1:4222")?,
        stream: stream.to_owned(),
        subject: subject.to_owned(),
        starts_at_latest: options.starts_at_latest()?,
    }))
}

impl ConfiguredConnector for Nats {
    fn urls(&self) -> &[String] {
        &self.brokers.urls
    }

    fn read(self: Box<Self>, dialer: Dialer, from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>> {
        async move {
            let (broker, client) = self.brokers.connect_any(&dialer, connect).await?;
            Ok(Box::new(reader::NatsReader::open(*self, broker, client, &from).await?) as Box<dyn RecordReader>)
        }
        .boxed()
    }

    fn write(self: Box<Self>, dialer: Dialer) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        async move {
            let (broker, client) = self.brokers.connect_any(&dialer, connect).await?;
            Ok(Box::new(NatsWriter { nats: *self, broker, context: jetstream::new(client) }) as Box<dyn RowWriter>)
        }
        .boxed()
    }
}

/// Gives the client only addresses that have passed the guard. It dials none that a server advertises.
async fn connect(broker: Broker) -> Result<(Broker, Client)> {
    let (host, addresses) = broker.dialer.resolve(&broker.url).await?;
    let addresses: Vec<String> = addresses.iter().map(|address| format!("nats://{address}")).collect();
    let mut options = ConnectOptions::new()
        .name("shoal")
        .ignore_discovered_servers()
        .max_reconnects(addresses.len())
        .connection_timeout(CONNECT_TIME_MAX);
    if broker.uses_tls {
        options = options.tls_server_name(host);
    }
    if let Some(user) = broker.login.get("user") {
        let password = broker.login.get("password").unwrap_or_default();
        options = options.user_and_password(user.to_owned(), password.to_owned());
    }
    if let Some(token) = broker.login.get("token") {
        options = options.token(token.to_owned());
    }
    match options.connect(addresses).await {
        Ok(client) => Ok((broker, client)),
        Err(error) if error.kind() == ConnectErrorKind::AuthorizationViolation => Err(broker.refuses_login(error)),
        Err(error) => Err(broker.away(error)),
    }
}

/// Publishes each row with its id as `Nats-Msg-Id`, by which the server drops duplicates.
struct NatsWriter {
    nats: Nats,
    broker: Broker,
    context: Context,
}

impl NatsWriter {
    async fn publish(&self, stream: Bytes) -> Result<()> {
        let Self { nats, broker, context } = self;
        let rows = rows::decode(&stream, None)?;
        for rows in rows.chunks(PUBLISHED_AT_ONCE) {
            let mut acknowledgements = Vec::new();
            for row in rows {
                let message = PublishMessage::build().payload(row.json.clone()).message_id(row.id(&nats.id));
                let sent = context.send_publish(nats.subject.clone(), message);
                acknowledgements.push(broker.within(ANSWER_TIME_MAX, sent).await?);
            }
            for acknowledgement in acknowledgements {
                acknowledgement.await.map_err(|error| {
                    let what = format!("does not store a row under '{}': {error}", nats.subject);
                    broker.error(what, "check that it is up, and that a stream of JetStream has this subject")
                })?;
            }
        }
        Ok(())
    }
}

impl RowWriter for NatsWriter {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        self.publish(rows).boxed()
    }
}
