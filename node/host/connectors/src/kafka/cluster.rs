//! The leaders of the partitions of some topics, and idle connections to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kafka_protocol::messages::fetch_request::FetchTopic;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse, TopicName};
use parking_lot::Mutex;
use shoal_ports::Direction;
use shoal_remote::Dialer;
use shoal_types::{Error, Result};

use super::connection::Connection;
use super::stall::RETRY_PAUSE;
use crate::brokers::{Broker, Brokers};

/// How soon a new partition is noticed.
const METADATA_AGE_MAX: Duration = Duration::from_secs(10);

/// The offsets of all partitions are in one register.
const PARTITIONS_MAX: usize = 2048;

/// The brokers that each list of named ones has advertised. As `bootstrap.servers`, those only lead to the cluster.
static ADVERTISED: Mutex<BTreeMap<Vec<String>, Vec<String>>> = Mutex::new(BTreeMap::new());
const CLUSTERS_MAX: usize = 256;
const ADVERTISED_MAX: usize = 8;

pub(super) struct Cluster {
    pub(super) topics: Vec<Arc<Topic>>,
    /// The broker from the statement. Its credential also goes to the brokers that it names.
    pub(super) bootstrap: Connection,
    /// The brokers of the statement.
    named: Vec<String>,
    direction: Direction,
    asked_at: Instant,
    idle: BTreeMap<String, Connection>,
}

#[derive(Default)]
pub(super) struct Topic {
    pub(super) name: TopicName,
    /// Tells it from an earlier topic of its name. 0 before Kafka 2.8.
    pub(super) id: u128,
    /// Its name and id, as a fetch has them.
    pub(super) in_fetch: FetchTopic,
    /// By the partition's number.
    pub(super) leaders: Vec<Leader>,
}

pub(super) struct Leader {
    /// An error while the partition has no leader.
    pub(super) url: Result<String>,
    /// Rises with each election. -1 before Kafka 2.1.
    pub(super) epoch: i32,
}

impl Topic {
    pub(super) fn about(&self, partition: usize) -> String {
        format!("partition {partition} of the topic '{}'", self.name.0)
    }
}

impl Cluster {
    pub(super) async fn connect(
        dialer: &Dialer,
        brokers: &Brokers,
        topics: &[String],
        direction: Direction,
    ) -> Result<Self> {
        let bootstrap = match brokers.connect_any(dialer, Connection::open).await {
            Ok(connection) => connection,
            Err(error) => connect_advertised(dialer, brokers).await.ok_or(error)?,
        };
        let unknown = |name: &String| Arc::new(Topic { name: TopicName(name.clone().into()), ..Topic::default() });
        let topics = topics.iter().map(unknown).collect();
        let mut cluster = Self {
            topics,
            bootstrap,
            named: brokers.urls.clone(),
            direction,
            asked_at: Instant::now(),
            idle: BTreeMap::new(),
        };
        cluster.ask_for_leaders().await?;
        Ok(cluster)
    }

    /// Asks for the leaders again, if that is due.
    pub(super) async fn refresh(&mut self) -> Result<()> {
        if self.asked_at.elapsed() < METADATA_AGE_MAX { Ok(()) } else { self.ask_for_leaders().await }
    }

    /// Like [`Cluster::refresh`], while a partition fails: its leader or the credential may have changed.
    pub(super) async fn refresh_sooner(&mut self) -> Result<()> {
        if self.asked_at.elapsed() < RETRY_PAUSE {
            return Ok(());
        }
        let broker = &mut self.bootstrap.broker;
        let named = self.named.iter().find(|url| **url == broker.url).or(self.named.first());
        broker.login = broker.dialer.login(named.unwrap_or(&broker.url)).await?;
        self.ask_for_leaders().await
    }

    /// The connection to a broker. Give it back with [`Cluster::keep`].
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

