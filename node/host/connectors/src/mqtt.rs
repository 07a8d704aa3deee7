//! MQTT 5, as a persistent session that acknowledges a message only after it is stored.
//!
//! The broker keeps the position. The offsets only count messages, so a message that was stored
//! and not yet acknowledged when its peer died is stored again.

use std::io;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use rumqttc::{
    AckMode, AsyncClient, BrokerSessionResumePolicy, ConnectionError, Event, EventLoop, ManualAck, MqttOptions, Packet,
    Publish, QoS, SubscribeReasonCode, valid_filter,
};
use shoal_ports::{Direction, FetchedRecords, Offsets, PartitionRecords, Record, RecordReader};
use shoal_remote::Dialer;
use shoal_types::{Error, Result};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::brokers::{ANSWER_TIME_MAX, Broker, Brokers, FETCH_BYTES, FETCH_WAIT};
use crate::configured::ConfiguredConnector;
use crate::options::{Options, wrong_value};

/// The messages that the broker may send before any is acknowledged.
const UNACKNOWLEDGED_MAX: u16 = 4096;

/// How long the broker keeps messages for a source that no peer reads: a week.
const SESSION_SECONDS: u32 = 7 * 24 * 3600;

struct Mqtt {
    id: String,
    brokers: Brokers,
    topic: String,
}

pub(crate) fn configure(options: &Options<'_>, _: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    options.allow_only(&["brokers", "topic", "tls"])?;
    let brokers = Brokers::from_options(options, "m1:1883")?;
    let topic = options.require("topic", "sensors/#")?;
    if !valid_filter(topic) || topic.len() > 1024 || topic.contains(char::is_control) {
        return Err(wrong_value("topic", topic, "a topic or a filter, such as 'sensors/+/heat' or 'sensors/#'"));
    }
    Ok(Box::new(Mqtt { id: options.id(), brokers, topic: topic.to_owned() }))
}

impl ConfiguredConnector for Mqtt {
    fn urls(&self) -> &[String] {
        &self.brokers.urls
    }

    fn read(self: Box<Self>, dialer: Dialer, from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>> {
        async move {
            let next = from.get(&self.topic).copied();
            let reader = self.brokers.connect_any(&dialer, |broker| self.open(broker, next)).await?;
            Ok(Box::new(reader) as Box<dyn RecordReader>)
        }
        .boxed()
    }
}

impl Mqtt {
    async fn open(&self, broker: Broker, next: Option<u64>) -> Result<MqttReader> {
        let (client, mut events, is_resumed) = self.connect(&broker, next.is_none(), SESSION_SECONDS).await?;
        let mut early = Vec::new();
        if !is_resumed && let Err(error) = self.subscribe(&broker, &client, &mut events, &mut early).await {
            // The next reader would resume a session without a subscription, and hear nothing.
            let _ = self.connect(&broker, true, 0).await;
            return Err(error);
        }
        let lost = (next.is_some() && !is_resumed)
            .then(|| "the broker has forgotten the session, and the messages that it kept for it".to_owned());
        let (sender, messages) = mpsc::channel(UNACKNOWLEDGED_MAX.into());
        let _receiving = AbortOnDropHandle::new(tokio::spawn(receive(broker.clone(), events, early, sender)));
        let (topic, next) = (self.topic.clone(), next.unwrap_or(0));
        Ok(MqttReader { broker, topic, client, messages, unacknowledged: Vec::new(), next, lost, _receiving })
    }

    /// Also returns whether the broker still had the session.
    async fn connect(&self, broker: &Broker, is_new: bool, seconds: u32) -> Result<(AsyncClient, EventLoop, bool)> {
        // The library dials nothing itself, so the address here is only a name.
        let mut options = MqttOptions::new(format!("shoal-{}", self.id), ("broker", 1883));
        let dialled = broker.clone();
        options
            .set_socket_connector(move |_, _| {
                let broker = dialled.clone();
                async move { broker.dial().await.map_err(io::Error::other) }
            })
            .set_connect_timeout(ANSWER_TIME_MAX)
            .set_keep_alive(30)
            .set_clean_start(is_new)
            .set_session_expiry_interval(Some(seconds))
            .set_broker_session_resume_policy(BrokerSessionResumePolicy::AllowBrokerOnly)
            .set_ack_mode(AckMode::Manual)
            .set_receive_maximum(Some(UNACKNOWLEDGED_MAX))
            // A broker drops, in silence, what is longer than a client's limit.
            .set_unlimited_incoming_packet_size();
        if let Some(user) = broker.login.get("user") {
            options.set_credentials(user, broker.login.get("password").unwrap_or_default().to_owned());
        }
        let built = AsyncClient::builder(options).capacity(2 * usize::from(UNACKNOWLEDGED_MAX)).try_build();
        let (client, mut events) = built.map_err(|error| broker.away(error))?;
        loop {
            if let Packet::ConnAck(answer) = next_packet(broker, &mut events).await? {
                return Ok((client, events, answer.session_present));
            }
        }
    }

