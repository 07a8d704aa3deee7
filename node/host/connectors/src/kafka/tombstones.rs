//! Tells when a keyed source has been behind for longer than a compacted topic keeps its tombstones.

use std::time::{SystemTime, UNIX_EPOCH};

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::protocol::StrBytes;
use shoal_ports::{Fetch, Offsets};

use super::cluster::{Cluster, Topic};

/// When the source last had all records, in ms since the epoch.
const NOTE: &str = "#caught up";

/// Kafka's default, for a user who may not describe the topic.
const RETENTION_MS: u64 = 86_400_000;

/// The note moves so often within the retention.
const STEPS: u64 = 8;

const TOPIC_RESOURCE: i8 = 2;

pub(super) struct TombstoneWatch {
    retention_ms: u64,
    caught_up_ms: u64,
    /// Where each partition was before the last fetch.
    offsets: Offsets,
}

impl TombstoneWatch {
    /// `None` if no topic is compacted.
    pub(super) async fn open(cluster: &mut Cluster, from: &Offsets) -> Option<Self> {
        let mut retentions = Vec::new();
        for topic in cluster.topics.clone() {
            retentions.extend(retention_ms(cluster, &topic).await.unwrap_or(Some(RETENTION_MS)));
        }
        let caught_up_ms = from.get(NOTE).copied().unwrap_or_else(now_ms);
        Some(Self { retention_ms: retentions.into_iter().min()?, caught_up_ms, offsets: from.clone() })
    }

    pub(super) fn observe(&mut self, fetch: &mut Fetch) {
        let (now_ms, mut has_told) = (now_ms(), false);
        let behind_ms = now_ms.saturating_sub(self.caught_up_ms);
        for it in &mut fetch.partitions {
            let before = self.offsets.insert(it.partition.clone(), it.next).unwrap_or(it.next);
            if behind_ms > self.retention_ms && it.next.saturating_sub(before) > it.records.len() as u64 {
                it.lost.get_or_insert_with(|| {
                    "the source was behind for longer than the topic's delete.retention.ms, so rows whose tombstones \
                     were compacted may stay: create the source anew"
                        .into()
                });
                has_told = true;
            }
        }
        if has_told || behind_ms > self.retention_ms / STEPS && fetch.partitions.iter().all(|it| it.behind == 0) {
            self.caught_up_ms = now_ms;
        }
        fetch.notes.insert(NOTE.into(), self.caught_up_ms);
    }
}

/// The outer `None` is no answer, and the inner one a topic that is not compacted.
async fn retention_ms(cluster: &mut Cluster, topic: &Topic) -> Option<Option<u64>> {
    let mut connection = cluster.take(topic.leaders.iter().find_map(|leader| leader.url.as_ref().ok())?).await.ok()?;
    let keys = ["cleanup.policy", "delete.retention.ms"];
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(topic.name.0.clone())
        .with_configuration_keys(Some(keys.map(StrBytes::from_static_str).into()));
    let answer = connection.ask(&DescribeConfigsRequest::default().with_resources(vec![resource]), 1..=4).await.ok()?;
    cluster.keep(connection);
    let configs = &answer.results.first()?.configs;
    let [policy, retention] = keys.map(|key| configs.iter().find(|it| &*it.name == key)?.value.as_deref());
    Some(policy.is_none_or(|policy| policy.contains("compact")).then_some(retention?.parse().ok()?))
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