    /// The URL of an advertised broker, if this peer may dial it.
    pub(super) fn url_of(&self, host: &str, port: i32) -> Result<String> {
        let is_ipv6 = host.contains(':') && !host.starts_with('[');
        let url = if is_ipv6 { format!("kafka://[{host}]:{port}") } else { format!("kafka://{host}:{port}") };
        let broker = &self.bootstrap.broker;
        match broker.dialer.check(&url) {
            Ok(()) => Ok(url),
            Err(error) => Err(broker
                .error(format_args!("advertises another address, and {error}"), &error.hint())
                .with_code(error.code())),
        }
    }

    /// Fails if a topic has been created anew since the last call.
    pub(super) async fn ask_for_leaders(&mut self) -> Result<()> {
        let names = self.topics.iter().map(|it| MetadataRequestTopic::default().with_name(Some(it.name.clone())));
        let request = MetadataRequest::default()
            .with_topics(Some(names.collect()))
            .with_allow_auto_topic_creation(self.direction == Direction::Out);
        let answer = self.bootstrap.ask(&request, 4..=10).await?;
        if answer.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() > PARTITIONS_MAX {
            let what = format!("the option 'topic' names more than {PARTITIONS_MAX} partitions");
            return Err(Error::invalid(what, "use fewer or smaller topics"));
        }
        self.topics = self.topics.iter().map(|known| self.renew(known, &answer)).collect::<Result<_>>()?;
        let urls =
            answer.brokers.iter().filter_map(|it| self.url_of(&it.host, it.port).ok()).take(ADVERTISED_MAX).collect();
        let mut known = ADVERTISED.lock();
        if known.insert(self.named.clone(), urls).is_none() && known.len() > CLUSTERS_MAX {
            known.pop_first();
        }
        self.asked_at = Instant::now();
        Ok(())
    }

    fn renew(&self, known: &Topic, answer: &MetadataResponse) -> Result<Arc<Topic>> {
        let (bootstrap, about) = (&self.bootstrap, format!("the topic '{}'", known.name.0));
        let lacks = |what: &str, hint: &str| bootstrap.broker.error(format_args!("knows no {what} of {about}"), hint);
        let topic = answer.topics.iter().find(|it| it.name.as_ref() == Some(&known.name));
        let topic = topic
            .filter(|it| it.error_code != 0 || !it.partitions.is_empty())
            .ok_or_else(|| lacks("partitions", ""))?;
        bootstrap.check(topic.error_code, &about)?;
        if known.id != 0 && known.id != topic.topic_id.as_u128() {
            return Err(bootstrap.broker.error(format_args!("has created {about} anew"), ""));
        }
        let by_number: BTreeMap<_, _> = topic.partitions.iter().map(|it| (it.partition_index, it)).collect();
        let leader = |number: usize| {
            let found = by_number.get(&(number as i32)).and_then(|partition| {
                Some((answer.brokers.iter().find(|it| it.node_id == partition.leader_id)?, partition.leader_epoch))
            });
            let Some((broker, epoch)) = found else {
                let error = lacks(&format!("leader for partition {number}"), "start a broker that has a replica of it");
                return Ok(Leader { url: Err(error), epoch: -1 });
            };
            Ok(Leader { url: Ok(self.url_of(&broker.host, broker.port)?), epoch })
        };
        // A broker that lags may know fewer partitions than before.
        let count = topic.partitions.len().max(known.leaders.len());
        let leaders = (0..count).map(leader).collect::<Result<_>>()?;
        let in_fetch = FetchTopic::default().with_topic(known.name.clone()).with_topic_id(topic.topic_id);
        Ok(Arc::new(Topic { name: known.name.clone(), id: topic.topic_id.as_u128(), in_fetch, leaders }))
    }
}

/// Tries the other brokers that were advertised last, with the credential of the first named one.
async fn connect_advertised(dialer: &Dialer, brokers: &Brokers) -> Option<Connection> {
    let advertised = ADVERTISED.lock().get(&brokers.urls)?.clone();
    let login = dialer.login(brokers.urls.first()?).await.ok()?;
    for url in advertised.into_iter().filter(|url| !brokers.urls.contains(url)) {
        let broker = Broker { dialer: dialer.clone(), url, uses_tls: brokers.uses_tls, login: login.clone() };
        if let Ok(connection) = Connection::open(broker).await {
            return Some(connection);
        }
    }
    None
}