    /// A broker may send messages before it confirms the subscription. They go to `early`.
    async fn subscribe(
        &self,
        broker: &Broker,
        client: &AsyncClient,
        events: &mut EventLoop,
        early: &mut Vec<Publish>,
    ) -> Result<()> {
        client.try_subscribe(&self.topic, QoS::AtLeastOnce).map_err(|error| broker.away(error))?;
        while early.len() <= UNACKNOWLEDGED_MAX.into() {
            let packet = timeout(ANSWER_TIME_MAX, next_packet(broker, events)).await;
            match packet.map_err(|_| broker.away("no answer to the subscription"))?? {
                Packet::Publish(message) => early.push(message),
                Packet::SubAck(answer) => {
                    return match answer.return_codes.as_slice() {
                        [SubscribeReasonCode::Success(_)] => Ok(()),
                        codes => Err(broker.refuses_login(format_args!("{codes:?} for '{}'", self.topic))),
                    };
                }
                _ => {}
            }
        }
        Err(broker.away("no answer to the subscription"))
    }
}

async fn next_packet(broker: &Broker, events: &mut EventLoop) -> Result<Packet> {
    loop {
        match events.poll().await {
            Ok(Event::Incoming(packet)) => return Ok(packet),
            Ok(_) => {}
            Err(error @ ConnectionError::ConnectionRefused(_)) => return Err(broker.refuses_login(error)),
            Err(ConnectionError::Io(error)) => {
                return Err(error.downcast::<Error>().unwrap_or_else(|it| broker.away(it)));
            }
            Err(error) => return Err(broker.away(error)),
        }
    }
}

/// A message, and its share of the memory for those that wait.
type QueuedMessage = (Publish, OwnedSemaphorePermit);

/// Keeps the connection alive while rows are stored. It stops reading while a whole fetch waits.
async fn receive(broker: Broker, mut events: EventLoop, early: Vec<Publish>, to: mpsc::Sender<Result<QueuedMessage>>) {
    let memory = Arc::new(Semaphore::new(FETCH_BYTES));
    let mut early = early.into_iter();
    loop {
        let message = match early.next() {
            Some(message) => message,
            None => match next_packet(&broker, &mut events).await {
                Ok(Packet::Publish(message)) => message,
                Ok(_) => continue,
                Err(error) => {
                    let _ = to.send(Err(error)).await;
                    return;
                }
            },
        };
        let bytes = message.payload.len().min(FETCH_BYTES) as u32;
        let Ok(share) = memory.clone().acquire_many_owned(bytes).await else { return };
        if to.send(Ok((message, share))).await.is_err() {
            return;
        }
    }
}

struct MqttReader {
    broker: Broker,
    topic: String,
    client: AsyncClient,
    messages: mpsc::Receiver<Result<QueuedMessage>>,
    unacknowledged: Vec<ManualAck>,
    next: u64,
    /// Told by the next fetch.
    lost: Option<String>,
    _receiving: AbortOnDropHandle<()>,
}

impl RecordReader for MqttReader {
    fn fetch(&mut self) -> BoxFuture<'_, Result<FetchedRecords>> {
        async move {
            let mut waiting = Vec::new();
            let received = timeout(FETCH_WAIT, self.messages.recv_many(&mut waiting, UNACKNOWLEDGED_MAX.into())).await;
            if matches!(received, Ok(0)) {
                return Err(self.broker.away("the connection has ended"));
            }
            let mut records = Vec::new();
            for message in waiting {
                // An error comes last. Messages before it are kept, since those of QoS 0 never come again.
                let (message, _share) = match message {
                    Err(_) if !records.is_empty() => break,
                    message => message?,
                };
                self.unacknowledged.extend(self.client.prepare_ack(&message));
                records.push(Record { offset: self.next, payload: message.payload });
                self.next += 1;
            }
            let (partition, behind) = (self.topic.clone(), self.messages.len() as u64);
            Ok(vec![PartitionRecords { partition, records, next: self.next, behind, lost: self.lost.take() }])
        }
        .boxed()
    }

    fn acknowledge(&mut self) -> BoxFuture<'_, Result<()>> {
        let sent = self
            .unacknowledged
            .drain(..)
            .try_for_each(|ack| self.client.try_manual_ack(ack).map_err(|error| self.broker.away(error)));
        futures::future::ready(sent).boxed()
    }
}
