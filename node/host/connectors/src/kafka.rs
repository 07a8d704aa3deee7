//! Kafka, by a small client without consumer groups: the offsets are in the source's register.
//!
//! | module | job |
//! |---|---|
//! | `connection`, `sasl` | requests to one broker, and the login |
//! | `cluster` | which broker leads which partition |
//! | `reader`, `cursor`, `fetch` | fetch, from a place that is checked against topic ids and leader epochs |
//! | `stall` | why a partition is not read, and when to try it again |
//! | `tombstones` | whether deletions may have been compacted unread |
//! | `batches`, `compression` | keep the records of committed transactions |
//! | `writer`, `outbox`, `producer` | produce, idempotently |
//!
//! A reader tries a failed partition again by itself, while others work. Any other failure is an error, and
//! the next attempt asks for the leaders anew.

mod batches;
mod cluster;
mod compression;
mod connection;
mod cursor;
mod fetch;
mod outbox;
mod producer;
mod reader;
mod sasl;
mod stall;
#[cfg(test)]
mod tests;
mod tombstones;
mod writer;

use futures::future::{BoxFuture, FutureExt};
use kafka_protocol::records::Compression;
use shoal_ports::{Direction, Offsets, RecordReader, RowWriter};
use shoal_remote::Dialer;
use shoal_types::Result;

use self::cluster::Cluster;
use crate::brokers::Brokers;
use crate::configured::ConfiguredConnector;
use crate::options::{Options, Start, wrong_value};
use crate::rows::RowLayout;

const COMPRESSIONS: [(&str, Compression); 5] = [
    ("lz4", Compression::Lz4),
    ("none", Compression::None),
    ("gzip", Compression::Gzip),
    ("snappy", Compression::Snappy),
    ("zstd", Compression::Zstd),
];

struct Kafka {
    id: String,
    brokers: Brokers,
    /// A sink has one.
    topics: Vec<String>,
    start: Start,
    layout: RowLayout,
    is_transactional: bool,
    compression: Compression,
}

pub(crate) fn configure(options: &Options<'_>, direction: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    let layout = RowLayout { has_tombstones: true, ..RowLayout::from_options(options) };
    let has_changes = layout.primary_key.is_some();
    options.allow_only(match direction {
        Direction::In => &["brokers", "topic", "tls", "start"],
        Direction::Out if layout.is_raw => &["brokers", "topic", "tls", "compression", crate::rows::RAW],
        Direction::Out if has_changes => &["brokers", "topic", "tls", "key", "compression", "transactional"],
        Direction::Out => &["brokers", "topic", "tls", "key", "compression"],
    })?;
    let brokers = Brokers::from_options(options, "k1:9092,k2:9092")?;
    let topics = options.list("topic", "orders")?;
    let is_name = |it: &str| it.len() <= 249 && it.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if let Some(topic) = topics.iter().find(|it| !is_name(it)) {
        return Err(wrong_value("topic", topic, "a name of up to 249 letters, digits, '.', '_' and '-'"));
    }
    if direction == Direction::Out && topics.len() > 1 {
        return Err(wrong_value("topic", &topics.join(", "), "one name for a sink"));
    }
    Ok(Box::new(Kafka {
        id: options.id(),
        brokers,
        topics,
        start: options.start()?,
        layout,
        is_transactional: has_changes && options.choose("transactional", &[("true", true), ("false", false)])?,
        compression: options.choose("compression", &COMPRESSIONS)?,
    }))
}

impl ConfiguredConnector for Kafka {
    fn urls(&self) -> &[String] {
        &self.brokers.urls
    }

    fn read(self: Box<Self>, dialer: Dialer, from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>> {
        async move {
            let cluster = Cluster::connect(&dialer, &self.brokers, &self.topics, Direction::In).await?;
            let mut reader = reader::KafkaReader::open(cluster, from, self.start).await?;
            if self.layout.primary_key.is_some() {
                reader.watch_tombstones().await;
            }
            Ok(Box::new(reader) as Box<dyn RecordReader>)
        }
        .boxed()
    }

    fn write(self: Box<Self>, dialer: Dialer) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        async move { Ok(Box::new(writer::KafkaWriter::open(*self, dialer).await?) as Box<dyn RowWriter>) }.boxed()
    }
}
