//! A writer's identity at the brokers, by which they drop repeated batches, and its transactions.
//!
//! Transactions serve only as a fence: once a producer has taken a transactional id, the brokers refuse
//! all that had it before.

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, ApiKey, EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest, ProducerId,
    TransactionalId,
};
use kafka_protocol::records::{NO_PRODUCER_EPOCH, NO_PRODUCER_ID};
use shoal_types::Result;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::connection::Request;

/// The brokers abort a transaction after this long. Until then one of a dead peer holds up consumers.
const TRANSACTION_MS_MAX: i32 = 120_000;

/// A coordinator that is still ending the last transaction is asked again, after pauses that grow by this.
const BUSY_PAUSE: Duration = Duration::from_millis(5);
const BUSY_ATTEMPTS_MAX: u32 = 30;

/// The kind of coordinator.
const OF_TRANSACTIONS: i8 = 1;

pub(super) struct Producer {
    pub(super) id: i64,
    pub(super) epoch: i16,
    pub(super) transactional_id: Option<TransactionalId>,
    /// Whether the brokers no longer take this id and epoch. They have then aborted its open transaction.
    pub(super) is_expired: bool,
    is_in_transaction: bool,
    /// Its URL, while it answers well.
    coordinator: Option<String>,
}

impl Producer {
    /// It goes without transactions, or without an id, where the broker's protocol has none.
    pub(super) async fn register(cluster: &mut Cluster, transactional_id: Option<String>) -> Result<Self> {
        let transactional_id = transactional_id.filter(|_| cluster.bootstrap.speaks(ApiKey::AddPartitionsToTxn, 0));
        let mut producer = Self {
            id: NO_PRODUCER_ID,
            epoch: NO_PRODUCER_EPOCH,
            transactional_id: transactional_id.map(|id| TransactionalId(id.into())),
            is_expired: false,
            is_in_transaction: false,
            coordinator: None,
        };
        let request = InitProducerIdRequest::default()
            .with_transactional_id(producer.transactional_id.clone())
            .with_transaction_timeout_ms(TRANSACTION_MS_MAX);
        let answer = if producer.transactional_id.is_some() {
            producer.ask_coordinator(cluster, &request, |answer| answer.error_code).await?
        } else if cluster.bootstrap.speaks(ApiKey::InitProducerId, 0) {
            cluster.bootstrap.ask(&request, 0..=1).await?
        } else {
            return Ok(producer);
        };
        // Before Kafka 2.8, an id needs a right that writing does not.
        if answer.error_code != ResponseError::ClusterAuthorizationFailed.code() {
            cluster.bootstrap.check(answer.error_code, "a producer's id")?;
            (producer.id, producer.epoch) = (answer.producer_id.0, answer.producer_epoch);
        }
        Ok(producer)
    }

    /// Begins a transaction in these partitions, if it has a transactional id.
    pub(super) async fn begin(&mut self, cluster: &mut Cluster, partitions: Vec<i32>) -> Result<()> {
        let Some(name) = self.transactional_id.clone().filter(|_| !partitions.is_empty()) else { return Ok(()) };
        let topic = AddPartitionsToTxnTopic::default().with_name(cluster.topics[0].name.clone());
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(name)
            .with_v3_and_below_producer_id(ProducerId(self.id))
            .with_v3_and_below_producer_epoch(self.epoch)
            .with_v3_and_below_topics(vec![topic.with_partitions(partitions)]);
        self.ask_coordinator(cluster, &request, |answer| {
            let results = answer.results_by_topic_v3_and_below.iter().flat_map(|it| &it.results_by_partition);
            let codes = results.map(|it| it.partition_error_code).filter(|code| *code != 0);
            codes.min_by_key(|code| *code == ResponseError::OperationNotAttempted.code()).unwrap_or(0)
        })
        .await?;
        self.is_in_transaction = true;
        Ok(())
    }

    /// Commits the open transaction, if there is one. It may be repeated after an error.
    pub(super) async fn commit(&mut self, cluster: &mut Cluster) -> Result<()> {
        let Some(name) = self.transactional_id.clone().filter(|_| self.is_in_transaction) else { return Ok(()) };
        let request = EndTxnRequest::default()
            .with_transactional_id(name)
            .with_producer_id(ProducerId(self.id))
            .with_producer_epoch(self.epoch)
            .with_committed(true);
        self.ask_coordinator(cluster, &request, |answer| answer.error_code).await?;
        self.is_in_transaction = false;
        Ok(())
    }

    async fn ask_coordinator<R: Request>(
        &mut self,
        cluster: &mut Cluster,
        request: &R,
        code_of: fn(&R::Response) -> i16,
    ) -> Result<R::Response> {
        let name = self.transactional_id.clone().unwrap_or_default().0;
        let about = format!("the transactional id '{name}'");
        let url = match self.coordinator.take() {
            Some(url) => url,
            None => {
                let find = FindCoordinatorRequest::default().with_key(name).with_key_type(OF_TRANSACTIONS);
                let found = cluster.bootstrap.ask(&find, 1..=2).await?;
                cluster.bootstrap.check_with(found.error_code, found.error_message.as_deref(), &about)?;
                cluster.url_of(&found.host, found.port)?
            }
        };
        let mut connection = cluster.take(&url).await?;
        let mut answer = connection.ask(request, 0..=1).await?;
        for attempt in 1..BUSY_ATTEMPTS_MAX {
            if code_of(&answer) != ResponseError::ConcurrentTransactions.code() {
                break;
            }
            sleep(BUSY_PAUSE * attempt).await;
            answer = connection.ask(request, 0..=1).await?;
        }
        self.is_expired |= ends_producer(code_of(&answer));
        connection.check(code_of(&answer), &about)?;
        cluster.keep(connection);
        self.coordinator = Some(url);
        Ok(answer)
    }
}

/// Whether an error code says that the producer is fenced or forgotten.
pub(super) fn ends_producer(code: i16) -> bool {
    use ResponseError as E;
    matches!(
        E::try_from_code(code),
        Some(
            E::OutOfOrderSequenceNumber
                | E::UnknownProducerId
                | E::InvalidProducerEpoch
                | E::InvalidProducerIdMapping
                | E::InvalidTxnState
                | E::ProducerFenced
        )
    )
}
