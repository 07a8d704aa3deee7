//! One connection to one broker, with one request at a time.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{self, ApiKey, ApiVersionsRequest, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use shoal_types::{Error, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::sasl;
use crate::brokers::{ANSWER_TIME_MAX, Broker, Socket};

/// The longest answer. It is also what brokers take as a request by default.
const ANSWER_BYTES_MAX: u32 = 100 << 20;

/// The library pairs requests with their answers only if a broker's side is compiled too.
pub(super) trait Request: Encodable + HeaderVersion + Sync {
    const KEY: ApiKey;
    type Response: Decodable + HeaderVersion + Send;
}

macro_rules! request {
    ($key:ident, $request:ident, $response:ident) => {
        impl Request for messages::$request {
            const KEY: ApiKey = ApiKey::$key;
            type Response = messages::$response;
        }
    };
}

request!(AddPartitionsToTxn, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse);
request!(ApiVersions, ApiVersionsRequest, ApiVersionsResponse);
request!(DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResponse);
request!(EndTxn, EndTxnRequest, EndTxnResponse);
request!(Fetch, FetchRequest, FetchResponse);
request!(FindCoordinator, FindCoordinatorRequest, FindCoordinatorResponse);
request!(InitProducerId, InitProducerIdRequest, InitProducerIdResponse);
request!(ListOffsets, ListOffsetsRequest, ListOffsetsResponse);
request!(Metadata, MetadataRequest, MetadataResponse);
request!(OffsetForLeaderEpoch, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse);
request!(Produce, ProduceRequest, ProduceResponse);
request!(SaslAuthenticate, SaslAuthenticateRequest, SaslAuthenticateResponse);
request!(SaslHandshake, SaslHandshakeRequest, SaslHandshakeResponse);

pub(super) struct Connection {
    pub(super) broker: Broker,
    socket: Socket,
    /// The versions that the broker has of each request.
    versions: BTreeMap<i16, RangeInclusive<i16>>,
    correlation: i32,
}

impl Connection {
    pub(super) async fn open(broker: Broker) -> Result<Self> {
        let socket = broker.dial().await?;
        let mut connection = Self { broker, socket, versions: BTreeMap::new(), correlation: 0 };
        let answer = connection.exchange(&ApiVersionsRequest::default(), 0).await?;
        connection.check(answer.error_code, "its versions")?;
        connection.versions = answer.api_keys.iter().map(|it| (it.api_key, it.min_version..=it.max_version)).collect();
        sasl::authenticate(&mut connection).await?;
        Ok(connection)
    }

    /// Sends a request in the newest of these versions that the broker has.
    pub(super) async fn ask<R: Request>(&mut self, request: &R, ours: RangeInclusive<i16>) -> Result<R::Response> {
        let theirs = self.versions.get(&(R::KEY as i16));
        let version = ours.rev().find(|version| theirs.is_some_and(|theirs| theirs.contains(version)));
        let version = version.ok_or_else(|| {
            let what = format_args!("has no version of the request {:?} that Shoal speaks", R::KEY);
            self.broker.error(what, "Shoal needs the protocol of Kafka 1.0 or later")
        })?;
        self.exchange(request, version).await
    }

    /// Whether the broker has a request in this version, or in a later one.
    pub(super) fn speaks(&self, request: ApiKey, version: i16) -> bool {
        self.versions.get(&(request as i16)).is_some_and(|theirs| *theirs.end() >= version)
    }

    /// Turns the error code in an answer about something into an error.
    pub(super) fn check(&self, code: i16, about: &str) -> Result<()> {
        self.check_with(code, None, about)
    }

    /// Like [`Connection::check`], with the broker's own words.
    pub(super) fn check_with(&self, code: i16, words: Option<&str>, about: &str) -> Result<()> {
        ResponseError::try_from_code(code).map_or(Ok(()), |error| Err(self.explain(error, words, about)))
    }

    pub(super) fn explain(&self, error: ResponseError, words: Option<&str>, about: &str) -> Error {
        use ResponseError as E;
        let words = words.filter(|it| !it.is_empty()).map(|it| format!(": {}", it.trim_end_matches('.')));
        let what = format!("{error} for {about}{}", words.unwrap_or_default());
        let hint = match error {
            E::TopicAuthorizationFailed | E::ClusterAuthorizationFailed | E::SaslAuthenticationFailed => {
                return self.broker.refuses_login(what);
            }
            E::UnknownTopicOrPartition | E::UnknownTopicId => "create the topic, or check its name",
            E::MessageTooLarge | E::RecordListTooLarge => "raise max.message.bytes of the topic",
            E::NotEnoughReplicas | E::NotEnoughReplicasAfterAppend | E::ConcurrentTransactions => {
                "check that each partition has as many replicas in sync as min.insync.replicas asks for"
            }
            E::InvalidRecord => "a compacted topic needs a sink with a key that is never NULL",
            E::TransactionalIdAuthorizationFailed => {
                "allow the transactional ids that begin with 'shoal-', or create the sink with transactional = false"
            }
            E::CoordinatorNotAvailable => {
                "fewer than three brokers need a lower transaction.state.log.replication.factor; \
                 or create the sink with transactional = false"
            }
            _ => "",
        };
        self.broker.error(format_args!("answers {what}"), hint)
    }

    async fn exchange<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response> {
        self.correlation = self.correlation.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY as i16)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation)
            .with_client_id(Some("shoal".into()));
        let mut frame = BytesMut::new();
        frame.put_u32(0);
        header
            .encode(&mut frame, R::header_version(version))
            .and_then(|()| request.encode(&mut frame, version))
            .map_err(|error| Error::bug(format!("encoding a request to Kafka: {error}")))?;
        let length = (frame.len() - 4) as u32;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        let mut answer = self.broker.within(ANSWER_TIME_MAX, round_trip(&mut self.socket, &frame)).await?;
        let header = ResponseHeader::decode(&mut answer, R::Response::header_version(version));
        if !header.is_ok_and(|header| header.correlation_id == self.correlation) {
            return Err(self.broker.away(NOT_KAFKA));
        }
        R::Response::decode(&mut answer, version)
            .map_err(|error| self.broker.error(format_args!("sends an answer that cannot be read: {error}"), ""))
    }
}

const NOT_KAFKA: &str = "the answer is not in Kafka's protocol";

async fn round_trip(socket: &mut Socket, frame: &[u8]) -> io::Result<Bytes> {
    socket.write_all(frame).await?;
    socket.flush().await?;
    let length = socket.read_u32().await?;
    if length > ANSWER_BYTES_MAX {
        return Err(io::Error::other(NOT_KAFKA));
    }
    let mut answer = vec![0; length as usize];
    socket.read_exact(&mut answer).await?;
    Ok(answer.into())
}
