//! The leaders of a topic's partitions, and idle connections to them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{MetadataRequest, TopicName};
use shoal_ports::Direction;
use shoal_remote::Dialer;
use shoal_types::{Error, Result};

use super::connection::Connection;
use crate::brokers::{Broker, Brokers};

/// How soon a new partition is noticed.
const METADATA_AGE_MAX: Duration = Duration::from_secs(10);

/// The offsets of all partitions are in one register.
const PARTITIONS_MAX: usize = 2048;

pub(super) struct Cluster {
    pub(super) topic: TopicName,
    /// The URL of each partition's leader, by the partition's number.
    pub(super) leaders: Vec<String>,
    /// The broker from the statement. Its credential also goes to the brokers that it names.
    bootstrap: Connection,
    direction: Direction,
    asked_at: Instant,
    idle: BTreeMap<String, Connection>,
}

impl Cluster {
    pub(super) async fn connect(dialer: &Dialer, brokers: &Brokers, topic: &str, direction: Direction) -> Result<Self> {
        let bootstrap = brokers.connect_any(dialer, Connection::open).await?;
        let (topic, asked_at) = (TopicName(topic.to_owned().into()), Instant::now());
        let mut cluster = Self { topic, leaders: Vec::new(), bootstrap, direction, asked_at, idle: BTreeMap::new() };
        cluster.ask_for_leaders().await?;
        Ok(cluster)
    }

    /// Asks for the leaders again, if that is due.
    pub(super) async fn refresh(&mut self) -> Result<()> {
        if self.asked_at.elapsed() < METADATA_AGE_MAX { Ok(()) } else { self.ask_for_leaders().await }
    }

    /// The connection to a leader. Give it back with [`Cluster::keep`].
    pub(super) fn take(&mut self, url: &str) -> impl Future<Output = Result<Connection>> + Send + use<> {
        let idle = self.idle.remove(url);
        let broker = Broker { url: url.to_owned(), ..self.bootstrap.broker.clone() };
        async move {
            match idle {
                Some(connection) => Ok(connection),
                None => Connection::open(broker).await,
            }
        }
    }

    pub(super) fn keep(&mut self, connection: Connection) {
        self.idle.insert(connection.broker.url.clone(), connection);
    }

    async fn ask_for_leaders(&mut self) -> Result<()> {
        let request = MetadataRequest::default()
            .with_topics(Some(vec![MetadataRequestTopic::default().with_name(Some(self.topic.clone()))]))
            .with_allow_auto_topic_creation(self.direction == Direction::Out);
        let answer = self.bootstrap.ask(&request, 4..=8).await?;
        let (bootstrap, about) = (&self.bootstrap, format!("the topic '{}'", self.topic.0));
        let lacks = |what: &str| bootstrap.broker.error(format_args!("knows no {what} of {about}"), "");
        let topic = answer.topics.first().ok_or_else(|| lacks("partitions"))?;
        bootstrap.check(topic.error_code, &about)?;
        if topic.partitions.len() > PARTITIONS_MAX {
            return Err(Error::invalid(format!("{about} has more than {PARTITIONS_MAX} partitions"), ""));
        }
        let by_number: BTreeMap<_, _> = topic.partitions.iter().map(|it| (it.partition_index, it.leader_id)).collect();
        let leader = |number: usize| {
            let id = by_number.get(&(number as i32));
            let broker = answer.brokers.iter().find(|broker| Some(&broker.node_id) == id);
            let broker = broker.ok_or_else(|| lacks(&format!("leader for partition {number}")))?;
            let url = match broker.host.as_str() {
                host if host.contains(':') && !host.starts_with('[') => format!("kafka://[{host}]:{}", broker.port),
                host => format!("kafka://{host}:{}", broker.port),
            };
            bootstrap.broker.dialer.check(&url).map_err(|error| {
                bootstrap.broker.error(format_args!("advertises another address, and {error}"), &error.hint())
            })?;
            Ok(url)
        };
        // A broker that lags may know fewer partitions than before, and there are never none.
        let count = topic.partitions.len().max(self.leaders.len()).max(1);
        self.leaders = (0..count).map(leader).collect::<Result<_>>()?;
        self.asked_at = Instant::now();
        Ok(())
    }
}
