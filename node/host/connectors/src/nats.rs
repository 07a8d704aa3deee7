//! NATS JetStream. A source's position is the sequence of the stream.

mod reader;
mod writer;

use async_nats::{Client, ConnectErrorKind, ConnectOptions};
use futures::future::{BoxFuture, FutureExt};
use shoal_ports::{Direction, Offsets, RecordReader, RowWriter};
use shoal_remote::Dialer;
use shoal_types::Result;

use crate::brokers::{Broker, Brokers, CONNECT_TIME_MAX};
use crate::configured::ConfiguredConnector;
use crate::options::{Options, Start, wrong_value};
use crate::rows::RowLayout;

struct Nats {
    id: String,
    brokers: Brokers,
    /// Empty for a sink.
    stream: String,
    /// The one that a sink publishes to, or a source's filters.
    subjects: Vec<String>,
    start: Start,
    layout: RowLayout,
}

pub(crate) fn configure(options: &Options<'_>, direction: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    let (stream, subjects) = match direction {
        Direction::In => {
            options.allow_only(&["brokers", "stream", "subject", "tls", "start"])?;
            let has_filter = options.get("subject").is_some_and(|it| !it.is_empty());
            let subjects = if has_filter { options.list("subject", "orders.>")? } else { Vec::new() };
            (options.require("stream", "ORDERS")?, subjects)
        }
        Direction::Out => {
            options.allow_only(&["brokers", "subject", "tls"])?;
            ("", vec![options.require("subject", "alerts.high")?.to_owned()])
        }
    };
    let has_any = |name: &str, banned: &str| name.contains(|c: char| c <= ' ' || banned.contains(c));
    if has_any(stream, ".*>/\\") {
        return Err(wrong_value("stream", stream, "the name of a stream, without spaces, dots or wildcards"));
    }
    // The subjects of the server's own interfaces begin with '$'.
    if let Some(subject) = subjects.iter().find(|it| has_any(it, if direction == Direction::Out { "*>$" } else { "" }))
    {
        return Err(wrong_value(
            "subject",
            subject,
            "a subject without spaces, and for a sink without '*', '>' or '$'",
        ));
    }
    let is_malformed =
        |subject: &str| subject.split('.').any(str::is_empty) || subject.rsplit('.').skip(1).any(|it| it == ">");
    if let Some(subject) = subjects.iter().find(|it| is_malformed(it)) {
        return Err(wrong_value(
            "subject",
            subject,
            "words with one dot between them, of which only the last may be '>'",
        ));
    }
    Ok(Box::new(Nats {
        id: options.id(),
        brokers: Brokers::from_options(options, "n1:4222")?,
        stream: stream.to_owned(),
        subjects,
        start: options.start()?,
        layout: RowLayout::from_options(options),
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
        async move { Ok(Box::new(writer::NatsWriter::open(*self, dialer).await?) as Box<dyn RowWriter>) }.boxed()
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
    if let Some(config) = broker.tls_config()? {
        options = options.require_tls(true).tls_server_name(host).tls_client_config(config);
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
