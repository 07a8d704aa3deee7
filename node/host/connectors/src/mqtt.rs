//! MQTT 5, as a persistent session that acknowledges a message only after it is stored.
//!
//! The broker keeps the position. The offsets only count messages, so a message that was stored
//! and not yet acknowledged when its peer died is stored again.

use std::io;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use rumqttc::{
    AckMode, AsyncClient, BrokerSessionResumePolicy, ConnAck, ConnectionError, Event, EventLoop, ManualAck,
    MqttOptions, Packet, Publish, QoS, RetainForwardRule, SubscribeFilter, SubscribeReasonCode, valid_filter,
};
use shoal_ports::{Direction, Envelope, Fetch, Offsets, PartitionRecords, Record, RecordReader};
use shoal_remote::Dialer;
use shoal_types::{Error, Result};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::brokers::{ANSWER_TIME_MAX, Broker, Brokers, CONNECT_TIME_MAX, FETCH_BYTES, FETCH_WAIT};
use crate::configured::ConfiguredConnector;
use crate::options::{Options, wrong_value};

/// The messages that the broker may send before any is acknowledged.
const UNACKNOWLEDGED_MAX: u16 = 4096;

/// How long the broker keeps messages for a source that no peer reads: a week.
const SESSION_SECONDS: u32 = 7 * 24 * 3600;

struct Mqtt {
    id: String,
    brokers: Brokers,
    /// The option as it is written, which names the position.
    topic: String,
    filters: Vec<String>,
}

pub(crate) fn configure(options: &Options<'_>, _: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    options.allow_only(&["brokers", "topic", "tls"])?;
    let brokers = Brokers::from_options(options, "m1:1883")?;
    let topic = options.require("topic", "sensors/#")?;
    let filters = if topic.contains(',') { options.list("topic", "")? } else { vec![topic.to_owned()] };
    if !filters.iter().all(|filter| valid_filter(filter)) || topic.len() > 1024 || topic.contains(char::is_control) {
        return Err(wrong_value("topic", topic, "a topic or a filter, such as 'sensors/+/heat' or 'sensors/#'"));
    }
    for (at, one) in filters.iter().enumerate() {
        if let Some(other) = filters[..at].iter().find(|other| overlap(one, other)) {
            let what = format!("the filters '{other}' and '{one}' overlap, so a broker may send a message twice");
            return Err(Error::invalid(what, "give one filter that covers both, and choose the topics in a view"));
        }
    }
    Ok(Box::new(Mqtt { id: options.id(), brokers, topic: topic.to_owned(), filters }))
}

/// Whether some topic matches both filters.
fn overlap(one: &str, other: &str) -> bool {
    let [one, other] = [one, other]
        .map(|filter| filter.strip_prefix("$share/").and_then(|it| it.split_once('/')).map_or(filter, |it| it.1));
    // No wildcard matches the broker's own topics.
    if one.starts_with('$') != other.starts_with('$') {
        return false;
    }
    let (mut one, mut other) = (one.split('/'), other.split('/'));
    loop {
        match (one.next(), other.next()) {
            (Some("#"), _) | (_, Some("#")) | (None, None) => return true,
            (Some(one), Some(other)) if one == other || one == "+" || other == "+" => {}
            _ => return false,
        }
    }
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

    /// A broker that cannot be reached ends the session by itself in a week, so that is no error.
    fn release(self: Box<Self>, dialer: Dialer) -> BoxFuture<'static, Result<()>> {
        async move {
            let mqtt = &*self;
            let end = |broker: Broker| async move { mqtt.connect(&broker, true, 0).await.map(drop) };
            let _ = timeout(CONNECT_TIME_MAX, mqtt.brokers.connect_any(&dialer, end)).await;
            Ok(())
        }
        .boxed()
    }
}

impl Mqtt {
    async fn open(&self, broker: Broker, next: Option<u64>) -> Result<MqttReader> {
        // A source's id is new, so it needs no clean start. Mosquitto would not save a session that began with one.
        let (client, mut events, session) = self.connect(&broker, false, SESSION_SECONDS).await?;
        let subscribed = self.subscribe(&broker, &client, &mut events).await;
        if subscribed.is_err() && !session.session_present {
            // The next reader would resume this session, and not tell that the one before is lost.
            let _ = self.connect(&broker, true, 0).await;
        }
        let (first, mut losses) = (subscribed?, Vec::new());
        if next.is_some() && !session.session_present {
            losses.push("the broker has forgotten the session, and the messages that it kept for it".to_owned());
        }
        if next.is_none() || !session.session_present {
            losses.extend(shortfall(&session, &first));
        }
        let lost = (!losses.is_empty()).then(|| losses.join("; "));
        let early = if let Packet::Publish(message) = first { Some(message) } else { None };
        let (sender, messages) = mpsc::channel(UNACKNOWLEDGED_MAX.into());
        let _receiving = AbortOnDropHandle::new(tokio::spawn(receive(broker.clone(), events, early, sender)));
        let (topic, next) = (self.topic.clone(), next.unwrap_or(0));
        Ok(MqttReader { broker, topic, client, messages, unacknowledged: Vec::new(), next, lost, _receiving })
    }

