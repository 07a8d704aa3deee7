//! Kafka, by a small client without consumer groups: the offsets are in the source's register.
//!
//! | module | job |
//! |---|---|
//! | `connection`, `sasl` | requests to one broker, and the login |
//! | `cluster` | which broker leads which partition |
//! | `reader`, `batches`, `compression` | fetch, and keep the records of committed transactions |
//! | `writer` | produce |
//!
//! The client handles no failure itself. A leader that has moved is an error like any other, and
//! the next reader or writer asks for the leaders anew.

mod batches;
mod cluster;
mod compression;
mod connection;
mod reader;
mod sasl;
#[cfg(test)]
mod tests;
mod writer;

use futures::future::{BoxFuture, FutureExt};
use kafka_protocol::records::Compression;
use shoal_ports::{Direction, Offsets, RecordReader, RowWriter};
use shoal_remote::Dialer;
use shoal_types::Result;

use self::cluster::Cluster;
use crate::brokers::Brokers;
use crate::configured::ConfiguredConnector;
use crate::options::{Options, wrong_value};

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
    topic: String,
    starts_at_latest: bool,
    key: Option<String>,
    compression: Compression,
}

pub(crate) fn configure(options: &Options<'_>, direction: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    options.allow_only(match direction {
        Direction::In => &["brokers", "topic", "tls", "start"],
        Direction::Out => &["brokers", "topic", "tls", "key", "compression"],
    })?;
    let brokers = Brokers::from_options(options, "k1:9092,k2:9092")?;
    let topic = options.require("topic", "orders")?;
    if topic.len() > 249 || !topic.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
        return Err(wrong_value("topic", topic, "one name of up to 249 letters, digits, '.', '_' and '-'"));
    }
    Ok(Box::new(Kafka {
        id: options.id(),
        brokers,
        topic: topic.to_owned(),
        starts_at_latest: options.starts_at_latest()?,
        key: options.get("key").map(str::to_owned),
        compression: options.choose("compression", &COMPRESSIONS)?,
    }))
}

impl ConfiguredConnector for Kafka {
    fn urls(&self) -> &[String] {
        &self.brokers.urls
    }

    fn read(self: Box<Self>, dialer: Dialer, from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>> {
        async move {
            let cluster = Cluster::connect(&dialer, &self.brokers, &self.topic, Direction::In).await?;
            Ok(Box::new(reader::KafkaReader::open(cluster, from, self.starts_at_latest).await?)
                as Box<dyn RecordReader>)
        }
        .boxed()
    }

    fn write(self: Box<Self>, dialer: Dialer) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        async move {
            let cluster = Cluster::connect(&dialer, &self.brokers, &self.topic, Direction::Out).await?;
            let Self { id, key, compression, .. } = *self;
            Ok(Box::new(writer::KafkaWriter { cluster, id, key, compression }) as Box<dyn RowWriter>)
        }
        .boxed()
    }
}
