//! Calls whose fields have names, so that two releases understand what they have in common.
//!
//! ```text
//!   +--------+------------------------------+
//!   | MARKER | JSON: {"kind": "…", fields…} |
//!   +--------+------------------------------+
//! ```
//!
//! A reader skips the fields that it does not know, so a later field needs only `#[serde(default)]`. A kind that it
//! does not know is `Unknown`.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_types::{
    Caller, Error, Fitness, InputPin, JobId, JobOptions, LayoutId, OutputId, PeerId, RegisterPlace, RegisterSpan,
    Response, Result, Shipment, wire,
};

use crate::{AdminReply, AdminRequest, Capabilities, HostPlatform, PromiseHistory, PromiseMark};

/// The first byte. Released frames begin with their version, and those of relays with another letter.
const MARKER: u8 = b'M';

/// A small call with a deadline. It is answered by one [`Reply`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Call {
    /// What the receiver can do.
    Capabilities,
    /// Tells a witness how far the caller's disk has come. `witnesses` are all of the caller's.
    Witness {
        history: PromiseHistory,
        witnesses: Vec<PeerId>,
        /// The latest mark that the caller has seen of the receiver.
        seen: Option<PromiseMark>,
        /// For how long the caller has run.
        uptime_ms: u64,
    },
    /// As the header of a flow, it tries whether long packets pass.
    Echo { padding: String },
    /// Frees parts of an answer that the client has read.
    DropOutputs { outputs: Vec<OutputId> },
    /// Has the receiver fetch buckets of outputs before its tasks ask for them. Each has about `bucket_bytes`.
    Prefetch { outputs: Vec<InputPin>, buckets: Range<u32>, bucket_bytes: u64 },
    /// Asks for the receiver's history. It changes nothing, so even a member that was given up is answered.
    History,
    /// Asks for the receiver's wall clock.
    Time,
    /// Reports why the caller's disk fails or hangs, or that it works again.
    Disk { failure: Option<String> },
    /// Has a peer with the engine start the statement that stores the rows of a query for the Rust job `owner`.
    QuerySource { owner: JobId, sql: String, options: JobOptions },
    /// Has a peer with the engine start the SQL of an actor. `source` is the text for the front end.
    ActorJob { caller: Caller, front_end: String, source: String, title: String, options: JobOptions },
    /// Asks for the receiver's operating system, processor and C library.
    Platform,
    /// Asks whether the receiver can run shipped code. It fetches and starts the executable to find out.
    ShipmentFitness { shipment: Arc<Shipment> },
    /// An operator's request. It is sent as the header of a flow, because it may take long and report progress.
    Admin { request: AdminRequest },
    /// Like a `RegisterScan` request, without the contents of small objects. The answer is a [`Response`] too.
    ScanWithoutContents { layout: LayoutId, span: RegisterSpan, after: Option<RegisterPlace>, limit: u32 },
    /// A call of a later release.
    #[serde(other)]
    Unknown,
}

/// The answer to the [`Call`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Reply {
    Capabilities {
        capabilities: Capabilities,
    },
    /// The latest mark that the receiver has seen of the caller, and the witnesses that it takes for alive.
    Witness {
        seen: Option<PromiseMark>,
        alive: Vec<PeerId>,
        /// The receiver's own history and uptime.
        history: PromiseHistory,
        uptime_ms: u64,
    },
    Echo {
        padding: String,
    },
    DropOutputs,
    Prefetch,
    Disk,
    History {
        history: PromiseHistory,
    },
    /// The machine's own clock, and the mesh time if the receiver knows it, in ms since the epoch.
    Time {
        machine_ms: u64,
        agreed_ms: Option<u64>,
    },
    /// The job of the statement.
    QuerySource {
        job: JobId,
    },
    Platform {
        platform: HostPlatform,
    },
    ShipmentFitness {
        fitness: Fitness,
    },
    Admin {
        reply: AdminReply,
    },
    /// The receiver does not know the call, or the caller does not know the reply.
    #[serde(other)]
    Unknown,
}

impl Call {
    /// Whether a frame is one of this family.
    pub fn is_in(frame: &[u8]) -> bool {
        frame.first() == Some(&MARKER)
    }

    pub fn encode(&self) -> Result<Bytes> {
        encode(self)
    }

    /// # Errors
    /// [`Error::BadFrame`] if the frame is no call.
    pub fn decode(frame: &[u8]) -> Result<Self> {
        decode(frame)
    }
}

impl Reply {
    pub fn encode(&self) -> Result<Bytes> {
        encode(self)
    }

    /// Reads the answer to a call. A failure comes as that of a released request does.
    ///
    /// # Errors
    /// The receiver's error, or [`Error::BadFrame`] if the frame is no reply.
    pub fn decode(frame: &[u8]) -> Result<Self> {
        if Call::is_in(frame) {
            return decode(frame);
        }
        match wire::decode::<Result<Response>>(frame)? {
            Ok(_) => Ok(Self::Unknown),
            Err(error) => Err(error),
        }
    }
}

fn encode(message: &impl Serialize) -> Result<Bytes> {
    let mut frame = vec![MARKER];
    serde_json::to_writer(&mut frame, message).map_err(|error| Error::bug(format!("cannot encode a call: {error}")))?;
    Ok(frame.into())
}

fn decode<T: DeserializeOwned>(frame: &[u8]) -> Result<T> {
    let message = frame.strip_prefix(&[MARKER]).and_then(|json| serde_json::from_slice(json).ok());
    message.ok_or_else(|| Error::BadFrame { what: format!("not a {}", std::any::type_name::<T>()) })
}

#[cfg(test)]
mod tests {
    use shoal_types::Request;

    use super::*;

    #[test]
    fn a_call_and_its_reply_come_out_as_they_went_in() {
        assert_eq!(Call::decode(&Call::Capabilities.encode().unwrap()), Ok(Call::Capabilities));
        let reply = Reply::Capabilities { capabilities: Capabilities::stock() };
        assert_eq!(Reply::decode(&reply.encode().unwrap()), Ok(reply));
        assert!(!Call::is_in(&wire::encode(&Request::LayoutGet).unwrap()));
    }

    #[test]
    fn later_fields_are_skipped_and_later_kinds_are_unknown() {
        assert_eq!(Call::decode(br#"M{"kind":"capabilities","since":7}"#), Ok(Call::Capabilities));
        assert_eq!(Call::decode(br#"M{"kind":"wake_actor","name":"a"}"#), Ok(Call::Unknown));
        let later = br#"M{"kind":"capabilities","capabilities":["engine"],"gpus":[1]}"#;
        assert_eq!(Reply::decode(later), Ok(Reply::Capabilities { capabilities: Capabilities::stock() }));
        assert!(matches!(Call::decode(b"M{"), Err(Error::BadFrame { .. })));
    }

    #[test]
    fn a_refusal_in_place_of_a_reply_is_its_error() {
        let answer = |error| wire::encode(&Err::<Response, Error>(error)).unwrap();
        let busy = Error::Busy { peer: PeerId::from_bytes([1; 32]), retry_after_ms: 5 };
        assert_eq!(Reply::decode(&answer(busy.clone())), Err(busy));
    }
}