    async fn connect(&self, broker: &Broker, is_new: bool, seconds: u32) -> Result<(AsyncClient, EventLoop, ConnAck)> {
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
                return Ok((client, events, answer));
            }
        }
    }

    /// Returns the confirmation, or a message that comes before it. A resumed session subscribes too:
    /// the peer that began it may have died before it did.
    async fn subscribe(&self, broker: &Broker, client: &AsyncClient, events: &mut EventLoop) -> Result<Packet> {
        let filters = self.filters.iter().map(|filter| SubscribeFilter {
            retain_forward_rule: RetainForwardRule::OnNewSubscribe,
            ..SubscribeFilter::new(filter, QoS::AtLeastOnce)
        });
        client.try_subscribe_many(filters).map_err(|error| broker.away(error))?;
        let answer = async {
            loop {
                if let packet @ (Packet::Publish(_) | Packet::SubAck(_)) = next_packet(broker, events).await? {
                    return Ok(packet);
                }
            }
        };
        timeout(ANSWER_TIME_MAX, answer).await.map_err(|_| broker.away("no answer to the subscription"))?
    }
}

/// What a broker that grants less than it was asked for can lose, as a sentence.
fn shortfall(session: &ConnAck, subscribed: &Packet) -> Option<String> {
    let (granted, at_most_once) = (session.properties.as_ref(), SubscribeReasonCode::Success(QoS::AtMostOnce));
    if granted.is_some_and(|it| it.max_qos == Some(0))
        || matches!(subscribed, Packet::SubAck(answer) if answer.return_codes.contains(&at_most_once))
    {
        return Some("the broker grants only QoS 0: messages are lost while no peer is connected".to_owned());
    }
    let seconds = granted?.session_expiry_interval.filter(|seconds| *seconds < SESSION_SECONDS)?;
    Some(format!("the broker keeps the session for only {seconds} s: messages are lost if no peer connects for longer"))
}

/// A subscription that is refused is an error.
async fn next_packet(broker: &Broker, events: &mut EventLoop) -> Result<Packet> {
    loop {
        match events.poll().await {
            Ok(Event::Incoming(Packet::SubAck(answer)))
                if !answer.return_codes.iter().all(|code| matches!(code, SubscribeReasonCode::Success(_))) =>
            {
                let words = answer.properties.and_then(|it| it.reason_string).unwrap_or_default();
                return Err(
                    broker.refuses_login(format_args!("{:?} for the subscription {words}", answer.return_codes))
                );
            }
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
async fn receive(
    broker: Broker,
    mut events: EventLoop,
    mut early: Option<Publish>,
    to: mpsc::Sender<Result<QueuedMessage>>,
) {
    let memory = Arc::new(Semaphore::new(FETCH_BYTES));
    loop {
        let message = match early.take() {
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
    fn fetch(&mut self) -> BoxFuture<'_, Result<Fetch>> {
        async move {
            let mut waiting = Vec::new();
            let received = timeout(FETCH_WAIT, self.messages.recv_many(&mut waiting, UNACKNOWLEDGED_MAX.into())).await;
            if matches!(received, Ok(0)) {
                return Err(self.broker.away("the connection has ended"));
            }
            let (mut records, mut fetch) = (Vec::new(), Fetch::default());
            for message in waiting {
                // An error comes last. Messages before it are kept, since those of QoS 0 never come again.
                let (message, _share) = match message {
                    Err(_) if !records.is_empty() => break,
                    message => message?,
                };
                self.unacknowledged.extend(self.client.prepare_ack(&message));
                let mut envelope = Envelope::default();
                envelope.topic = Some(String::from_utf8_lossy(&message.topic).into());
                let properties = message.properties.into_iter().flat_map(|it| it.user_properties);
                envelope.headers = properties.map(|(name, value)| (name, Some(value.into()))).collect();
                fetch.envelopes.push(envelope);
                records.push(Record { offset: self.next, payload: message.payload });
                self.next += 1;
            }
            let (partition, behind) = (self.topic.clone(), self.messages.len() as u64);
            fetch.partitions =
                vec![PartitionRecords { partition, records, next: self.next, behind, lost: self.lost.take() }];
            Ok(fetch)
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
